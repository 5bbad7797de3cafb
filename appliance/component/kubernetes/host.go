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

// Machine is what Kubernetes needs from the host; linux.Machine implements it.
type Machine interface {
	component.Machine
	Firewall
	Reload(ctx context.Context, unit string) error // one that runs
	Containers(ctx context.Context) ([]string, error)
	ImportContainers(ctx context.Context, archives, names []string) error
	Memory() (int64, error) // bytes
	Space() (int64, error)  // of the state partition, bytes
}

// Store is the site's store on a controller, which serves Kubernetes through a gateway.
type Store interface {
	Opened() error
	Open(context.Context) error
}

// Host is Kubernetes on this host.
type Host struct {
	Root          string // of the machine; / on one
	Machine       Machine
	Keys          component.Files // of the directory var/lib/roost/kubernetes
	Join          func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	Ceph          func(context.Context, api.CredentialRequest) (*api.Credentials, error) // as Join, of the site's Ceph
	Enforcer      *Enforcer
	Meter         *Meter                                   // on a controller
	Store         Store                                    // on a controller; nil elsewhere
	Node          string                                   // name of this host
	Control       bool                                     // it runs the control plane
	RunsWorkloads bool                                     // it runs virtual machines, if the site has OpenStack
	Storage       func(c *spec.Config, memory int64) int64 // bytes of memory that Ceph needs on this host; nil: none
	Controllers   []string
	Image         []images.Component // components of the running release
	Now           func() time.Time
	Log           *slog.Logger
	// how the API server is reached; nil outside of tests
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	naming component.Naming

	mu      sync.Mutex // guards the field below
	refused refusals
}

// Name is that of the component.
func (h *Host) Name() string { return name }

// Wanted reports whether Kubernetes is configured for this host.
func (h *Host) Wanted(c *spec.Config) bool { return c.Kubernetes != nil }

// Steps returns the steps that install Kubernetes on this host, or remove it.
func (h *Host) Steps(c *spec.Config) []component.Step {
	if c.Kubernetes == nil {
		return []component.Step{{Name: "uninstall", Check: h.gone, Apply: h.leave, Limit: 2 * time.Minute}}
	}
	p, err := h.plan(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	b := &bringUp{Host: h, plan: p, dnsServers: c.DNS}
	steps := []component.Step{
		{Name: "keys", Check: b.hasKeys, Apply: b.makeKeys},
	}
	if p.control {
		steps = append(steps, h.naming.Steps(c, certServer, h.Keys, h.Now, h.Join)...)
	}
	steps = append(steps,
		component.Settings(h.Root, func() ([]component.File, error) { return b.files(), nil }),
		component.Step{Name: "registries", Check: b.onlyWanted, Apply: b.forget},
		b.start("containerd.service"))
	if p.control {
		store := component.Step{Name: "store", Check: func(context.Context) error { return h.Store.Opened() },
			Apply: h.Store.Open}
		steps = append(steps, b.follows(), store, b.start("kube-apiserver.service"))
	}
	steps = append(steps,
		component.Step{Name: "images", Check: b.hasImages, Apply: b.importImages, Limit: time.Minute},
		component.Step{Name: "API", Check: b.answers, Limit: 3 * time.Minute, Serves: b.outlivesAPI})
	if p.control {
		steps = append(steps, b.noted(), b.start("kube-controller-manager.service"), b.start("kube-scheduler.service"),
			component.Step{Name: "metrics", Check: b.measure},
			component.Step{Name: "RBAC and DNS", Check: b.hasAddons, Apply: b.applyAddons})
	}
	steps = append(steps,
		component.Step{Name: "policies", Check: b.policed, Apply: b.police, Limit: time.Minute}, // before any pod runs
		component.Step{Name: "CPU assignment", Check: b.divided, Apply: b.divide, Limit: time.Minute},
		b.start("kubelet.service"), b.start("kube-proxy.service"))
	if p.control {
		steps = append(steps, component.Step{Name: "operator access", Check: b.bindOperators, Serves: component.Always})
	}
	// Pods without volumes can start, and be reached from outside, as soon as the network works.
	steps = append(steps, component.Step{Name: "network", Check: b.hasNetwork, Limit: 2 * time.Minute})
	if p.control {
		steps = append(steps, component.Step{Name: "node role", Check: b.hasRole, Apply: b.giveRole})
	}
	if p.ingress {
		steps = append(steps, component.Step{Name: "ingress", Check: b.routeRequests}, b.start(ingressUnit))
	}
	steps = append(steps, b.volumeSteps()...)
	steps = append(steps,
		component.Step{Name: "node", Check: b.nodeReady, Limit: 3 * time.Minute, Serves: b.outlivesKubelet})
	if p.control {
		steps = append(steps,
			component.Step{Name: "cluster DNS", Check: b.namesAnswer, Limit: 3 * time.Minute},
			component.Step{Name: "certificate requests", Check: b.signRequests, Serves: component.Always},
			component.Step{Name: "load balancers", Check: b.balanceServices, Serves: component.Always})
	}
	return append(steps, component.Stable(h.Machine, p.unitNames))
}

// outlivesAPI reports whether the host does its work without the API server, which another host runs: its pods do.
func (b *bringUp) outlivesAPI(ctx context.Context) bool {
	state, _ := b.Machine.UnitState(ctx, "kubelet.service") // unknown is not active
	return !b.control && state == "active"
}

// outlivesKubelet reports whether the node is not ready because its kubelet keeps failing. Its containers still run.
func (b *bringUp) outlivesKubelet(ctx context.Context) bool {
	return component.CrashLoop(ctx, b.Machine, "kubelet.service") != nil
}

// plan derives the plan of this host from its configuration.
func (h *Host) plan(c *spec.Config) (plan, error) {
	memory, err := h.Machine.Memory()
	if err != nil {
		return plan{}, err
	}
	p := h.configured(c, memory)
	p.control, p.alone = h.Control && h.Store != nil, len(h.Controllers) == 1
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
	p.ingress = p.control && h.hasRouter()
	_, err = h.Keys.Read(divisionFile)
	p.divided = p.system != "" || err == nil
	dns, err := nth(p.spec.Services, 10)
	if err != nil {
		return p, err
	}
	p.dns = dns.String()
	return p, nil
}

// configured returns the part of the plan that needs nothing from the machine but its memory in bytes.
func (h *Host) configured(c *spec.Config, memory int64) plan {
	p := plan{spec: c.Kubernetes.Defaults(), node: h.Node, reserved: h.reserve(c, memory),
		system: string(c.Processors.Platform), volumes: h.hasVolumes(c), shared: h.hasVolumes(c) && c.Ceph.Files}
	if machines := string(c.Processors.Machines); c.OpenStack != nil && h.RunsWorkloads && machines != "" {
		p.system, p.apart = p.system+","+machines, true
	}
	return p
}

// platformMemory is the memory of the control plane and the system's services without Ceph, in MiB.
const platformMemory = 1024

// reserve returns the memory in MiB that is not available to pods. Without virtual machines it is at most half of the
// total, so that small hosts can run pods, too.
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
func (h *Host) container(word string) (string, error) {
	for _, c := range h.Image {
		for _, image := range c.Containers {
			base, _, _ := strings.Cut(image[strings.LastIndex(image, "/")+1:], ":")
			if base == word {
				return image, nil
			}
		}
	}
	return "", fmt.Errorf("the running release has no container image %s", word)
}

// bringUp has the checks and actions of one plan.
type bringUp struct {
	*Host
	plan
	dnsServers []string
}

func (b *bringUp) path(name string) string { return filepath.Join("/", b.Root, name) }

// certificates returns the names of the certificates of this host, with the authority of each.
func (b *bringUp) certificates() map[string]string {
	list := map[string]string{}
	for name, c := range hostCertificates() {
		if !c.control || b.control {
			list[name] = c.ca
		}
	}
	return list
}

func (b *bringUp) read(name string) []byte {
	content, err := b.Keys.Read(name)
	if err != nil {
		return nil // like a file that does not exist
	}
	return content
}

// hasKeys returns nil if this host has all keys and certificates.
func (b *bringUp) hasKeys(context.Context) error {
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

// makeKeys makes missing keys and requests new certificates for all.
func (b *bringUp) makeKeys(ctx context.Context) error {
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

// start is the step that starts one of the units. A service that starts counts: steps after it wait for its answers.
func (b *bringUp) start(name string) component.Step {
	i := slices.IndexFunc(b.units(), func(u component.Unit) bool { return u.Name == name })
	step := component.Start(b.Machine, b.Root, b.units()[i], "active", "activating", "reloading")
	step.Limit = 2 * time.Minute // systemd gives the old process 90 s to stop
	return step
}

// The kubelet keeps the assignment of processors to pods in a state file, and does not start if the policy, the
// platform's processors or the machine have changed. divisionFile records what the state file belongs to.
const (
	cpuState     = "var/lib/kubelet/cpu_manager_state"
	divisionFile = "processors"
)

// division returns what the kubelet's state depends on; empty without a policy.
func (b *bringUp) division() (string, error) {
	if b.system == "" {
		return "", nil
	}
	online, err := os.ReadFile(b.path("sys/devices/system/cpu/online"))
	if err != nil {
		return "", fmt.Errorf("cannot list processors: %w", err)
	}
	return b.system + " of " + strings.TrimSpace(string(online)), nil
}

func (b *bringUp) divided(context.Context) error {
	want, err := b.division()
	if err != nil {
		return err
	}
	if have := string(b.read(divisionFile)); have != want {
		return fmt.Errorf("the kubelet's state is for processors %q instead of %q", have, want)
	}
	return nil
}

// divide records a new division while the kubelet is stopped. The daemon may not delete the kubelet's state, so the
// kubelet's unit does if the state is older than this record. The kubelet then assigns processors anew.
func (b *bringUp) divide(ctx context.Context) error {
	want, err := b.division()
	if err != nil {
		return err
	}
	if err := b.Machine.StopUnit(ctx, "kubelet.service"); err != nil {
		return err
	}
	return b.Keys.Write(divisionFile, []byte(want))
}

// hasImages returns nil if the container runtime has all images of the release.
func (b *bringUp) hasImages(ctx context.Context) error {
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

func (b *bringUp) importImages(ctx context.Context) error {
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
func (b *bringUp) api(cert string) (*remote, error) {
	return dial(b.server, b.read(clusterCA+".crt"), b.read(cert+".crt"), b.read(cert+".key"), b.Dial)
}

func (b *bringUp) ask(cert string, f func(*remote) error) error {
	r, err := b.api(cert)
	if err != nil {
		return err
	}
	defer r.close()
	return f(r)
}

func (b *bringUp) answers(ctx context.Context) error {
	return b.ask(certKubelet, func(r *remote) error { return r.ready(ctx) })
}

// mark is the annotation with the digest of the manifest that was applied last.
const mark = "roost/applied"

// objects returns the manifests of this cluster, each annotated with its digest.
func (b *bringUp) objects() ([]object, error) {
	image, err := b.container("coredns")
	if err != nil {
		return nil, err
	}
	a := additions{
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
		notes, _ := meta["annotations"].(object)
		if notes == nil {
			notes = object{}
			meta["annotations"] = notes
		}
		notes[mark] = hex.EncodeToString(sum[:8])
	}
	return list, nil
}

// upstream returns the name servers for names outside of the cluster: the configured ones, otherwise those of the
// machine.
func (b *bringUp) upstream() []string {
	if len(b.dnsServers) > 0 {
		return b.dnsServers
	}
	text, err := os.ReadFile(b.path(resolved))
	if err != nil {
		return nil // the site has no name servers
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

func (b *bringUp) hasAddons(ctx context.Context) error {
	list, err := b.objects()
	if err != nil {
		return err
	}
	return b.ask(certRoost, func(r *remote) error {
		for _, o := range list {
			have, err := markOf(ctx, r, o)
			if err != nil {
				return err
			}
			if have != o["metadata"].(object)["annotations"].(object)[mark] && !foreign(o, have) {
				return fmt.Errorf("%s %s is outdated", o["kind"], o["metadata"].(object)["name"])
			}
		}
		return nil
	})
}

// markOf returns the annotation of an object in the cluster; empty if it has none.
func markOf(ctx context.Context, r *remote, o object) (string, error) {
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
	return have.Metadata.Annotations[mark], err
}

// foreign reports whether an API is served by something that somebody else installed, such as metrics-server. It is
// kept.
func foreign(o object, mark string) bool { return o["kind"] == "APIService" && mark == "" }

func (b *bringUp) applyAddons(ctx context.Context) error {
	list, err := b.objects()
	if err != nil {
		return err
	}
	return b.ask(certRoost, func(r *remote) error {
		for _, o := range list {
			if have, err := markOf(ctx, r, o); err == nil && foreign(o, have) {
				continue
			}
			if err := r.apply(ctx, o); err != nil {
				return err
			}
		}
		return nil
	})
}

// self is the Node object of this host.
type self struct {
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

func (b *bringUp) self(ctx context.Context) (*self, error) {
	out := &self{}
	err := b.ask(certKubelet, func(r *remote) error { return r.get(ctx, "/api/v1/nodes/"+b.node, out) })
	return out, err
}

// hasNetwork returns nil once the cluster has assigned this node a range of pod addresses, for which it writes the
// network's configuration.
func (b *bringUp) hasNetwork(ctx context.Context) error {
	node, err := b.self(ctx)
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

func (b *bringUp) hasRole(ctx context.Context) error {
	node, err := b.self(ctx)
	if err != nil {
		return err
	}
	if _, ok := node.Metadata.Labels[controlRole]; !ok {
		return fmt.Errorf("node %s does not have the role control-plane yet", b.node)
	}
	return nil
}

func (b *bringUp) giveRole(ctx context.Context) error {
	return b.ask(certRoost, func(r *remote) error {
		return r.apply(ctx, object{
			"apiVersion": "v1", "kind": "Node",
			"metadata": object{"name": b.node, "labels": object{controlRole: ""}},
		})
	})
}

// policed returns nil if network policies are enforced.
func (b *bringUp) policed(ctx context.Context) error {
	return b.Enforcer.holds(ctx, b.policyKey())
}

func (b *bringUp) policyKey() string {
	sum := sha256.Sum256(slices.Concat(b.read(certPolicy+".crt"), b.read(certProxy+".crt")))
	return strings.Join([]string{b.server, b.node, b.spec.Pods, hex.EncodeToString(sum[:])}, " ")
}

func (b *bringUp) police(context.Context) error {
	r, err := b.api(certPolicy)
	if err != nil {
		return err
	}
	// kube-proxy may watch nodes in every cluster. A new right would come only with the controller's update, the last.
	nodes, err := b.api(certProxy)
	if err != nil {
		return err
	}
	b.Enforcer.follow(&target{api: r, nodes: nodes, node: b.node, network: b.spec.Pods, key: b.policyKey()})
	return nil
}

func (b *bringUp) nodeReady(ctx context.Context) error {
	if err := component.CrashLoop(ctx, b.Machine, "kubelet.service"); err != nil {
		return err
	}
	node, err := b.self(ctx)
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

func (b *bringUp) namesAnswer(ctx context.Context) error {
	deployment := struct {
		Status struct {
			AvailableReplicas int `json:"availableReplicas"`
		} `json:"status"`
	}{}
	err := b.ask(certRoost, func(r *remote) error {
		return r.get(ctx, "/apis/apps/v1/namespaces/kube-system/deployments/coredns", &deployment)
	})
	if err != nil || deployment.Status.AvailableReplicas > 0 {
		return err
	}
	return errors.New("no replica of the cluster's DNS server is available yet")
}

// gone returns nil if Kubernetes is not installed on the running machine.
func (h *Host) gone(context.Context) error {
	for _, dir := range []string{runDir, unitDir + "/kubelet.service", netFile} {
		if _, err := os.Stat(filepath.Join("/", h.Root, dir)); err == nil {
			return fmt.Errorf("not removed yet: /%s", dir)
		}
	}
	return nil
}

// leave stops Kubernetes and removes its settings. Keys and state are kept, in case the host runs Kubernetes again.
func (h *Host) leave(ctx context.Context) error {
	h.Enforcer.follow(nil)
	if h.Meter != nil {
		h.Meter.follow(nil)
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
