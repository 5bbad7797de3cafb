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

	"roost/appliance/component"
	"roost/appliance/spec"
)

// Checks returns what finds faults of the cluster on its controller, and faults of its own node on every host.
func (h *Host) Checks() []component.Check {
	return []component.Check{
		{Source: "kubernetes", Find: h.onController(answersClients), Silent: "kubernetes-silent"},
		{Source: "kubernetes-names", Find: h.onController(resolvesNames), Silent: "kubernetes-names-silent"},
		{Source: "kubernetes-pods", Find: h.onController(runsPods)},
		{Source: "kubernetes-volumes", Find: h.onController(hasSpace), Every: time.Minute},
		{Source: "kubernetes-node", Find: h.findNode},
		{Source: "kubernetes-security", Find: h.findSecurity},
		{Source: "kubernetes-drain", Find: h.findDrain},
		{Source: "kubernetes-certificates", Find: h.findCertificates, Every: 10 * time.Minute},
	}
}

// onController makes a check that finds nothing on hosts without control plane.
func (h *Host) onController(
	find func(context.Context, *bringUp, *component.Faults) error,
) func(context.Context, *spec.Config, *component.Faults) error {
	return func(ctx context.Context, c *spec.Config, f *component.Faults) error {
		if !h.Control {
			return nil
		}
		p, err := h.plan(c)
		if err != nil {
			return err
		}
		return find(ctx, &bringUp{Host: h, plan: p}, f)
	}
}

// answersClients returns an error if the API server does not answer, or says that it cannot work.
func answersClients(ctx context.Context, b *bringUp, _ *component.Faults) error {
	if err := b.answers(ctx); err != nil {
		return fmt.Errorf("the API server does not work: %w", err)
	}
	return nil
}

// resolvesNames asks the cluster's name server for a name that every cluster has, the way that pods do.
func resolvesNames(ctx context.Context, b *bringUp, _ *component.Faults) error {
	dial := b.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	server := net.JoinHostPort(b.dns, "53")
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dial(ctx, network, server)
	}}
	_, err := resolver.LookupHost(ctx, "kubernetes.default.svc."+b.spec.Domain+".")
	if unanswered := (*net.DNSError)(nil); errors.As(err, &unanswered) && !unanswered.IsNotFound {
		return fmt.Errorf("the cluster's name server %s does not answer", b.dns)
	}
	return nil
}

// runsPods finds pods that do not work, in what the enforcer of network policies knows of all pods anyway.
func runsPods(ctx context.Context, b *bringUp, f *component.Faults) error {
	pods, ok := b.Enforcer.known()
	if !ok {
		return errors.New("the pods of the cluster have not been read yet")
	}
	placed := maps.Clone(pods)
	maps.DeleteFunc(placed, func(_ string, p pod) bool { return p.homeless() != nil })
	if len(placed) < len(pods) {
		locked, err := b.areLocked(ctx)
		if err != nil {
			return err
		}
		if locked {
			pods = placed
		}
	}
	for _, w := range ailing(pods, f.Now) {
		w.tell(f)
	}
	return nil
}

// areLocked asks whether pods find no place because somebody locked the hosts that could run them.
func (b *bringUp) areLocked(ctx context.Context) (bool, error) {
	list := struct {
		Items []nodeState `json:"items"`
	}{}
	err := b.ask(certRoost, func(r *remote) error { return r.get(ctx, "/api/v1/nodes", &list) })
	return areLocked(list.Items), err
}

func areLocked(nodes []nodeState) (locked bool) {
	for _, n := range nodes {
		if n.isOpen() {
			return false
		}
		locked = locked || n.Metadata.Annotations[cordonMark] != ""
	}
	return locked
}

// volumeStats is how full the volumes of a node's pods are, as its kubelet says (stats/v1alpha1).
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

// hasSpace finds volumes that are almost full. It asks only nodes whose pods have volumes of their own.
func hasSpace(ctx context.Context, b *bringUp, f *component.Faults) error {
	pods, ok := b.Enforcer.known()
	if !ok {
		return errors.New("the pods of the cluster have not been read yet")
	}
	nodes := map[string]bool{}
	for _, p := range pods {
		for _, v := range p.Spec.Volumes {
			if v.Claim != nil && p.Status.Phase == "Running" {
				nodes[p.Spec.NodeName] = true
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	all := &volumeStats{}
	err := b.ask(certRoost, func(r *remote) error {
		for _, node := range slices.Sorted(maps.Keys(nodes)) {
			one := volumeStats{}
			if err := r.get(ctx, nodePath(node)+"/proxy/stats/summary", &one); err != nil {
				return err
			}
			all.Pods = append(all.Pods, one.Pods...)
		}
		return nil
	})
	if err == nil {
		all.tell(f)
	}
	return err
}

func (s *volumeStats) tell(f *component.Faults) {
	told := map[string]bool{} // several pods may share a volume
	for _, p := range s.Pods {
		for _, v := range p.Volumes {
			if v.Claim == nil || v.Used+v.Free <= 0 {
				continue
			}
			entity := "kubernetes/volume/" + v.Claim.Namespace + "/" + v.Claim.Name
			if told[entity] {
				continue
			}
			told[entity] = true
			used := 100 * v.Used / (v.Used + v.Free)
			names := component.Names{"CLAIM": v.Claim.Name, "NAMESPACE": v.Claim.Namespace}
			f.Measure("kubernetes-volume-full", entity, names, used,
				fmt.Sprintf("volume %s in %s is %.0f %% full", v.Claim.Name, v.Claim.Namespace, used))
		}
	}
}

// nodeState is what a Node object tells of a node's health.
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
		Conditions []podCondition `json:"conditions"`
	} `json:"status"`
}

// isOpen reports whether any pod may be placed on a node.
func (n *nodeState) isOpen() bool {
	for _, t := range n.Spec.Taints {
		if t.Effect == "NoSchedule" || t.Effect == "NoExecute" {
			return false
		}
	}
	return !n.Spec.Unschedulable
}

// findNode asks the cluster for what it thinks of this host.
func (h *Host) findNode(ctx context.Context, c *spec.Config, f *component.Faults) error {
	node := &nodeState{}
	err := h.asNode(c, func(r *remote) error { return r.get(ctx, nodePath(h.Node), node) })
	if err == nil {
		node.tell(f)
	}
	return err
}

// pressures are the conditions of a node that turns pods away.
func pressures() map[string]string {
	return map[string]string{
		"DiskPressure": "disk space", "MemoryPressure": "memory", "PIDPressure": "process numbers",
	}
}

func (n *nodeState) tell(f *component.Faults) {
	var short []string
	for _, c := range n.Status.Conditions {
		if what := pressures()[c.Type]; what != "" && c.Status == "True" {
			short = append(short, what)
		}
		if c.Type == "Ready" && c.Status != "True" {
			text := f.Node + ": the cluster does not hear from its kubelet"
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
	if n.Spec.Unschedulable && n.Metadata.Annotations[cordonMark] == "" { // Roost closes nodes of locked hosts itself
		c := f.Add("kubernetes-node-closed", f.Host, nil, f.Node+" is closed for new pods")
		for _, taint := range n.Spec.Taints {
			if taint.Key == "node.kubernetes.io/unschedulable" {
				c.Since = taint.Added
			}
		}
	}
}

// refusals are the pods that did not want to leave this host when they were last asked.
type refusals struct {
	at   time.Time
	pods []string // each with the reason
}

const refusalLife = time.Minute // a locked host asks every few seconds

func (h *Host) findDrain(_ context.Context, _ *spec.Config, f *component.Faults) error {
	h.mu.Lock()
	last := h.refused
	h.mu.Unlock()
	if len(last.pods) > 0 && f.Now.Sub(last.at) < refusalLife {
		text := f.Node + ": " + last.pods[0]
		if more := len(last.pods) - 1; more > 0 {
			text += fmt.Sprintf("; and %d more", more)
		}
		f.Add("kubernetes-drain-blocked", f.Host, nil, text)
	}
	return nil
}

// findCertificates finds certificates of this host that are not renewed.
func (h *Host) findCertificates(_ context.Context, _ *spec.Config, f *component.Faults) error {
	chains := map[string][]byte{}
	for cert := range hostCertificates() {
		if chain, err := h.Keys.Read(cert + ".crt"); err == nil {
			chains[cert] = chain
		}
	}
	f.Certificates(name, chains)
	return nil
}
