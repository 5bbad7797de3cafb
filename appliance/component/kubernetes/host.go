package kubernetes

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/images"
)

// Machine is the host interface that Kubernetes needs; linux.Machine implements it.
type Machine interface {
	component.Machine
	Firewall
	Reload(ctx context.Context, unit string) error // the unit must be running
	Containers(ctx context.Context) ([]string, error)
	ImportContainers(ctx context.Context, archives, names []string) error
	Memory() (int64, error) // bytes
	Space() (int64, error)  // size of the state partition, bytes
}

// Store is the site's store on a controller, which serves Kubernetes through a gateway.
type Store interface {
	Opened() error
	Open(context.Context) error
}

// Host runs Kubernetes on this host.
type Host struct {
	Root    string // root directory; / outside of tests
	Machine Machine
	Keys    component.Files // the directory var/lib/roost/kubernetes
	Join    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	// like Join, for the site's Ceph
	Ceph          func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	Enforcer      *Enforcer
	Metrics       *MetricsServer                           // on a controller
	Store         Store                                    // on a controller; nil elsewhere
	Node          string                                   // name of this host
	Control       bool                                     // it runs the control plane
	RunsWorkloads bool                                     // it runs VMs, if the site has OpenStack
	Storage       func(c *spec.Config, memory int64) int64 // bytes of memory that Ceph needs on this host; nil: none
	Controllers   []string
	Image         []images.Component // components of the running release
	Now           func() time.Time
	Log           *slog.Logger
	// Dial connects to the API server; nil outside of tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	sanRenewal component.SANRenewal
	move       move

	mu      sync.Mutex // guards the field below
	blocked blockedEvictions
}

// Name returns the name of the component.
func (h *Host) Name() string { return name }

// Wanted reports whether Kubernetes is configured for this host.
func (h *Host) Wanted(c *spec.Config) bool { return c.Kubernetes != nil }

// Steps returns the steps that install Kubernetes on this host, or remove it.
func (h *Host) Steps(c *spec.Config) []component.Step {
	if c.Kubernetes == nil {
		return []component.Step{{Name: "uninstall", Check: h.isUninstalled, Apply: h.uninstall, Limit: 2 * time.Minute}}
	}
	p, err := h.plan(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	b := &reconciler{Host: h, plan: p, dnsServers: c.DNS}
	steps := []component.Step{
		{Name: "keys", Check: b.hasKeys, Apply: b.requestKeys},
	}
	if p.control {
		steps = append(steps, h.sanRenewal.Steps(c, certServer, h.Keys, h.Now, h.Join)...)
	}
	steps = append(steps,
		component.Settings(h.Root, func() ([]component.File, error) { return b.files(), nil }),
		component.Step{Name: "registries", Check: b.hasNoOldRegistries, Apply: b.removeOldRegistries},
		b.start("containerd.service"))
	if p.control {
		store := component.Step{Name: "store", Check: func(context.Context) error { return h.Store.Opened() },
			Apply: h.Store.Open}
		steps = append(steps, b.versionSkewStep(), store, b.start("kube-apiserver.service"))
	}
	steps = append(steps,
		component.Step{Name: "images", Check: b.hasImages, Apply: b.importImages, Limit: time.Minute},
		component.Step{Name: "API", Check: b.apiReady, Limit: 3 * time.Minute, Serves: b.servesWithoutAPI})
	if p.control {
		steps = append(steps, b.recordVersionStep(),
			b.start("kube-controller-manager.service"), b.start("kube-scheduler.service"),
			component.Step{Name: "metrics", Check: b.configureMetrics},
			component.Step{Name: "RBAC and DNS", Check: b.hasAddons, Apply: b.applyAddons})
	}
	steps = append(steps,
		// before any pod runs
		component.Step{Name: "policies", Check: b.hasPolicies, Apply: b.enforcePolicies, Limit: time.Minute},
		component.Step{Name: "CPU assignment", Check: b.hasCPULayout, Apply: b.recordCPULayout, Limit: time.Minute},
		b.start("kubelet.service"), b.start("kube-proxy.service"))
	if p.control {
		steps = append(steps, component.Step{Name: "operator access", Check: b.bindOperators, Serves: component.Always})
	}
	// Pods without volumes can start, and be reached from outside, as soon as the network works.
	steps = append(steps, component.Step{Name: "network", Check: b.hasNetwork, Limit: 2 * time.Minute})
	if p.control {
		steps = append(steps, component.Step{Name: "node role", Check: b.hasRole, Apply: b.setRole})
	}
	if p.ingress {
		steps = append(steps, component.Step{Name: "ingress", Check: b.syncIngresses}, b.start(ingressUnit))
	}
	steps = append(steps, b.volumeSteps()...)
	steps = append(steps,
		component.Step{Name: "node", Check: b.nodeReady, Limit: 3 * time.Minute, Serves: b.servesWithoutKubelet})
	if p.control {
		steps = append(steps,
			component.Step{Name: "cluster DNS", Check: b.dnsReady, Limit: 3 * time.Minute},
			component.Step{Name: "certificate requests", Check: b.signRequests, Serves: component.Always},
			component.Step{Name: "load balancers", Check: b.balanceServices, Serves: component.Always})
	}
	return append(steps, component.Stable(h.Machine, p.unitNames))
}

// servesWithoutAPI reports whether the host keeps running its pods while the API server on another host is down.
func (b *reconciler) servesWithoutAPI(ctx context.Context) bool {
	state, _ := b.Machine.UnitState(ctx, "kubelet.service") // unknown is not active
	return !b.control && state == "active"
}

// servesWithoutKubelet reports whether the node is not ready because its kubelet is in a crash loop. Its containers
// keep running.
func (b *reconciler) servesWithoutKubelet(ctx context.Context) bool {
	return component.CrashLoop(ctx, b.Machine, "kubelet.service") != nil
}

// plan derives the plan of this host from its configuration.
func (h *Host) plan(c *spec.Config) (plan, error) {
	memory, err := h.Machine.Memory()
	if err != nil {
		return plan{}, err
	}
	p := h.configured(c, memory)
	p.control, p.singleController = h.Control && h.Store != nil, len(h.Controllers) == 1
	p.security = h.securityLevel(c.Kubernetes)
	if len(h.Controllers) == 0 {
		return p, errors.New("the site has no controller yet")
	}
	if p.server, err = serverAt(h.Controllers[0]); err != nil {
		return p, err
	}
	address, err := component.Address(c, h.Machine)
	if err != nil {
		return p, err
	}
	p.address = address.String()
	if p.space, err = h.Machine.Space(); err != nil {
		return p, err
	}
	if p.runtime, err = h.runtimeSettings(p.spec); err != nil {
		return p, err
	}
	p.ingress = p.control && h.hasHAProxy()
	_, err = h.Keys.Read(cpuLayoutFile)
	p.cpuManaged = p.reservedCPUs != "" || err == nil
	dns, err := nth(p.spec.Services, 10)
	if err != nil {
		return p, err
	}
	p.dns = dns.String()
	return p, nil
}

// configured returns the part of the plan that depends only on the configuration and the host's memory in bytes.
func (h *Host) configured(c *spec.Config, memory int64) plan {
	p := plan{spec: c.Kubernetes.Defaults(), node: h.Node, reserved: h.reserve(c, memory),
		reservedCPUs: string(c.CPU.Platform), volumes: h.hasVolumes(c), shared: h.hasVolumes(c) && c.Ceph.Files}
	if machines := string(c.CPU.Machines); c.OpenStack != nil && h.RunsWorkloads && machines != "" {
		p.reservedCPUs, p.strictCPUs = p.reservedCPUs+","+machines, true
	}
	return p
}

// platformMemory is the memory of the control plane and the system's services without Ceph, in MiB.
const platformMemory = 1024

// reserve returns the memory in MiB that is not available to pods. Without VMs it is at most half of the total, so
// that small hosts can run pods too.
func (h *Host) reserve(c *spec.Config, total int64) int {
	storage := 0
	if h.Storage != nil {
		storage = int(h.Storage(c, total) >> 20)
	}
	all := int(total >> 20)
	switch {
	case c.OpenStack != nil && h.RunsWorkloads:
		_, pods := c.Memory.Shares(all, storage)
		return all - pods
	case storage > 0:
		return min(storage+platformMemory, all/2)
	}
	return 0
}

// container returns an image of the release, given the last element of its name.
func (h *Host) container(name string) (string, error) {
	for _, c := range h.Image {
		for _, image := range c.Containers {
			base, _, _ := strings.Cut(image[strings.LastIndex(image, "/")+1:], ":")
			if base == name {
				return image, nil
			}
		}
	}
	return "", fmt.Errorf("the running release has no container image %s", name)
}

// reconciler implements the steps for one plan.
type reconciler struct {
	*Host
	plan
	dnsServers []string
}

func (b *reconciler) path(name string) string { return filepath.Join("/", b.Root, name) }

// certificates maps the names of this host's certificates to their CAs.
func (b *reconciler) certificates() map[string]string {
	list := map[string]string{}
	for name, c := range hostCertificates() {
		if !c.control || b.control {
			list[name] = c.ca
		}
	}
	return list
}

func (b *reconciler) read(name string) []byte {
	content, err := b.Keys.Read(name)
	if err != nil {
		return nil // treated as missing
	}
	return content
}

// hasKeys returns nil if this host has all keys and certificates.
func (b *reconciler) hasKeys(context.Context) error {
	certs := b.certificates()
	for _, name := range sortedKeys(certs) {
		key, cert, authority := b.read(name+".key"), b.read(name+".crt"), b.read(certs[name]+".crt")
		if key == nil || cert == nil || authority == nil {
			return fmt.Errorf("the site has not issued certificate %s yet", name)
		}
		address := ""
		if name == certServer || name == certNode {
			address = b.address
		}
		if err := certificate.Usable(cert, key, authority, address, b.Now()); err != nil {
			return fmt.Errorf("certificate %s: %w", name, err)
		}
	}
	if b.control && (b.read(accountKey) == nil || b.read(encryptionFile) == nil) {
		return errors.New("the site has not issued the shared keys of controllers yet")
	}
	return nil
}

// requestKeys generates missing keys and requests new certificates for all of them.
func (b *reconciler) requestKeys(ctx context.Context) error {
	join := api.CredentialRequest{Schema: 1, Requests: map[string]string{}}
	for name := range b.certificates() {
		key := b.read(name + ".key")
		if _, err := parseKey(key); err != nil {
			if key, err = newKey(); err != nil {
				return err
			}
			if err := b.Keys.Write(name+".key", key); err != nil {
				return err
			}
		}
		request, err := newRequest(key)
		if err != nil {
			return err
		}
		join.Requests[name] = request
	}
	material, err := b.Join(ctx, join)
	if err != nil {
		return err
	}
	write := map[string][]byte{}
	for authority, cert := range material.Authorities {
		write[authority+".crt"] = []byte(cert)
	}
	for name, cert := range material.Certificates {
		write[name+".crt"] = []byte(cert)
	}
	if level := material.Secrets[defaultSecurity]; level != nil { // first, because hasKeys cannot require it
		if err := b.Keys.Write(defaultSecurity, level); err != nil {
			return err
		}
		b.security = b.securityLevel(&b.spec)
	}
	if b.control {
		write[accountKey] = material.Secrets[accountKey]
		if write[encryptionFile], err = encryption(material.Secrets[encryptionKey]); err != nil {
			return err
		}
	}
	for _, name := range sortedKeys(write) {
		if bytes.Equal(b.read(name), write[name]) {
			continue // a newer file would restart services
		}
		if err := b.Keys.Write(name, write[name]); err != nil {
			return err
		}
	}
	return nil
}

// start returns the step that starts a unit. An activating unit is sufficient: later steps wait until it responds.
func (b *reconciler) start(name string) component.Step {
	i := slices.IndexFunc(b.units(), func(u component.Unit) bool { return u.Name == name })
	step := component.Start(b.Machine, b.Root, b.units()[i], "active", "activating", "reloading")
	step.Limit = 2 * time.Minute // systemd gives the old process 90 s to stop
	return step
}

// The kubelet stores the CPU assignments of pods in a state file, and does not start if the policy, the reserved CPUs
// or the machine have changed. cpuLayoutFile records the layout to which that state belongs.
const (
	cpuState      = "var/lib/kubelet/cpu_manager_state"
	cpuLayoutFile = "processors" // frozen: name of a stored file
)

// cpuLayout returns the inputs of the CPU manager's state; empty without the static policy.
func (b *reconciler) cpuLayout() (string, error) {
	if b.reservedCPUs == "" {
		return "", nil
	}
	online, err := os.ReadFile(b.path("sys/devices/system/cpu/online"))
	if err != nil {
		return "", fmt.Errorf("cannot list CPUs: %w", err)
	}
	return b.reservedCPUs + " of " + strings.TrimSpace(string(online)), nil
}

func (b *reconciler) hasCPULayout(context.Context) error {
	want, err := b.cpuLayout()
	if err != nil {
		return err
	}
	if have := string(b.read(cpuLayoutFile)); have != want {
		return fmt.Errorf("the kubelet's state is for CPUs %q instead of %q", have, want)
	}
	return nil
}

// recordCPULayout stops the kubelet and records the new layout. The daemon may not delete the kubelet's state, so the
// kubelet's unit does if the state is older than this record. The kubelet then reassigns the CPUs.
func (b *reconciler) recordCPULayout(ctx context.Context) error {
	want, err := b.cpuLayout()
	if err != nil {
		return err
	}
	if err := b.Machine.StopUnit(ctx, "kubelet.service"); err != nil {
		return err
	}
	return b.Keys.Write(cpuLayoutFile, []byte(want))
}

// hasImages returns nil if the container runtime has all images of the release.
func (b *reconciler) hasImages(ctx context.Context) error {
	have, err := b.Machine.Containers(ctx)
	if err != nil {
		return err
	}
	for _, c := range b.Image {
		for _, image := range c.Containers {
			if !slices.Contains(have, image) {
				return fmt.Errorf("the container runtime has not imported %s yet", image)
			}
		}
	}
	return nil
}

func (b *reconciler) importImages(ctx context.Context) error {
	archives, err := filepath.Glob(b.path(images.ContainersPath + "/*"))
	if err != nil {
		return err
	}
	var names []string
	for _, c := range b.Image {
		names = append(names, c.Containers...)
	}
	return b.Machine.ImportContainers(ctx, archives, names)
}

// api connects to the API server with one of the host's certificates.
func (b *reconciler) api(cert string) (*apiClient, error) {
	return newAPIClient(b.server, b.read(clusterCA+".crt"), b.read(cert+".crt"), b.read(cert+".key"), b.Dial)
}

func (b *reconciler) withClient(cert string, f func(*apiClient) error) error {
	r, err := b.api(cert)
	if err != nil {
		return err
	}
	defer r.close()
	return f(r)
}

func (b *reconciler) apiReady(ctx context.Context) error {
	return b.withClient(certKubelet, func(r *apiClient) error { return r.ready(ctx) })
}

// digestAnnotation holds the digest of the last applied manifest.
const digestAnnotation = "roost/applied"

// objects returns the manifests of this cluster, each annotated with its digest.
func (b *reconciler) objects() ([]object, error) {
	image, err := b.container("coredns")
	if err != nil {
		return nil, err
	}
	a := addonValues{
		dns: b.dns, domain: b.spec.Domain, coredns: image, upstream: b.upstream(),
		volumes: b.volumes, shared: b.shared, ingress: b.ingress, confined: b.confines(),
		metrics: b.read(proxyCA + ".crt"),
	}
	list, err := addons(a)
	if err != nil {
		return nil, err
	}
	for _, o := range list {
		text, err := json.Marshal(o)
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(text)
		meta := o["metadata"].(object)
		annotations, _ := meta["annotations"].(object)
		if annotations == nil {
			annotations = object{}
			meta["annotations"] = annotations
		}
		annotations[digestAnnotation] = hex.EncodeToString(sum[:8])
	}
	return list, nil
}

// upstream returns the DNS servers for names outside of the cluster: the configured ones, otherwise the machine's.
func (b *reconciler) upstream() []string {
	if len(b.dnsServers) > 0 {
		return b.dnsServers
	}
	text, err := os.ReadFile(b.path(resolved))
	if err != nil {
		return nil // the site has no DNS servers
	}
	return nameServers(string(text))
}

// nameServers reads resolv.conf(5).
func nameServers(text string) (list []string) {
	for _, line := range strings.Split(text, "\n") {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "nameserver" {
			continue
		}
		if address, err := netip.ParseAddr(fields[1]); err == nil && address.Zone() == "" {
			list = append(list, address.String())
		}
	}
	return list
}

func (b *reconciler) hasAddons(ctx context.Context) error {
	list, err := b.objects()
	if err != nil {
		return err
	}
	return b.withClient(certRoost, func(r *apiClient) error {
		for _, o := range list {
			have, err := appliedDigest(ctx, r, o)
			if err != nil {
				return err
			}
			if have != o["metadata"].(object)["annotations"].(object)[digestAnnotation] && !foreign(o, have) {
				return fmt.Errorf("%s %s is outdated", o["kind"], o["metadata"].(object)["name"])
			}
		}
		return nil
	})
}

// appliedDigest returns the digest annotation of an object in the cluster; empty if it has none.
func appliedDigest(ctx context.Context, r *apiClient, o object) (string, error) {
	path, err := pathOf(o)
	if err != nil {
		return "", err
	}
	have := struct {
		Metadata struct {
			Annotations map[string]string `json:"annotations"`
		} `json:"metadata"`
	}{}
	err = r.get(ctx, path, &have)
	return have.Metadata.Annotations[digestAnnotation], err
}

// foreign reports whether an APIService belongs to software that a user installed, such as metrics-server. Such an
// object is left alone.
func foreign(o object, digest string) bool { return o["kind"] == "APIService" && digest == "" }

func (b *reconciler) applyAddons(ctx context.Context) error {
	list, err := b.objects()
	if err != nil {
		return err
	}
	return b.withClient(certRoost, func(r *apiClient) error {
		for _, o := range list {
			if have, err := appliedDigest(ctx, r, o); err == nil && foreign(o, have) {
				continue
			}
			if err := r.apply(ctx, o); err != nil {
				return err
			}
		}
		return nil
	})
}

// localNode is the Node object of this host.
type localNode struct {
	Metadata meta `json:"metadata"`
	Spec     struct {
		PodCIDR string `json:"podCIDR"`
	} `json:"spec"`
	Status struct {
		Conditions []struct {
			Type    string `json:"type"`
			Status  string `json:"status"`
			Message string `json:"message"`
		} `json:"conditions"`
	} `json:"status"`
}

func (b *reconciler) getNode(ctx context.Context) (*localNode, error) {
	out := &localNode{}
	err := b.withClient(certKubelet, func(r *apiClient) error { return r.get(ctx, "/api/v1/nodes/"+b.node, out) })
	return out, err
}

// hasNetwork returns nil once the cluster has assigned a pod CIDR to this node, and writes the CNI configuration for
// it.
func (b *reconciler) hasNetwork(ctx context.Context) error {
	node, err := b.getNode(ctx)
	if err != nil {
		return err
	}
	if node.Spec.PodCIDR == "" {
		return errors.New("the cluster has not assigned pod addresses to this node yet")
	}
	if _, err := netip.ParsePrefix(node.Spec.PodCIDR); err != nil {
		return fmt.Errorf("cannot use the pod addresses of this node: %w", err)
	}
	return component.File{Path: netFile, Mode: 0o644, Text: b.network(node.Spec.PodCIDR)}.Write(b.Root)
}

// controlRole is the label of nodes with a control plane. The kubelet may not set it itself.
const controlRole = "node-role.kubernetes.io/control-plane"

func (b *reconciler) hasRole(ctx context.Context) error {
	node, err := b.getNode(ctx)
	if err != nil {
		return err
	}
	if _, ok := node.Metadata.Labels[controlRole]; !ok {
		return fmt.Errorf("node %s does not have the role control-plane yet", b.node)
	}
	return nil
}

func (b *reconciler) setRole(ctx context.Context) error {
	return b.withClient(certRoost, func(r *apiClient) error {
		return r.apply(ctx, object{
			"apiVersion": "v1", "kind": "Node",
			"metadata": object{"name": b.node, "labels": object{controlRole: ""}},
		})
	})
}

// hasPolicies returns nil if network policies are enforced.
func (b *reconciler) hasPolicies(ctx context.Context) error {
	return b.Enforcer.check(ctx, b.policyKey())
}

func (b *reconciler) policyKey() string {
	sum := sha256.Sum256(slices.Concat(b.read(certPolicy+".crt"), b.read(certProxy+".crt")))
	return strings.Join([]string{b.server, b.node, b.spec.Pods, hex.EncodeToString(sum[:])}, " ")
}

func (b *reconciler) enforcePolicies(context.Context) error {
	r, err := b.api(certPolicy)
	if err != nil {
		return err
	}
	// kube-proxy may watch nodes in every cluster. A new permission would arrive only with the controller's update,
	// which comes last.
	nodes, err := b.api(certProxy)
	if err != nil {
		return err
	}
	b.Enforcer.setTarget(&target{api: r, nodes: nodes, node: b.node, network: b.spec.Pods, key: b.policyKey()})
	return nil
}

func (b *reconciler) nodeReady(ctx context.Context) error {
	if err := component.CrashLoop(ctx, b.Machine, "kubelet.service"); err != nil {
		return err
	}
	node, err := b.getNode(ctx)
	if err != nil {
		return err
	}
	for _, c := range node.Status.Conditions {
		if c.Type == "Ready" {
			if c.Status == "True" {
				return nil
			}
			return fmt.Errorf("node %s is not ready: %s", b.node, c.Message)
		}
	}
	return fmt.Errorf("node %s has not reported its state yet", b.node)
}

func (b *reconciler) dnsReady(ctx context.Context) error {
	deployment := struct {
		Status struct {
			AvailableReplicas int `json:"availableReplicas"`
		} `json:"status"`
	}{}
	err := b.withClient(certRoost, func(r *apiClient) error {
		return r.get(ctx, "/apis/apps/v1/namespaces/kube-system/deployments/coredns", &deployment)
	})
	if err != nil || deployment.Status.AvailableReplicas > 0 {
		return err
	}
	return errors.New("no replica of the cluster's DNS server is available yet")
}

// isUninstalled returns nil if Kubernetes is not installed on the running machine.
func (h *Host) isUninstalled(context.Context) error {
	for _, dir := range []string{runDir, unitDir + "/kubelet.service", netFile} {
		if _, err := os.Stat(filepath.Join("/", h.Root, dir)); err == nil {
			return fmt.Errorf("not removed yet: /%s", dir)
		}
	}
	return nil
}

// uninstall stops Kubernetes and removes its configuration. It keeps keys and state, in case the host runs Kubernetes
// again.
func (h *Host) uninstall(ctx context.Context) error {
	h.Enforcer.setTarget(nil)
	if h.Metrics != nil {
		h.Metrics.setTarget(nil)
	}
	for _, u := range slices.Backward(plan{control: true, volumes: true, ingress: true}.units()) {
		if err := h.Machine.StopUnit(ctx, u.Name); err != nil {
			return err
		}
		if err := os.RemoveAll(filepath.Join("/", h.Root, unitDir, u.Name)); err != nil {
			return err
		}
	}
	if err := h.Machine.StopUnit(ctx, "kubepods.slice"); err != nil { // pods outlive the kubelet
		return err
	}
	program := ""
	for _, name := range []string{table, "ip kube-proxy", "ip6 kube-proxy"} {
		// kube-proxy does not remove its tables, which affect ports of this host
		program += "table " + name + " {\n}\ndelete table " + name + "\n"
	}
	if err := h.Machine.Load(ctx, program); err != nil {
		return err
	}
	for _, dir := range []string{netFile, runtimeExtra, runDir} {
		if err := os.RemoveAll(filepath.Join("/", h.Root, dir)); err != nil {
			return err
		}
	}
	return nil
}
