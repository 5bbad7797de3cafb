package daemon

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/backup/statedir"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/linux/inventory"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/supplicant"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/local"
	"roost/appliance/manager/fault/probe"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service"
	"roost/appliance/manager/service/group"
	"roost/appliance/manager/software"
	"roost/appliance/setup/live"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
	"roost/updater"
	"roost/updater/slot"
)

// daemon is roostd on this machine.
type daemon struct {
	root         string // / on a real host
	machine      linux.Machine
	boot         *linux.Boot
	bootID       string
	state        *durable.Dir
	identity     *durable.Dir
	log          *slog.Logger
	watchdog     *linux.Watchdog
	vitals       *vitals
	locks        *host.Locks
	shutdowns    *host.SiteShutdowns
	epochs       *host.Epochs
	faults       *fault.Agent
	services     *service.Agent
	groups       *group.Agent
	directories  statedir.Host
	isController bool        // the control plane runs on this host, in its own unit
	isWitness    atomic.Bool // that unit runs only the store
	replaced     atomic.Bool // another machine has replaced this controller; set until the next boot

	inUse atomic.Pointer[spec.Config]        // the last configuration that was applied
	osds  func(*spec.Ceph) ([]string, error) // UUIDs of this host's OSDs; may be nil

	mu         sync.Mutex // guards the fields below
	hardware   *api.Inventory
	read       time.Time
	nics       []string // network devices at that time
	links      []api.Link
	shownError string // the last control plane error shown on the console
}

// openDaemon reads the boot record and opens the state directories.
func openDaemon(root string, log *slog.Logger) (d *daemon, err error) {
	machine := linux.Machine{Root: root, Bus: &linux.Bus{}}
	d = &daemon{root: root, machine: machine, log: log, watchdog: linux.NewWatchdog(time.Now, log)}
	d.boot, err = d.machine.Boot()
	if err != nil {
		return nil, err
	}
	d.vitals = &vitals{machine: d.machine, boot: d.boot}
	d.bootID, err = d.machine.BootID()
	if err != nil {
		return nil, err
	}
	d.state, err = durable.Open(filepath.Join(root, linux.StateDir), 0o600)
	if err != nil {
		return nil, err
	}
	d.identity, err = durable.Open(filepath.Join(root, linux.IdentityDir), 0o600)
	return d, err
}

// Run runs the daemon until ctx ends, in the role that the machine's boot record and identity determine.
func Run(ctx context.Context, log *slog.Logger) error {
	d, err := openDaemon("/", log)
	if err != nil {
		return err
	}
	id, err := trust.LoadIdentity(d.identity)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return d.machine.Watchdog(ctx, d.watchdog.Alive) })
	group.Go(func() error { return d.runRole(ctx, id) })
	return group.Wait()
}

// reachController checks that the site's API responds to this host.
func (d *daemon) reachController(ctx context.Context) error {
	id, err := trust.LoadIdentity(d.identity)
	if err != nil {
		return err
	}
	if id == nil {
		return errors.New("this machine is not part of a site")
	}
	d.isController = id.Authority != nil
	site, err := host.Connect(id, nil)
	if err != nil {
		return err
	}
	defer site.Close()
	return d.checkAPI(ctx, site)
}

// checkAPI checks that the site's API responds, unless it has just answered a report. On a controller, a failure is
// replaced by the local control plane's more specific error.
func (d *daemon) checkAPI(ctx context.Context, site *client.Client) error {
	if !d.isController && site.Reported(10*time.Second) {
		return nil
	}
	_, err := site.Site(ctx)
	if err != nil && d.isController {
		if cause := control.Check(ctx, d.machine, d.root); cause != nil {
			err = cause
		}
	}
	if err == nil && d.isController && linux.Exists(filepath.Join(d.root, trialLimit)) {
		return d.checkControlUptime(ctx)
	}
	return err
}

// runRole runs discovery on an unknown machine, and the agents on an installed host.
func (d *daemon) runRole(ctx context.Context, id *trust.Identity) error {
	switch {
	case d.boot.Reset:
		d.ready("erasing the disks")
		return d.reset(ctx)
	case id == nil && d.boot.Sealed != "":
		d.ready("waiting for the recovery key")
		return d.awaitKey(ctx)
	case id == nil && d.boot.Origin != "disk":
		d.ready("waiting to enroll in a site")
		return d.discover(ctx)
	case id == nil:
		d.machine.Console("roost: this disk holds no identity; boot the machine from the network and approve it to reinstall it")
		return errors.New("cannot run: started from the disk, but it holds no identity")
	}
	if err := live.ForgetKey(d.root, d.boot); err != nil {
		d.log.Warn("cannot delete the machine key of the installation", "error", err)
	}
	return d.serve(ctx, id)
}

// showControlError prints the control plane's error on the console, since the API is not available to report it.
func (d *daemon) showControlError() {
	text := control.LastError(d.root)
	d.mu.Lock()
	defer d.mu.Unlock()
	if text != "" && text != d.shownError {
		d.shownError = text
		d.machine.Console("roost: the control plane does not run: " + d.shownError)
	}
}

func (d *daemon) ready(status string) {
	if err := d.machine.Notify(true, status); err != nil {
		d.log.Warn("cannot notify systemd", "error", err)
	}
}

func (d *daemon) discover(ctx context.Context) error {
	pins, err := linux.SitePins(d.root)
	if err != nil {
		return err
	}
	installer := NewInstaller(d.root, d.boot, d.inventory, d.log)
	agent := &enroll.Agent{
		Boot: d.boot, BootID: d.bootID, Pins: pins, Inventory: d.inventoryWithLinks, Vitals: d.vitals.read,
		Install: installer.Install, Reboot: d.machine.Reboot,
		Console: d.machine.Console, Expect: d.watchdog.Part("discovery"), Now: time.Now, Log: d.log,
	}
	if live.Booted(d.root) {
		return live.Run(ctx, live.Config{Machine: d.machine, Agent: *agent, Installer: *installer, Configure: d.apply})
	}
	return agent.Run(ctx)
}

// inventory reads the hardware once a minute, and when a NIC appears or is renamed. Both can happen after the daemon
// has started, and the host may have no network until that NIC has a supplicant.
func (d *daemon) inventory() (*api.Inventory, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	nics := inventory.NetworkDevices(d.root)
	if d.boot.Origin == "iso" { // a late disk may have an installation
		disks, _ := filepath.Glob(filepath.Join(d.root, "dev/disk/by-path/*"))
		nics = append(nics, disks...)
	}
	if now := time.Now(); d.hardware == nil || now.Sub(d.read) > time.Minute || !slices.Equal(nics, d.nics) {
		d.hardware = inventory.Read(d.root)
		d.read = now
		d.nics = nics
		d.boot.Describe(d.hardware)
	}
	return d.hardware, nil
}

// inventoryWithLinks adds the current state of the links to the hardware.
func (d *daemon) inventoryWithLinks() (*api.Inventory, error) {
	hardware, err := d.inventory()
	if err != nil || d.root != "/" {
		return hardware, err
	}
	out := *hardware
	out.NICs = slices.Clone(out.NICs)
	inventory.AddNeighbors(out.NICs)
	d.mu.Lock()
	defer d.mu.Unlock()
	if links, err := inventory.Links(out.NICs); err == nil { // it fails if they change meanwhile
		for i, l := range links {
			links[i].Auth = supplicant.State(d.root, l.Name)
		}
		d.links = links
	}
	out.Links = d.links
	return &out, nil
}

// serve runs an installed host. The update engine starts first, because it must identify the current boot before
// anything depends on the version.
func (d *daemon) serve(ctx context.Context, id *trust.Identity) error {
	d.isController = id.Authority != nil
	site, err := host.Connect(id, d.identity)
	if err != nil {
		return err
	}
	defer site.Close()
	keys, err := linux.ReleaseKeys(d.root)
	if err != nil {
		return err
	}
	slots, esp, closer, err := d.openDisk()
	if err != nil {
		return err
	}
	defer closer.Close()
	gates := &software.Gates{System: d.machine, Controller: func(ctx context.Context) error {
		err := d.checkAPI(ctx, site)
		if err != nil && d.isController {
			d.showControlError()
		}
		return err
	}}
	fetcher := &software.Fetcher{Registry: site.URL(), Transport: site.Transport(), Keys: keys}
	stage := updater.NewStage(fetcher, filepath.Join(d.root, stageDir), d.log)
	engine, machine, err := openEngine(d, slots, esp, stage, gates)
	if err != nil {
		return err
	}
	if err := d.openLoaders(engine); err != nil { // an update must remain possible
		d.log.Error("cannot maintain the boot loader", "error", err)
	}
	stage.Engine = engine
	engine.Signers, err = linux.ImageSigners(d.root)
	if err != nil {
		return err
	}
	if err := engine.Start(ctx); err != nil {
		return err
	}
	updates := &software.Agent{Engine: engine, Files: d.state, RootHash: d.boot.RootHash, Slot: RunningSlot(slots,
		d.boot.RootHash),
		Records: slot.Records{Dir: d.state}.List, Begin: machine.Begin, Stage: stage, Log: d.log}
	engine.KeepUntil = updates.KeepUntil
	if engine.Snapshots != nil {
		updates.Kept = engine.Snapshots.Record
	}
	fetcher.Rate = updates.Rate
	updates.Keys = d.signingKeys(id.Assignment, engine, fetcher)
	if err := updates.Load(); err != nil {
		return err
	}
	return d.runHost(ctx, id, &parts{site: site, engine: engine, host: machine, gates: gates, updates: updates})
}

// parts are the dependencies that runHost connects.
type parts struct {
	site    *client.Client
	engine  *updater.Updater
	host    *software.Host
	gates   *software.Gates
	updates *software.Agent
}

// runHost runs the agents of a host.
func (d *daemon) runHost(ctx context.Context, id *trust.Identity, p *parts) error {
	d.replaced.Store(control.Replaced(d.root))
	d.epochs = &host.Epochs{Dir: d.identity}
	d.locks = &host.Locks{Files: d.state, Log: d.log}
	if err := d.locks.Load(); err != nil {
		return err
	}
	d.faults = fault.NewAgent(p.site, d.log)
	d.services = &service.Agent{Files: d.state}
	unplaced := d.services.Load(id.Assignment)
	components, loops, err := d.components(id, p.site)
	if err != nil {
		return err
	}
	if unplaced != nil {
		d.log.Error("components wait for the site to send the placement again", "error", unplaced)
		components.AwaitPlacement(unplaced)
	}
	d.directories, err = stateDirectories(d.root)
	if err != nil {
		return err
	}
	d.groups, err = d.serviceGroups(id, p.site, components)
	if err != nil {
		return err
	}
	d.locks.Workloads = hostWorkloads{components, d.groups}
	d.services.Changed = components.Place
	components.Placement = d.services.Placement
	p.gates.Component = d.componentGate(components, id.Assignment.Host, p.engine)
	p.gates.Serves = components.Serves
	p.gates.Stopping = p.host.Stopping
	if err := d.restrictReleases(p, components); err != nil {
		return err
	}
	restarts, err := d.restarts(components, id.Assignment, p)
	if err != nil {
		return err
	}
	addons, err := d.addons(id.Assignment, p, restarts)
	if err != nil {
		return err
	}
	configuration := d.configuration(id, p.site, components)
	guardClient, err := d.poller(id, p.site)
	if err != nil {
		return err
	}
	defer guardClient.Site.Close()
	fencing, err := d.fencing(id, guardClient, d.groups.Wake)
	if err != nil {
		return err
	}
	configuration.MayTry = fencing.MayTryNetwork
	firewallClient, err := d.poller(id, p.site)
	if err != nil {
		return err
	}
	defer firewallClient.Site.Close()
	remoteClient, err := host.Connect(id, d.identity, func(c *client.Config) {
		c.PingAfter = remote.IdleTimeout
		c.Sibling = p.site
	})
	if err != nil {
		return err
	}
	defer remoteClient.Close()
	requests := d.remoteRequests(id.Assignment, remoteClient)
	settings, logs := d.settings(id.Assignment.Host)
	devices, devicePlugin := d.devices(id.Assignment.Host)
	power, err := d.ups(id, restarts)
	if err != nil {
		return err
	}
	p.host.HeldUntil = power.HeldUntil
	probes := d.probes(id.Assignment.Host)
	gauges := &usage.Agent{Root: d.root, Hardware: d.inventory, Clusters: byFamily[usage.Cluster](components)}
	agent := &host.Agent{
		Site:     p.site,
		Hardware: d.inventoryWithLinks,
		Alive:    d.watchdog.Loop("heartbeat"),
		Epochs:   d.epochs,
		Log:      d.log,
		Identity: id,
		Config:   func() (*spec.Config, error) { return config.Committed(d.state.Read) },
		Parts: []host.Part{
			&host.Renewal{Identity: id, Dir: d.identity, Site: p.site, Log: d.log},
			host.Facts(func(ctx context.Context, r *api.Report) error { d.health(ctx, p, r); return nil }),
			d.screen(id.Assignment, p.site),
			host.Facts(func(ctx context.Context, _ *api.Report) error {
				d.checkControl(ctx, d.machine, id.Assignment)
				return nil
			}),
			host.Facts(func(_ context.Context, r *api.Report) error { d.reportComponents(components, r); return nil }),
			d.publicKey(id),
			d.services, // before the configuration, which may enable a component
			configuration,
			host.Facts(fencing.Report),
			host.Facts(settings.Report),
			host.Facts(d.groups.Report),
			host.Facts(d.directories.Report),
			host.Facts(gauges.Report),
			restarts,
			d.shutdowns,
			host.Facts(power.Report),
			d.locks,
			d.faults,
			probes,
			requests,
			p.updates,
		},
	}
	agents := []func(context.Context) error{
		configuration.Run,
		d.keepLease(configuration),
		d.firewall(firewallClient, configuration),
		fencing.Run,
		func(ctx context.Context) error { return d.reroute(ctx, id, p.site, configuration) },
		func(ctx context.Context) error { return d.verify(ctx, id, p.site, components) },
		restarts.Run,
		d.shutdowns.Run,
		power.Run,
		d.locks.Run,
		func(ctx context.Context) error { return d.stopIfReplaced(ctx, components) },
		d.faults.Run,
		d.programs(id, p.site).Run,
		probes.Run,
		gauges.Run,
		func(ctx context.Context) error { return measureGuests(ctx, components, gauges) },
		(&bmc.Agent{Site: p.site, Hardware: d.inventory}).Run,
		settings.Run,
		logs.Run,
		devices.Run,
		devicePlugin.Run,
		d.chrony(id.Assignment.Host).Run,
		d.relay,
		func(ctx context.Context) error { return d.reportSightings(ctx, id, p.site) },
		func(ctx context.Context) error { return d.witness(ctx, id.Assignment.Personality) },
		agent.Run,
		p.engine.Run,
		p.updates.Stage.Run, p.updates.Keys.Run,
		power.AfterRecovery(components.Run),
		power.AfterRecovery(d.groups.Run),
		requests.Run,
		addons.Run, d.bootLoader(id.Assignment, p, agent, restarts, addons),
		func(ctx context.Context) error { return d.liftLimit(ctx, p.engine, addons) },
	}
	agent.Parts = append(agent.Parts, host.Facts(p.updates.Keys.Report)) // after the status of the loader
	disks, err := d.protectDisks(agent, p, addons)
	if err != nil {
		return err
	}
	return d.runAgents(ctx, id, slices.Concat(loops, agents, disks))
}

// runAgents starts the loops of a host, and reports that it is ready.
func (d *daemon) runAgents(ctx context.Context, id *trust.Identity, loops []func(context.Context) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, run := range loops {
		group.Go(func() error { return run(ctx) })
	}
	status := fmt.Sprintf("%s of site %s", id.Assignment.Name, id.Assignment.Site)
	key := trust.Fingerprint(id.Node.Public()).Hex() // for a readmission, when the site cannot read this host's logs
	d.ready(status + ", key " + key)
	d.machine.Console("roost: this host's key is " + key)
	d.machine.Console("roost: " + status + " runs " + d.version())
	return group.Wait()
}

// publicKey returns the part that reports the node key of a controller.
func (d *daemon) publicKey(id *trust.Identity) host.Facts {
	return func(_ context.Context, r *api.Report) (err error) {
		if d.isController {
			r.PublicKey, err = x509.MarshalPKIXPublicKey(id.Node.Public())
		}
		return err
	}
}

// programs returns the server that accepts alarms and log entries from local programs.
func (d *daemon) programs(id *trust.Identity, site *client.Client) *local.Server {
	name, err := os.Hostname()
	if err != nil {
		name = id.Assignment.Name
	}
	return local.New(local.Config{
		Root: d.root, Host: id.Assignment.Host, Name: name, Disk: d.state, Site: site, Reconcile: d.faults.Reconcile,
		Conditions: d.faults.Conditions, Log: d.log,
	})
}

// version returns the name of the running image, for the console.
func (d *daemon) version() string {
	image, err := d.machine.Image()
	if err != nil {
		d.log.Warn("cannot determine the running release", "error", err)
		return "an unknown release"
	}
	if d.boot.Trial {
		return image.String() + " on trial"
	}
	return image.String()
}

// health reports the machine's boot, its addresses, and the results of its health gates.
func (d *daemon) health(ctx context.Context, p *parts, r *api.Report) {
	r.BootID = d.bootID
	r.Origin = d.boot.Origin
	r.SecureBoot = d.machine.SecureBoot()
	r.Addresses = d.machine.Addresses()
	r.Vitals = d.vitals.read(ctx)
	list, err := d.gatesOf(p.engine.Status())
	if err != nil {
		r.AddReason(err.Error())
		return
	}
	r.Healthy, r.Serving, r.Reason = p.gates.Healthy(ctx, list, time.Now())
	r.Findings = slices.Concat(p.gates.Failed(), probe.Findings(d.faults.Conditions()))
}

// reportComponents reports the components' states to the site and to local programs.
func (d *daemon) reportComponents(components *component.Agent, r *api.Report) {
	r.Components = components.Status()
	r.Stop = components.Stop()
	components.Report(&r.ServiceStatus)
	if err := writeStatus(d.root, r.Components); err != nil {
		d.log.Warn("cannot write the state of components", "error", err)
	}
}

// gatesOf returns the health gates of the running release. The update engine has those of a release that it installed,
// and the installer stored those of the first release.
func (d *daemon) gatesOf(state updater.State) ([]images.Gate, error) {
	gates := state.GatesOf(d.boot.RootHash)
	if gates != nil || state.Target != nil && state.Target.RootHash == d.boot.RootHash {
		return gates, nil
	}
	if _, err := durable.ReadJSON(d.state.Read, linux.GatesFile, &gates); err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", linux.GatesFile, err)
	}
	return gates, nil
}

// poller returns the connection for one topic of package poll.
func (d *daemon) poller(id *trust.Identity, sibling *client.Client) (host.Poller, error) {
	site, err := host.Connect(id, d.identity, func(c *client.Config) { c.Sibling = sibling })
	return host.Poller{Site: site, Epochs: d.epochs}, err
}
