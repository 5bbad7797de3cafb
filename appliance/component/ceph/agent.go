package ceph

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/images"
)

// Machine is the host interface that Ceph needs; linux.Machine implements it.
type Machine interface {
	component.Machine
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
	RunUnit(ctx context.Context, unit string) error
	Restarts(ctx context.Context, unit string) (int, error)
	AwaitsRestart(ctx context.Context, unit string) (bool, error)
	ResetRestarts(ctx context.Context, unit string) error
	Memory() (int64, error) // total, in bytes
}

// Config configures an [Agent].
type Config struct {
	// EncryptsAll reports whether all new OSDs are encrypted. It may be nil.
	EncryptsAll func() bool

	Log     *slog.Logger // may be nil
	Root    string       // root directory; / outside of tests
	Machine Machine
	Keys    component.Files // the directory var/lib/roost/ceph
	Join    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	// OpenDisk opens a disk. With write, it requires an unused disk and erases its signatures.
	OpenDisk   func(path string, write bool) (Device, error)
	Signatures func(path string) ([]string, error) // known formats on a disk
	ID, Node   string                              // ID and name of this host
	Placement  func() *api.Placement               // the current placement; never nil
	EpochOf    func(*api.Placement) int64          // the site's epoch in which the current placement arrived
	Complete   func(api.Isolation)                 // reports that the work of a stage is done
	DiskName   func(path string) string            // name of a disk in alarms; nil: its base name
	Now        func() time.Time
	Controller bool                            // this host is a controller
	InImage    bool                            // the running release has Ceph
	Series     images.Version                  // its major version; empty if that is unknown
	OnTrial    func() bool                     // the running release is not committed; may be nil
	FreeSpace  func() (percent int, err error) // of the state partition
	// Dial connects to the daemons of this host; nil outside of tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Agent runs Ceph on this host. It has the state that outlasts a plan, and connects the parts.
type Agent struct {
	Config

	client    *cephClient
	cache     *statusCache
	sockets   sockets
	records   *recordStore
	inspector *inspector
	watcher   *watcher
	loop      *dataLoop

	coordinator coordinator
	diskKeys    diskKeyring
	refusals    refusals
	stops       stopCache
	history     history
	repaired    atomic.Pointer[api.CephRepairResult] // result of the last repair
	sanRenewal  component.SANRenewal
	bound       struct{ storage, management component.Binding }
}

// New returns an agent.
func New(config Config) *Agent {
	a := &Agent{Config: config}
	a.client = &cephClient{
		Machine: a.Machine,
		Bootstrap: identity{
			User: userBootstrap, Keyring: filepath.Join("/", a.Root, confDir, "ceph."+userBootstrap+".keyring"),
		},
	}
	manages := func() bool { return a.Placement().Managers.Has(a.ID) }
	a.cache = &statusCache{Client: a.client, IsAdmin: manages, Now: a.Now}
	a.sockets = sockets{Root: a.Root, Dial: a.dial}
	a.records = &recordStore{Files: a.Keys}
	a.inspector = &inspector{Open: a.OpenDisk, Signatures: a.Signatures}
	a.watcher = &watcher{Root: a.Root, node: a.Node, sockets: a.sockets, records: a.records, Now: a.Now}
	a.loop = &dataLoop{coordinator: &a.coordinator, cache: a.cache, installed: a.installed, Now: a.Now, Log: a.Log}
	return a
}

// Run runs the loops until ctx is canceled.
func (a *Agent) Run(ctx context.Context) error {
	local := &upkeep{config: a.loop.currentConfig, installed: a.installed, Log: a.Log}
	var loops sync.WaitGroup
	loops.Go(func() { local.run(ctx) })
	loops.Go(func() { a.loop.run(ctx) })
	loops.Wait()
	return nil
}

// WatchMonitor keeps the observations of [Agent.Report] current until ctx is canceled.
func (a *Agent) WatchMonitor(ctx context.Context) error { return a.watcher.Run(ctx) }

// Observe updates the observations of [Agent.Report].
func (a *Agent) Observe(ctx context.Context) { a.watcher.Observe(ctx) }

// Name returns the name of the component.
func (a *Agent) Name() string { return name }

// Wanted reports whether this host runs Ceph daemons: hosts with a role, a configured disk or a monitor's database do.
func (a *Agent) Wanted(c *spec.Config) bool {
	p := a.Placement()
	return c.Ceph != nil &&
		(p.Monitors.Has(a.ID) || p.Managers.Has(a.ID) || len(c.Ceph.On(a.Node)) > 0 || a.watcher.lastMonitor().exists)
}

// Steps returns the steps that install Ceph on this host, or remove it.
func (a *Agent) Steps(c *spec.Config) []component.Step {
	a.loop.configure(c, a.Placement())
	if !a.Wanted(c) {
		return []component.Step{{Name: "uninstall", Check: a.isUninstalled, Apply: a.uninstall, Limit: 5 * time.Minute}}
	}
	p, err := a.plan(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	r := a.reconciler(p)
	r.gateway.sanSteps = a.sanRenewal.Steps(c, certGateway, a.Keys, a.Now, a.Join)
	steps := []component.Step{
		component.PerGeneration(component.Step{Name: "keys", Check: r.hasKeys, Apply: r.issued.fetchKeys}, a.Keys,
			p.lastGeneration()),
		component.Settings(a.Root, r.planned),
		{Name: "remove unused services", Check: r.services.hasNoUnusedServices, Apply: r.services.removeUnusedServices},
	}
	version := a.version()
	if version.holds(p.placement) {
		return append(steps, component.Step{Name: "programs", Check: r.programsStart})
	}
	if a.Series != "" && version.inherited(p.placement) == "" { // with the record, the site would resume an upgrade
		steps = append(steps, version.recordSeries())
	}
	switch {
	case p.placement.Rebuild != nil:
		return append(steps, r.rebuilder.rebuildSteps()...)
	case version.upgrades(p.placement):
		return append(steps, r.upgradeSteps()...)
	}
	steps = slices.Concat(steps, r.daemon.monitorKeySteps(), r.daemon.monitorSteps(), r.users.rotationSteps())
	if p.manages {
		steps = append(steps, r.users.sharedKeysStep())
	}
	steps = append(steps, r.daemon.moveSteps()...)
	if p.manages {
		steps = slices.Concat(steps, a.coordinator.OptionSteps(r.term), r.services.aroundOSDs(r.osdSteps(r.tolerate)),
			r.poolSteps(), r.users.accountStep("operators", r.users.syncAccounts))
		if lanes := r.serviceLanes(); len(lanes) > 0 {
			steps = append(steps, component.Step{Name: "services", Parallel: lanes})
		}
		if p.spec.Objects {
			steps = append(steps, r.users.accountStep("S3 keys", r.gateway.syncGatewayKeys)...)
		}
		steps = append(steps, r.services.metricsStep())
		steps = append(steps, a.bound.management.Steps(c, p.own.String())...)
	} else {
		steps = append(steps, r.osdSteps(r.tolerate)...)
	}
	steps = append(steps, a.bound.storage.Steps(c, p.storage.String(), p.address.String(), p.clusterAddr.String())...)
	stable := component.Stable(a.Machine, a.runner().units)
	return slices.Concat(steps, r.lastSteps(), r.daemon.monitorGates(), []component.Step{stable})
}

// Report adds the last observed state of this host's monitor and of the data.
func (a *Agent) Report(c *spec.Config, status *api.ServiceStatus) {
	if a.InImage && c != nil && c.Ceph != nil {
		a.watcher.Report(a.Controller || c.Ceph.Monitor, a.Placement().Rebuild, status)
	}
	a.reportData(status)
	a.reportUpgrade(status)
	if c != nil && a.Wanted(c) {
		a.bound.storage.Report(c, spec.RoleStorage, status)
	}
	if c != nil && c.Ceph != nil && a.Placement().Managers.Has(a.ID) {
		a.bound.management.Report(c, spec.RoleManagement, status)
	}
}

// plan derives the plan of this host from its configuration.
func (a *Agent) plan(c *spec.Config) (p plan, err error) {
	p = plan{spec: c.Ceph.Defaults(), hostID: a.ID, node: a.Node, series: a.Series}
	p.spec.Pools = poolsOf(c, a.Placement().Cloud)
	if err := p.place(a.Placement(), a.ID); err != nil {
		return p, err
	}
	p.hasMonitor = p.keepsMonitor || a.watcher.hasDatabase()
	p.locate(c, a.ID)
	have := component.Addresses(c, a.Machine)
	if err := p.bind(have); err != nil {
		return p, err
	}
	p.memory, err = a.Machine.Memory()
	return p, err
}

// place sets the roles of a host.
func (p *plan) place(placement *api.Placement, host string) (err error) {
	p.placement, p.monHost, p.roles = placement, placement.MonHost(), rolesOf(placement, host)
	p.coordinates = placement.Coordinates(placement.Managers, host)
	if in := cmp.Or(placement.Managers.On(host), placement.Monitors.On(host)); in != nil {
		if p.own, err = netip.ParseAddr(in.Address); err != nil {
			return fmt.Errorf("cannot run Ceph at %q: the URL of the controller must have an IP address", in.Address)
		}
	}
	return nil
}

// bind chooses the addresses of the daemons among those of the host.
func (p *plan) bind(have []netip.Addr) (err error) {
	switch {
	case len(have) == 0:
		return component.ErrNoAddress
	case p.spec.Network != "":
		p.address, err = addressIn(have, p.spec.Network)
	case p.storage.IsValid():
		p.address = p.storage
	case slices.Contains(have, p.own):
		p.address = p.own
	default:
		p.address = have[0]
	}
	if !p.own.IsValid() {
		p.own = p.address
	}
	if p.clusterAddr = p.address; err == nil && p.spec.Cluster != "" {
		p.clusterAddr, err = addressIn(have, p.spec.Cluster)
	}
	return err
}

// monitorAddress returns the address of this host's monitor.
func (p plan) monitorAddress() netip.Addr { return cmp.Or(p.monitor, p.storage, p.own) }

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

func (r runner) path(name string) string { return filepath.Join("/", r.Root, name) }

// await returns a step that waits for a state of the cluster.
func (r *reconciler) await(name string, check func(*cluster) error) component.Step {
	return component.Step{Name: name, Limit: 2 * time.Minute, Check: func(ctx context.Context) error {
		c, err := r.cache.clusterStatus(ctx)
		if err != nil {
			return err
		}
		return check(c)
	}}
}

// manualStep returns a step that only an operator can fix.
func manualStep(name string, check func(context.Context) error) component.Step {
	return component.Step{Name: name, Check: check, Apply: check, Permanent: true}
}

// start returns the step that starts a unit.
func (r runner) start(u component.Unit, name string, limit time.Duration) component.Step {
	step := component.Start(r.Machine, r.Root, u, "active", "reloading")
	apply := step.Apply
	step.Name, step.Limit = name, limit
	step.Apply = func(ctx context.Context) error {
		r.BeforeStart()
		if r.runs(ctx, u) == nil {
			return nil // an interrupted run had started it
		}
		return apply(ctx)
	}
	return step
}

func (r runner) runs(ctx context.Context, u component.Unit) error {
	return component.Runs(ctx, r.Machine, r.Root, u, "active", "reloading")
}

// planned returns the files of the plan, with the keys that the site issued.
func (r *reconciler) planned() ([]component.File, error) {
	keys, err := r.issued.keys()
	if err != nil {
		return nil, err
	}
	return plannedFiles(r.plan, keys), nil
}

func (ds *osdDaemons) checkOSDs(ctx context.Context, c *cluster) error {
	list, err := ds.inventory.disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.action == serve && !d.Leave {
			if err := cmp.Or(ds.checkService(ctx, d.record), checkOSD(c, d.record)); err != nil {
				return err
			}
		}
	}
	return nil
}

// units lists the installed units in the order in which they are stopped.
func (r runner) units() (list []string) {
	for _, pattern := range []string{"ceph-radosgw@*", "ceph-mds@*", "ceph-osd@*", "ceph-osd-make@*", "ceph-mgr@*",
		"ceph-mon@*"} {
		found, err := filepath.Glob(filepath.Join("/", r.Root, unitDir, pattern+".service"))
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
func (a *Agent) isUninstalled(context.Context) error {
	if list := a.runner().units(); len(list) > 0 {
		return fmt.Errorf("not removed yet: %s", strings.Join(list, ", "))
	}
	if _, err := os.Stat(filepath.Join("/", a.Root, runDir)); err == nil {
		return fmt.Errorf("not removed yet: /%s", runDir)
	}
	return nil
}

func (r runner) removeUnit(ctx context.Context, unit string) error {
	if err := r.Machine.StopUnit(ctx, unit); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join("/", r.Root, unitDir, unit))
}

// uninstall stops Ceph and removes its configuration. It keeps disks, keys and state, in case the host runs Ceph
// again.
func (a *Agent) uninstall(ctx context.Context) error {
	a.cache.invalidate()
	for _, unit := range a.runner().units() {
		if err := a.runner().removeUnit(ctx, unit); err != nil {
			return err
		}
	}
	keyrings, err := filepath.Glob(filepath.Join("/", a.Root, confDir, "ceph.*"))
	if err != nil {
		return err
	}
	for _, path := range append(keyrings, filepath.Join("/", a.Root, runDir)) {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}
