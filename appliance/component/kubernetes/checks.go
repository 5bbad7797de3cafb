package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// Checks returns the health checks: of the cluster on each server, and of the local node on every host.
func (a *Agent) Checks() []component.Check {
	return []component.Check{
		{Source: "kubernetes", Find: a.onServer(checkAPIServer), ErrorKind: "kubernetes-silent"},
		{Source: "kubernetes-names", Find: a.onServer(checkDNS), ErrorKind: "kubernetes-names-silent"},
		{Source: "kubernetes-pods", Find: a.onServer(checkPods)},
		{Source: "kubernetes-volumes", Find: a.onServer(checkVolumes), Every: time.Minute},
		{Source: "kubernetes-services", Find: a.onServer(checkServices), Every: time.Minute},
		{Source: "kubernetes-node", Find: a.findNode},
		{Source: "kubernetes-limits", Find: a.findFilling},
		{Source: "kubernetes-protection", Find: a.checkRoom},
		{Source: "kubernetes-ceph-room", Find: a.checkCephRoom},
		{Source: "kubernetes-drain", Find: a.findDrain},
		{Source: "kubernetes-certificates", Find: a.findCertificates, Every: 10 * time.Minute},
	}
}

// onServer returns a check that runs on every member, not only on the coordinator. The site merges their conditions, so
// a failover neither clears an alarm nor leaves one behind.
func (a *Agent) onServer(
	find func(context.Context, *reconciler, *component.Faults) error,
) func(context.Context, *spec.Config, *component.Faults) error {
	return func(ctx context.Context, c *spec.Config, f *component.Faults) error {
		if a.Store == nil || !a.Placement().Servers.Members().Has(a.ID) {
			return nil
		}
		p, err := a.plan(c)
		if err != nil {
			return err
		}
		return find(ctx, &reconciler{Agent: a, plan: p}, f)
	}
}

// checkAPIServer returns an error if no API server is ready. With several servers it ignores the store: a host that is
// cut off would report an outage that the cluster does not have, and the loss of quorum has its own alarm.
func checkAPIServer(ctx context.Context, r *reconciler, _ *component.Faults) error {
	path := "/readyz"
	if !r.alone {
		path += "?exclude=etcd&exclude=etcd-readiness"
	}
	if err := r.withClient(certKubelet, func(client *kube.Client) error {
		return client.Get(ctx, path, nil)
	}); err != nil {
		return fmt.Errorf("the API server is not ready: %w", err)
	}
	return nil
}

// checkDNS resolves a name that every cluster has through the cluster DNS, as pods do.
func checkDNS(ctx context.Context, r *reconciler, _ *component.Faults) error {
	dial := r.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	server := net.JoinHostPort(r.dns, "53")
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dial(ctx, network, server)
	}}
	_, err := resolver.LookupHost(ctx, "kubernetes.default.svc."+r.spec.Domain+".")
	if dnsErr := (*net.DNSError)(nil); !errors.As(err, &dnsErr) || dnsErr.IsNotFound {
		return nil
	}
	if !r.alone && r.apiReady(ctx) != nil { // this host may be cut off, so the other servers decide
		return nil
	}
	return fmt.Errorf("the cluster DNS at %s is not responding to %s", r.dns, r.node)
}

// checkPods detects failing pods. It uses the network policy enforcer's pod cache.
func checkPods(ctx context.Context, r *reconciler, f *component.Faults) error {
	pods, ok := r.Enforcer.Pods()
	if !ok {
		return errors.New("the pods of the cluster have not been read yet")
	}
	r.samples.pods.Store(&observation[api.PodsSample]{summarizePods(pods), f.Now})
	if len(dnsNodes(pods)) > 0 { // a further replica waits for a second node
		maps.DeleteFunc(pods, func(_ string, p kube.Pod) bool { return isDNS(&p) && p.Unschedulable() != nil })
	}
	schedulable := maps.Clone(pods)
	maps.DeleteFunc(schedulable, func(_ string, p kube.Pod) bool { return p.Unschedulable() != nil })
	if len(schedulable) < len(pods) {
		locked, err := r.areLocked(ctx)
		if err != nil {
			return err
		}
		if locked {
			pods = schedulable
		}
	}
	for _, w := range failingWorkloads(pods, f.Now) {
		w.report(f)
	}
	return nil
}

// areLocked reports whether pods are unschedulable because the hosts that could run them are locked.
func (r *reconciler) areLocked(ctx context.Context) (bool, error) {
	list := struct {
		Items []nodeState `json:"items"`
	}{}
	err := r.withClient(certRoost, func(client *kube.Client) error { return client.Get(ctx, "/api/v1/nodes", &list) })
	return areLocked(list.Items), err
}

func areLocked(nodes []nodeState) (locked bool) {
	for _, n := range nodes {
		if n.isSchedulable() {
			return false
		}
		locked = locked || n.Metadata.Annotations[cordonAnnotation] != ""
	}
	return locked
}

// volumeStats is the volume usage of a node's pods, from the kubelet's summary API (stats/v1alpha1).
type volumeStats struct {
	Pods []struct {
		Volumes []struct {
			Claim *struct {
				Name      string `json:"name"`
				Namespace string `json:"namespace"`
			} `json:"pvcRef"`
			Used float64 `json:"usedBytes"`
			Free float64 `json:"availableBytes"`
		} `json:"volume"`
	} `json:"pods"`
}

// checkVolumes detects volumes that are almost full. It queries only nodes whose pods have persistent volumes.
func checkVolumes(ctx context.Context, r *reconciler, f *component.Faults) error {
	pods, ok := r.Enforcer.Pods()
	if !ok {
		return errors.New("the pods of the cluster have not been read yet")
	}
	nodes := map[string]bool{}
	for _, p := range pods {
		for _, v := range p.Spec.Volumes {
			if v.Claim != nil && p.Status.Phase == "Running" && p.Metadata.Deleted.IsZero() { // not on a lost node
				nodes[p.Spec.NodeName] = true
			}
		}
	}
	if len(nodes) == 0 {
		r.samples.claims.Store(nil)
		return nil
	}
	all := &volumeStats{}
	err := r.withClient(certRoost, func(client *kube.Client) error {
		for _, node := range slices.Sorted(maps.Keys(nodes)) {
			one := volumeStats{}
			if err := client.Get(ctx, kube.NodePath(node)+"/proxy/stats/summary", &one); err != nil {
				return err
			}
			all.Pods = append(all.Pods, one.Pods...)
		}
		return nil
	})
	if err == nil {
		all.report(f)
		r.samples.claims.Store(&observation[api.ClaimSample]{all.claims(), f.Now})
	}
	return err
}

func (s *volumeStats) report(f *component.Faults) {
	reported := map[string]bool{} // several pods may share a volume
	for _, p := range s.Pods {
		for _, v := range p.Volumes {
			if v.Claim == nil || v.Used+v.Free <= 0 {
				continue
			}
			entity := "kubernetes/volume/" + v.Claim.Namespace + "/" + v.Claim.Name
			if reported[entity] {
				continue
			}
			reported[entity] = true
			used := 100 * v.Used / (v.Used + v.Free)
			names := component.Names{"CLAIM": v.Claim.Name, "NAMESPACE": v.Claim.Namespace}
			f.Measure("kubernetes-volume-full", entity, names, used,
				fmt.Sprintf("volume %s in %s is %.0f %% full", v.Claim.Name, v.Claim.Namespace, used))
		}
	}
}

// nodeState is the subset of a Node that describes its health.
type nodeState struct {
	Metadata struct {
		Annotations map[string]string `json:"annotations"`
	} `json:"metadata"`
	Spec struct {
		Unschedulable bool `json:"unschedulable"`
		Taints        []struct {
			Key    string    `json:"key"`
			Effect string    `json:"effect"`
			Added  time.Time `json:"timeAdded"`
		} `json:"taints"`
	} `json:"spec"`
	Status struct {
		Conditions []kube.PodCondition `json:"conditions"`
	} `json:"status"`
}

// isSchedulable reports whether a node accepts pods without tolerations.
func (n *nodeState) isSchedulable() bool {
	for _, t := range n.Spec.Taints {
		if t.Effect == "NoSchedule" || t.Effect == "NoExecute" {
			return false
		}
	}
	return !n.Spec.Unschedulable
}

func (n *nodeState) hasTaint(key string) bool {
	for _, t := range n.Spec.Taints {
		if t.Key == key {
			return true
		}
	}
	return false
}

// findNode reports the conditions of this host's Node.
func (a *Agent) findNode(ctx context.Context, c *spec.Config, f *component.Faults) error {
	node := &nodeState{}
	err := a.asNode(c, func(client *kube.Client) error { return client.Get(ctx, kube.NodePath(a.Node), node) })
	if err == nil {
		node.report(f)
	}
	return err
}

// pressures maps the node pressure conditions to the resources that they concern.
func pressures() map[string]string {
	return map[string]string{
		"DiskPressure": "disk space", "MemoryPressure": "memory", "PIDPressure": "process IDs",
	}
}

func (n *nodeState) report(f *component.Faults) {
	var short []string
	for _, c := range n.Status.Conditions {
		if resource := pressures()[c.Type]; resource != "" && c.Status == "True" {
			short = append(short, resource)
		}
		if c.Type == "Ready" && c.Status != "True" {
			text := f.Node + ": its kubelet has stopped reporting to the cluster"
			if c.Status == "False" {
				text = f.Node + ": its kubelet is not ready: " + c.Message
			}
			f.Add("kubernetes-node-lost", f.Host, nil, text).Since = c.Since
		}
	}
	if len(short) > 0 {
		slices.Sort(short)
		f.Add("kubernetes-node-short", f.Host, nil,
			f.Node+" has too few free resources for pods: "+strings.Join(short, ", "))
	}
	if n.Spec.Unschedulable && n.Metadata.Annotations[cordonAnnotation] == "" { // Roost cordons locked hosts itself
		c := f.Add("kubernetes-node-closed", f.Host, nil, f.Node+" is cordoned")
		for _, taint := range n.Spec.Taints {
			if taint.Key == "node.kubernetes.io/unschedulable" {
				c.Since = taint.Added
			}
		}
	}
}

// blockedEvictions lists the pods that the last drain attempt could not evict.
type blockedEvictions struct {
	at   time.Time
	pods []string // each with the reason
}

func (b blockedEvictions) summary() string {
	if more := len(b.pods) - 1; more > 0 {
		return fmt.Sprintf("%s; and %d more", b.pods[0], more)
	}
	return b.pods[0]
}

const blockedEvictionsTTL = time.Minute // a locked host retries every few seconds

func (a *Agent) findDrain(_ context.Context, _ *spec.Config, f *component.Faults) error {
	a.mu.Lock()
	last := a.blocked
	if a.stranded.at.After(last.at) && len(a.stranded.pods) > 0 {
		last = a.stranded
	}
	a.mu.Unlock()
	if len(last.pods) > 0 && f.Now.Sub(last.at) < blockedEvictionsTTL {
		f.Add("kubernetes-drain-blocked", f.Host, nil, f.Node+": "+last.summary())
	}
	return nil
}

// findCertificates detects overdue renewals of this host's certificates.
func (a *Agent) findCertificates(_ context.Context, _ *spec.Config, f *component.Faults) error {
	chains := map[string][]byte{}
	own := roles{}
	own.place(a.Placement(), a.ID, a.Store != nil)
	for cert, kind := range hostCertificates() { // a former server no longer renews those of the control plane
		if chain, err := a.Keys.Read(cert + ".crt"); err == nil && (own.control || !kind.control) {
			chains[cert] = chain
		}
	}
	f.Certificates(name, chains)
	return nil
}
