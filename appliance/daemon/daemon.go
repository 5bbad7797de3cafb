package daemon

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/config"
	"roost/appliance/control"
	"roost/appliance/enrol"
	"roost/appliance/fault"
	"roost/appliance/fault/local"
	"roost/appliance/fault/probe"
	"roost/appliance/host"
	"roost/appliance/inventory"
	"roost/appliance/journal"
	"roost/appliance/linux"
	"roost/appliance/software"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
	"roost/updater"
	"roost/updater/slot"
)

// daemon is roostd on this machine.
type daemon struct {
	root     string // / on a machine
	machine  linux.Machine
	boot     *linux.Boot
	bootID   string
	state    *durable.Dir
	identity *durable.Dir
	log      *slog.Logger
	watchdog *linux.Watchdog
	vitals   *vitals
	locks    *host.Locks
	faults   *fault.Agent
	controls bool        // a site: its control plane runs beside the daemon, in a unit of its own
	votes    atomic.Bool // as a witness: that unit runs the store only

	mu       sync.Mutex // guards the fields below
	hardware *api.Inventory
	read     time.Time
	said     string // on the console, of the control plane
}

// openDaemon reads what this machine is.
func openDaemon(root string, log *slog.Logger) (d *daemon, err error) {
	machine := linux.Machine{Root: root, Bus: &linux.Bus{}}
	d = &daemon{root: root, machine: machine, log: log, watchdog: linux.NewWatchdog(time.Now, log)}
	if d.boot, err = d.machine.Boot(); err != nil {
		return nil, err
	}
	d.vitals = &vitals{machine: d.machine, boot: d.boot}
	if d.bootID, err = d.machine.BootID(); err != nil {
		return nil, err
	}
	if d.state, err = durable.Open(filepath.Join(root, linux.StateDir), 0o600); err != nil {
		return nil, err
	}
	d.identity, err = durable.Open(filepath.Join(root, linux.IdentityDir), 0o600)
	return d, err
}

// Run is the daemon: it finds out what this machine is and does that until ctx ends.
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
	group.Go(func() error { return d.live(ctx, id) })
	return group.Wait()
}

// reachController asks the site for its facts, as a host.
func (d *daemon) reachController(ctx context.Context) error {
	id, err := trust.LoadIdentity(d.identity)
	if err != nil {
		return err
	}
	if id == nil {
		return errors.New("this machine is not part of a site")
	}
	d.controls = id.Authority != nil
	site, err := host.Connect(id, nil)
	if err != nil {
		return err
	}
	defer site.Close()
	return d.ask(ctx, site)
}

// ask asks the site for its facts, unless it has just answered a report. On a controller the answer comes from this
// very machine, which knows better why there is none.
func (d *daemon) ask(ctx context.Context, site *client.Client) error {
	if !d.controls && site.Reported(10*time.Second) {
		return nil
	}
	_, err := site.Site(ctx)
	if err != nil && d.controls {
		if why := control.Trouble(ctx, d.machine, d.root); why != nil {
			err = why
		}
	}
	if err == nil && d.controls && linux.Exists(filepath.Join(d.root, trialLimit)) {
		return d.controlLasts(ctx)
	}
	return err
}

// live decides which of the three kinds of machine this is.
func (d *daemon) live(ctx context.Context, id *trust.Identity) error {
	switch {
	case id == nil && d.boot.Origin != "disk":
		d.ready("waits to become part of a site")
		return d.discover(ctx)
	case id == nil:
		d.machine.Console("roost: this disk holds no identity; boot the machine from the network and approve it to install it anew")
		return errors.New("cannot run: started from the disk, but it holds no identity")
	}
	return d.serve(ctx, id)
}

// complain shows on the console why the site cannot be controlled: whoever asks the site gets no answer.
func (d *daemon) complain() {
	said := control.Said(d.root)
	d.mu.Lock()
	defer d.mu.Unlock()
	if said != "" && said != d.said {
		d.said = said
		d.machine.Console("roost: the control plane does not run: " + d.said)
	}
}

func (d *daemon) ready(status string) {
	if err := d.machine.Notify(true, status); err != nil {
		d.log.Warn("cannot tell systemd", "error", err)
	}
}

func (d *daemon) discover(ctx context.Context) error {
	pins, err := linux.SitePins(d.root)
	if err != nil {
		return err
	}
	agent := &enrol.Agent{
		Boot: d.boot, BootID: d.bootID, Pins: pins, Inventory: d.inventory, Vitals: d.vitals.read,
		Install: NewInstaller(d.root, d.boot, d.inventory, d.log).Install, Reboot: d.machine.Reboot,
		Console: d.machine.Console, Expect: d.watchdog.Part("discovery"), Now: time.Now, Log: d.log,
	}
	return agent.Run(ctx)
}

// inventory reads the hardware, at most once a minute.
func (d *daemon) inventory() (*api.Inventory, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); d.hardware == nil || now.Sub(d.read) > time.Minute {
		d.hardware, d.read = inventory.Read(d.root), now
		d.boot.Describe(d.hardware)
	}
	return d.hardware, nil
}

// serve is the life of an installed host. The update engine starts first: it must know in which boot it finds itself
// before anything depends on the version.
func (d *daemon) serve(ctx context.Context, id *trust.Identity) error {
	d.controls = id.Authority != nil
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
		err := d.ask(ctx, site)
		if err != nil && d.controls {
			d.complain()
		}
		return err
	}}
	fetcher := &software.Fetcher{Registry: site.URL(), Transport: site.Transport(), Keys: keys}
	engine, machine, err := openEngine(d, slots, esp, fetcher, gates)
	if err != nil {
		return err
	}
	if err := engine.Start(ctx); err != nil {
		return err
	}
	updates := &software.Agent{Engine: engine, Files: d.state, RootHash: d.boot.RootHash, Slot: RunningSlot(slots,
		d.boot.RootHash),
		Records: slot.Records{Dir: d.state}.List, Begin: machine.Begin, Log: d.log}
	if engine.Kept != nil {
		updates.Kept = engine.Kept.Record
	}
	if err := updates.Load(); err != nil {
		return err
	}
	return d.runHost(ctx, id, &parts{site: site, engine: engine, host: machine, gates: gates, updates: updates})
}

// parts of a host that know each other only here.
type parts struct {
	site    *client.Client
	engine  *updater.Updater
	host    *software.Host
	gates   *software.Gates
	updates *software.Agent
}

// runHost runs the agents of a host.
func (d *daemon) runHost(ctx context.Context, id *trust.Identity, p *parts) error {
	d.locks = &host.Locks{Files: d.state, Log: d.log}
	if err := d.locks.Load(); err != nil {
		return err
	}
	d.faults = fault.NewAgent(p.site, d.log)
	components, loops, err := d.components(id, p.site)
	if err != nil {
		return err
	}
	d.locks.Loads = components
	p.gates.Component, p.gates.Serves = components.Ready, components.Serves
	restarts, err := d.restarts(components, id.Assignment, p)
	if err != nil {
		return err
	}
	configuration := d.configuration(id, p.site, components)
	reading, err := host.Connect(id, d.identity, func(c *client.Config) {
		c.Silence, c.Sibling = journal.Silence, p.site
	})
	if err != nil {
		return err
	}
	defer reading.Close()
	journals := &journal.Agent{Site: reading, Log: d.log}
	probes := d.probes(id.Assignment.Host)
	agent := &host.Agent{
		Site:     p.site,
		Hardware: d.inventory,
		Alive:    d.watchdog.Loop("heartbeat"),
		Epochs:   &host.Epochs{Dir: d.identity},
		Log:      d.log,
		Identity: id,
		Config:   func() (*spec.Config, error) { return config.Committed(d.state.Read) },
		Parts: []host.Part{
			&host.Renewal{Identity: id, Dir: d.identity, Site: p.site, Log: d.log},
			host.Facts(func(ctx context.Context, r *api.Report) error { d.health(ctx, p, r); return nil }),
			host.Facts(func(ctx context.Context, _ *api.Report) error {
				d.checkControl(ctx, d.machine, id.Assignment)
				return nil
			}),
			host.Facts(func(_ context.Context, r *api.Report) error { d.tellComponents(components, r); return nil }),
			host.Facts(func(_ context.Context, r *api.Report) (err error) {
				if d.controls {
					r.PublicKey, err = x509.MarshalPKIXPublicKey(id.Node.Public())
				}
				return err
			}),
			configuration,
			restarts,
			d.locks,
			d.faults,
			probes,
			journals,
			p.updates,
		},
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, run := range append(loops,
		restarts.Run,
		d.locks.Run,
		d.faults.Run,
		d.programs(id, p.site).Run,
		probes.Run,
		d.relay,
		func(ctx context.Context) error { return d.witness(ctx, id.Assignment.Personality) },
		agent.Run,
		p.engine.Run,
		components.Run,
		journals.Run,
		func(ctx context.Context) error { return d.liftLimit(ctx, p.engine) },
	) {
		group.Go(func() error { return run(ctx) })
	}
	status := fmt.Sprintf("%s of site %s", id.Assignment.Name, id.Assignment.Site)
	d.ready(status)
	d.machine.Console("roost: " + status + " runs " + d.version())
	return group.Wait()
}

// programs takes what programs of this machine report.
func (d *daemon) programs(id *trust.Identity, site *client.Client) *local.Server {
	name, err := os.Hostname()
	if err != nil {
		name = id.Assignment.Name
	}
	return local.New(local.Config{
		Root: d.root, Host: id.Assignment.Host, Name: name, Disk: d.state, Site: site, Settle: d.faults.Settle,
		Wrong: d.faults.Wrong, Log: d.log,
	})
}

// version names the running image, for the console.
func (d *daemon) version() string {
	image, err := d.machine.Image()
	if err != nil {
		d.log.Warn("cannot tell which release runs", "error", err)
		return "an unknown release"
	}
	if d.boot.Trial {
		return image.String() + " on trial"
	}
	return image.String()
}

// health reports the machine's boot, its addresses, and whether its health gates hold.
func (d *daemon) health(ctx context.Context, p *parts, r *api.Report) {
	r.BootID, r.Origin, r.SecureBoot = d.bootID, d.boot.Origin, d.machine.SecureBoot()
	r.Addresses, r.Vitals = d.machine.Addresses(), d.vitals.read(ctx)
	list, err := d.gatesOf(p.engine.Status())
	if err != nil {
		r.AddReason(err.Error())
		return
	}
	r.Healthy, r.Serves, r.Reason = p.gates.Healthy(ctx, list, time.Now())
	r.Findings = slices.Concat(p.gates.Failed(), probe.Findings(d.faults.Wrong()))
}

// tellComponents reports how far the components are, to the site and to programs of this machine.
func (d *daemon) tellComponents(components *component.Agent, r *api.Report) {
	r.Components, r.Stop = components.Status(), components.Stop()
	if err := writeStatus(d.root, r.Components); err != nil {
		d.log.Warn("cannot write the state of components", "error", err)
	}
}

// gatesOf returns the gates of the running release: the update engine knows those of what it installed, and the
// installer left those of the first.
func (d *daemon) gatesOf(state updater.State) ([]images.Gate, error) {
	if state.Target != nil && state.Target.RootHash == d.boot.RootHash {
		return state.Target.Gates, nil
	}
	b, err := d.state.Read(linux.GatesFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var gates []images.Gate
	if err == nil {
		err = json.Unmarshal(b, &gates)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", linux.GatesFile, err)
	}
	return gates, nil
}
