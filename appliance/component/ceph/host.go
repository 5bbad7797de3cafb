package ceph

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Machine is the host interface that Ceph needs; linux.Machine implements it.
type Machine interface {
	component.Machine
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
	Memory() (int64, error) // total, in bytes
}

// Device is an open disk.
type Device interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
	Size() int64
}

// Host runs Ceph on this host.
type Host struct {
	Root    string // root directory; / outside of tests
	Machine Machine
	Keys    component.Files // the directory var/lib/roost/ceph
	Join    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	// OpenDisk opens a disk. With write, it requires an unused disk and erases its signatures.
	OpenDisk    func(path string, write bool) (Device, error)
	Signatures  func(path string) ([]string, error) // known formats on a disk
	Node        string                              // name of this host
	Control     bool                                // this host is a controller
	DiskName    func(path string) string            // name of a disk in alarms; nil: its base name
	Controllers []string
	Now         func() time.Time
	// Dial connects to the gateway; nil outside of tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	mu       sync.Mutex // guards the fields below, and the OSD records
	last     status
	data     dataAccess
	diskKey  []byte            // disk encryption key of this host; held in memory only
	verified map[string]string // options that were confirmed in the cluster

	sanRenewal component.SANRenewal
}

// Name returns the name of the component.
func (h *Host) Name() string { return name }

// Wanted reports whether this host runs Ceph daemons: controllers and hosts with a configured disk do.
func (h *Host) Wanted(c *spec.Config) bool {
	return c.Ceph != nil && (h.Control || len(c.Ceph.On(h.Node)) > 0)
}

// Steps returns the steps that install Ceph on this host, or remove it.
func (h *Host) Steps(c *spec.Config) []component.Step {
	if !h.Wanted(c) {
		return []component.Step{{Name: "uninstall", Check: h.isUninstalled, Apply: h.uninstall, Limit: 5 * time.Minute}}
	}
	p, err := h.plan(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	b := &reconciler{Host: h, plan: p, sanSteps: h.sanRenewal.Steps(c, certGateway, h.Keys, h.Now, h.Join)}
	steps := []component.Step{
		{Name: "keys", Check: b.hasKeys, Apply: b.fetchKeys},
		component.Settings(h.Root, b.planned),
		{Name: "remove unused services", Check: b.hasNoUnusedServices, Apply: b.removeUnusedServices},
	}
	if p.control {
		steps = append(steps,
			b.start(b.monitorUnit(), "monitor", 2*time.Minute),
			b.await("quorum", func(c *cluster) error { return c.inQuorum(p.node) }),
			component.Step{Name: "options", Check: b.hasOptions, Apply: b.setOptions},
			b.startManager())
	}
	osds := component.Step{Name: "OSDs", Check: b.hasOSDs, Apply: b.ensureOSDs, Limit: 5 * time.Minute}
	if !p.control { // other hosts serve the data while a disk is down
		osds.Serves = b.available
	}
	steps = append(steps, osds,
		component.Step{Name: "restart OSDs", Check: b.hasCurrentOSDs, Apply: b.restartOSDs, Limit: bootTimeout})
	// Steps that may wait for an operator or for data recovery come last, so that they block no others.
	manual := []component.Step{{Name: "purge removed OSDs", Check: b.hasPurged, Apply: b.purge},
		b.manualStep("disks", b.checkDisks)}
	for i := range manual {
		manual[i].Serves = b.available
	}
	stable := component.Stable(h.Machine, h.units)
	if !p.control {
		return append(append(steps, manual...), stable)
	}
	steps = append(steps,
		b.await("metrics", func(c *cluster) error { return c.checkManager(p.monitor) }),
		b.await("OSDs in the cluster", b.checkOSDs),
		component.Step{Name: "pools", Check: b.hasPools, Apply: b.ensurePools, Limit: time.Minute})
	if lanes := b.services(); len(lanes) > 0 {
		steps = append(steps, component.Step{Name: "services", Parallel: lanes})
	}
	return append(append(steps, manual...), stable,
		component.Step{Name: "health", Check: b.isHealthy, Limit: 5 * time.Minute, Serves: b.available})
}

// plan derives the plan of this host from its configuration.
func (h *Host) plan(c *spec.Config) (p plan, err error) {
	p = plan{spec: c.Ceph.Defaults(), node: h.Node}
	p.spec.Pools = poolsOf(c)
	if p.monitor, err = monitorOf(h.Controllers); err != nil {
		return p, err
	}
	have := component.Addresses(c, h.Machine)
	if err := p.bind(have); err != nil {
		return p, err
	}
	p.control = h.Control && slices.Contains(have, p.monitor) // other controllers run no monitor yet
	p.memory, err = h.Machine.Memory()
	return p, err
}

// bind chooses the addresses of the daemons among those of the host.
func (p *plan) bind(have []netip.Addr) (err error) {
	switch {
	case len(have) == 0:
		return component.ErrNoAddress
	case p.spec.Network != "":
		p.address, err = addressIn(have, p.spec.Network)
	case slices.Contains(have, p.monitor): // clients expect the monitor at this address
		p.address = p.monitor
	default:
		p.address = have[0]
	}
	if p.clusterAddr = p.address; err == nil && p.spec.Cluster != "" {
		p.clusterAddr, err = addressIn(have, p.spec.Cluster)
	}
	return err
}

// poolsOf returns the configured pools, and those of other components of the site that use Ceph.
func poolsOf(c *spec.Config) []string {
	list := slices.Clone(c.Ceph.Defaults().Pools)
	add := func(pool string) {
		if !slices.Contains(list, pool) {
			list = append(list, pool)
		}
	}
	if c.Kubernetes != nil {
		add(poolKubernetes)
	}
	if c.OpenStack != nil {
		add(poolCinder)
		add(poolGlance)
	}
	return list
}

// addressIn returns the first address in a network.
func addressIn(have []netip.Addr, network string) (netip.Addr, error) {
	prefix, err := netip.ParsePrefix(network)
	if err != nil {
		return netip.Addr{}, err
	}
	for _, a := range have {
		if prefix.Contains(a) {
			return a, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("this host has no address in %s", network)
}

// reconciler implements the steps for one plan.
type reconciler struct {
	*Host
	plan
	sanSteps []component.Step // keep the site's virtual IPs in the gateway's certificate
}

func (b *reconciler) path(name string) string { return filepath.Join("/", b.Root, name) }

// keysFile stores the keys that the site issued to this host.
const keysFile = "keys.json"

// await returns a step that waits for a state of the cluster.
func (b *reconciler) await(name string, check func(*cluster) error) component.Step {
	return component.Step{Name: name, Limit: 2 * time.Minute, Check: func(ctx context.Context) error {
		c, err := b.clusterStatus(ctx)
		if err != nil {
			return err
		}
		return check(c)
	}}
}

// manualStep returns a step that only an operator can fix.
func (b *reconciler) manualStep(name string, check func(context.Context) error) component.Step {
	return component.Step{Name: name, Check: check, Apply: check, Permanent: true}
}

// start returns the step that starts a unit.
func (b *reconciler) start(u component.Unit, name string, limit time.Duration) component.Step {
	step := component.Start(b.Machine, b.Root, u, "active", "reloading")
	apply := step.Apply
	step.Name, step.Limit = name, limit
	step.Apply = func(ctx context.Context) error {
		b.invalidate()
		return apply(ctx)
	}
	return step
}

func (b *reconciler) runs(ctx context.Context, u component.Unit) error {
	return component.Runs(ctx, b.Machine, b.Root, u, "active", "reloading")
}

// planned returns the files of the plan, with the keys that the site issued.
func (b *reconciler) planned() ([]component.File, error) {
	keys, err := b.keys()
	if err != nil {
		return nil, err
	}
	return b.files(keys), nil
}

func (b *reconciler) checkOSDs(c *cluster) error {
	list, err := b.disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.action == serve {
			if err := c.checkOSD(d.record); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *reconciler) hasPools(ctx context.Context) error {
	c, err := b.clusterStatus(ctx)
	if err != nil {
		return err
	}
	return c.checkPools(b.pools(), b.spec.Copies)
}

// ensurePools creates missing pools and sets the size of every replicated pool.
func (b *reconciler) ensurePools(ctx context.Context) error {
	b.invalidate()
	c, err := b.clusterStatus(ctx)
	if err != nil {
		return err
	}
	keys, err := b.keys()
	if err != nil {
		return err
	}
	// Import the users first: the monitor may have been created before they existed.
	if _, err := b.ceph(ctx, []byte(b.clients(keys)), "auth", "import", "--in-file", "-"); err != nil {
		return err
	}
	for _, w := range b.pools() {
		i := slices.IndexFunc(c.Pools, func(p pool) bool { return p.Name == w.name })
		if i < 0 {
			if err := b.createPool(ctx, w); err != nil {
				return err
			}
		}
		if i >= 0 && c.Pools[i].Applications[w.application] != nil {
			continue
		}
		if _, err := b.ceph(ctx, nil, "osd", "pool", "application", "enable", w.name, w.application); err != nil {
			return err
		}
	}
	for _, p := range c.replicatedPools() {
		// Set size first, because min_size cannot exceed it. Ceph lowers min_size by itself.
		for _, s := range []struct {
			name       string
			have, want int
		}{{"size", p.Size, b.spec.Copies}, {"min_size", p.MinSize, c.desiredMinSize(p, b.spec.Copies)}} {
			if s.have == s.want {
				continue
			}
			args := []string{"osd", "pool", "set", p.Name, s.name, strconv.Itoa(s.want)}
			if s.want == 1 {
				args = append(args, "--yes-i-really-mean-it") // the configuration asks for one copy
			}
			if _, err := b.ceph(ctx, nil, args...); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *reconciler) isHealthy(ctx context.Context) error {
	c, err := b.clusterStatus(ctx)
	if err == nil {
		err = c.healthy()
	}
	b.recordHealth(err == nil)
	return err
}

// available reports whether all data can be read and written, even if the cluster is not healthy.
func (b *reconciler) available(ctx context.Context) bool {
	if b.control {
		c, err := b.clusterStatus(ctx)
		return err == nil && c.available()
	}
	b.mu.Lock()
	last := b.data
	b.mu.Unlock()
	if b.Now().Sub(last.at) < ttlMax {
		return last.available
	}
	var groups groupSummary // the only state that a host without a monitor may query
	err := b.query(ctx, &groups, b.asBootstrap("pg", "stat")...)
	last = dataAccess{at: b.Now(), available: err == nil && groups.active()}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = last
	return last.available
}

// createPool creates a pool.
func (b *reconciler) createPool(ctx context.Context, w poolSpec) error {
	args := []string{"osd", "pool", "create", w.name}
	if w.groups > 0 {
		args = append(args, strconv.Itoa(w.groups), "--pg-num-min", strconv.Itoa(w.groups))
	}
	if strings.HasPrefix(w.name, ".") {
		args = append(args, "--yes-i-really-mean-it") // without it Ceph creates nothing and reports success
	}
	_, err := b.ceph(ctx, nil, args...)
	return err
}

// units lists the installed units in the order in which they are stopped.
func (h *Host) units() (list []string) {
	for _, pattern := range []string{"ceph-radosgw@*", "ceph-mds@*", "ceph-osd@*", "ceph-osd-make@*", "ceph-mgr@*",
		"ceph-mon@*", "ceph-mon-make"} {
		found, err := filepath.Glob(filepath.Join("/", h.Root, unitDir, pattern+".service"))
		if err != nil {
			panic(err) // the patterns are well-formed
		}
		for _, path := range found {
			list = append(list, filepath.Base(path))
		}
	}
	return list
}

// isUninstalled returns nil if Ceph is not installed on the running machine.
func (h *Host) isUninstalled(context.Context) error {
	if list := h.units(); len(list) > 0 {
		return fmt.Errorf("not removed yet: %s", strings.Join(list, ", "))
	}
	if _, err := os.Stat(filepath.Join("/", h.Root, runDir)); err == nil {
		return fmt.Errorf("not removed yet: /%s", runDir)
	}
	return nil
}

func (h *Host) removeUnit(ctx context.Context, unit string) error {
	if err := h.Machine.StopUnit(ctx, unit); err != nil {
		return err
	}
	return os.Remove(filepath.Join("/", h.Root, unitDir, unit))
}

// uninstall stops Ceph and removes its configuration. It keeps disks, keys and state, in case the host runs Ceph
// again.
func (h *Host) uninstall(ctx context.Context) error {
	h.invalidate()
	for _, unit := range h.units() {
		if err := h.removeUnit(ctx, unit); err != nil {
			return err
		}
	}
	keyrings, err := filepath.Glob(filepath.Join("/", h.Root, confDir, "ceph.*"))
	if err != nil {
		return err
	}
	for _, path := range append(keyrings, filepath.Join("/", h.Root, runDir)) {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}
