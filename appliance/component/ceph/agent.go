package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/coordinator"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/monitor"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/component/ceph/restart"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/durable"
)

// Config configures an [Agent].
type Config struct {
	// EncryptsAll reports whether all new OSDs are encrypted. It may be nil.
	EncryptsAll func() bool

	Log     *slog.Logger // may be nil
	Root    string       // root directory; / outside of tests
	Machine units.Machine
	Keys    component.Files // the directory var/lib/roost/ceph
	Join    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	// OpenDisk opens a disk. With write, it requires an unused disk and erases its signatures.
	OpenDisk   func(path string, write bool) (disk.Device, error)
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
	FreeSpace  func() (percent int, err error) // free space of the state partition
	// OnlyMonitor means that the running release has no other daemon of Ceph.
	OnlyMonitor bool
	// Dial connects to the daemons of this host; nil outside of tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Agent runs Ceph on this host. It has the state that outlasts a plan, and connects the parts.
type Agent struct {
	Config

	client    *client.Client
	cache     *client.Cache
	sockets   client.Sockets
	records   *osd.Store
	inspector *disk.Inspector
	watcher   *monitor.Watcher
	loop      *dataLoop

	coordinator coordinator.Coordinator
	diskKeys    keystore.DiskKeyring
	refusals    osd.Refusals
	stops       restart.Verdicts
	history     history
	repaired    atomic.Pointer[api.CephRepairResult] // result of the last repair
	sanRenewal  component.SANRenewal
	bound       struct{ storage, management component.Binding }
}

// New returns an agent.
func New(config Config) *Agent {
	a := &Agent{Config: config}
	a.client = &client.Client{
		Machine: a.Machine,
		Bootstrap: client.Identity{
			User: cephx.UserBootstrap, Keyring: filepath.Join("/", a.Root, units.ConfDir,
				"ceph."+cephx.UserBootstrap+".keyring"),
		},
	}
	manages := func() bool { return a.Placement().Managers.Has(a.ID) }
	a.cache = &client.Cache{Client: a.client, IsAdmin: manages, Now: a.Now}
	a.sockets = client.Sockets{Root: a.Root, Dial: a.dial}
	a.records = &osd.Store{Files: a.Keys}
	a.inspector = &disk.Inspector{Open: a.OpenDisk, Signatures: a.Signatures}
	a.watcher = &monitor.Watcher{Root: a.Root, Node: a.Node, Sockets: a.sockets, Records: a.records, Now: a.Now}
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
		(p.Monitors.Has(a.ID) || p.Managers.Has(a.ID) || len(c.Ceph.On(a.Node)) > 0 || a.watcher.Last().Exists)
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
	if a.OnlyMonitor && len(p.Spec.On(a.Node)) > 0 {
		return []component.Step{component.Impossible("image", errors.New("the running release has no OSD; remove this "+
			"host's disks from ceph.disks, or update it to the servers' recipe with --change-recipe"))}
	}
	r := a.reconciler(p)
	r.gateway.sanSteps = a.sanRenewal.Steps(c, certGateway, a.Keys, a.Now, a.Join)
	steps := []component.Step{
		component.PerGeneration(component.Step{Name: "keys", Check: r.hasKeys, Apply: r.issued.Fetch}, a.Keys,
			p.LastGeneration()),
		component.Settings(a.Root, r.planned),
		{Name: "remove unused services", Check: r.services.hasNoUnusedServices, Apply: r.services.removeUnusedServices},
	}
	version := a.version()
	if version.holds(p.Placement) {
		return append(steps, component.Step{Name: "programs", Check: r.programsStart})
	}
	if a.Series != "" && version.inherited(p.Placement) == "" { // with the record, the site would resume an upgrade
		steps = append(steps, version.recordSeries())
	}
	switch {
	case p.Placement.Rebuild != nil:
		return append(steps, r.rebuilder.Steps()...)
	case version.upgrades(p.Placement):
		return append(steps, r.upgradeSteps()...)
	}
	steps = slices.Concat(steps, r.monitor.KeySteps(), r.monitor.Steps(), r.users.rotationSteps())
	if p.Manages {
		steps = append(steps, r.users.sharedKeysStep())
	}
	steps = append(steps, r.monitor.MoveSteps()...)
	if p.Manages {
		steps = slices.Concat(steps, a.coordinator.OptionSteps(r.term), r.services.aroundOSDs(r.osdSteps(r.tolerate)),
			r.poolSteps(), r.users.accountStep("operators", r.users.syncAccounts))
		if lanes := r.serviceLanes(); len(lanes) > 0 {
			steps = append(steps, component.Step{Name: "services", Parallel: lanes})
		}
		if p.Spec.Objects {
			steps = append(steps, r.users.accountStep("S3 keys", r.gateway.syncGatewayKeys)...)
		}
		steps = append(steps, r.services.metricsStep())
		steps = append(steps, a.bound.management.Steps(c, p.Own.String())...)
	} else {
		steps = append(steps, r.osdSteps(r.tolerate)...)
	}
	steps = append(steps, a.bound.storage.Steps(c, p.Storage.String(), p.Address.String(), p.ClusterAddr.String())...)
	stable := component.Stable(a.Machine, a.runner().Installed)
	return slices.Concat(steps, r.lastSteps(), r.monitor.Gates(), []component.Step{stable})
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
func (a *Agent) plan(c *spec.Config) (p plan.Plan, err error) {
	p = plan.Plan{Spec: c.Ceph.Defaults(), HostID: a.ID, Node: a.Node, Series: a.Series}
	p.Spec.Pools = pool.ImagePools(c, a.Placement().Cloud)
	if err := p.Place(a.Placement(), a.ID); err != nil {
		return p, err
	}
	p.HasMonitor = p.KeepsMonitor || a.watcher.HasDatabase()
	p.Locate(c, a.ID)
	have := component.Addresses(c, a.Machine)
	if err := p.Bind(have); err != nil {
		return p, err
	}
	p.Memory, err = a.Machine.Memory()
	return p, err
}

// isUninstalled returns nil if Ceph is not installed on the running machine.
func (a *Agent) isUninstalled(context.Context) error {
	if list := a.runner().Installed(); len(list) > 0 {
		return fmt.Errorf("not removed yet: %s", strings.Join(list, ", "))
	}
	if _, err := os.Stat(filepath.Join("/", a.Root, units.RunDir)); err == nil {
		return fmt.Errorf("not removed yet: /%s", units.RunDir)
	}
	return nil
}

// uninstall stops Ceph and removes its configuration. It keeps disks, keys and state, in case the host runs Ceph
// again.
func (a *Agent) uninstall(ctx context.Context) error {
	a.cache.Invalidate()
	for _, unit := range a.runner().Installed() {
		if err := a.runner().RemoveUnit(ctx, unit); err != nil {
			return err
		}
	}
	keyrings, err := filepath.Glob(filepath.Join("/", a.Root, units.ConfDir, "ceph.*"))
	if err != nil {
		return err
	}
	for _, path := range append(keyrings, filepath.Join("/", a.Root, units.RunDir)) {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

func (a *Agent) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if a.Dial != nil {
		return a.Dial(ctx, network, address)
	}
	return (&net.Dialer{}).DialContext(ctx, network, address)
}

// OSDs returns the UUIDs of the OSDs that this host has created or adopted, and of the cluster's former OSDs on the
// disks of its configuration. c may be nil.
func (a *Agent) OSDs(c *spec.Ceph) (uuids []string, err error) {
	records, err := a.records.All()
	for uuid, o := range records {
		if o.Created {
			uuids = append(uuids, uuid)
		}
	}
	var keys map[string]string
	_, _ = durable.ReadJSON(a.Keys.Read, keystore.KeysFile, &keys) // without them, no disk belongs to the cluster
	for _, d := range cmp.Or(c, &spec.Ceph{}).On(a.Node) {
		if l := disk.LabelOf(d.Path); l.UUID != "" && keys != nil && l.Meta["ceph_fsid"] == keys[cephx.SecretFSID] {
			uuids = append(uuids, l.UUID)
		}
	}
	slices.Sort(uuids)
	return slices.Compact(uuids), err
}
