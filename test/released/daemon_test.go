package released

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/control"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host"
	"roost/appliance/manager/software"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/boot/boottest"
	"roost/updater/slot"
)

// serveAt runs the control plane of the site and returns a client of its administrator.
func serveAt(t *testing.T, dir string, now func() time.Time) *client.Client {
	t.Helper()
	settings, err := control.Installed(identity(t, filepath.Join(dir, "controller")))
	if err != nil {
		t.Fatal(err)
	}
	settings.Dir = filepath.Join(dir, "controller", "control")
	settings.Now = now
	settings.Addresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	settings.Heartbeat = 50 * time.Millisecond
	c, err := control.Open(t.Context(), settings)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx, listener) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	admin := operatorContext(t, filepath.Join(dir, "operator", "lab.json"))
	admin.URL = "https://" + listener.Addr().String()
	site, err := admin.Client()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(site.Close)
	return site
}

// retireOne leaves the site with a controller that it trusts no more, of which it tells every host.
func retireOne(t *testing.T, dir string) {
	t.Helper()
	s, err := store.Open(t.Context(), store.Config{Dir: dir, Name: "controller", Existing: true})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		trust.RegisterAuthority(tx, "former", images.DigestOf([]byte("former")), nil)
		trust.Retire(tx, "former")
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// daemon is what changes the state of an installed host: the agents and the update engine of today's roostd. The
// machine below them is pretended, but for its disk.
type daemon struct {
	identity *trust.Identity
	dir      *durable.Dir // of the identity
	state    *durable.Dir
	settings *config.Agent
	engine   *updater.Updater
	esp      boottest.Partition
	rootHash string // of the release that runs

	reports  chan *api.Report // the latest
	rebooted chan struct{}
	stop     func()
}

// openDaemon starts a host from its state.
func openDaemon(t *testing.T, dir string, now func() time.Time) *daemon {
	t.Helper()
	d := &daemon{identity: identity(t, dir), reports: make(chan *api.Report), rebooted: make(chan struct{}, 1)}
	var err error
	d.dir, err = durable.Open(filepath.Join(dir, "identity"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	d.state, err = durable.Open(filepath.Join(dir, "state"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	d.settings = &config.Agent{
		State:  d.state,
		Rename: func(name string) error { return d.identity.Rename(d.dir, name) },
		Log:    slog.New(slog.DiscardHandler),
	}
	d.settings.Load()
	installed, err := slot.Records{Dir: d.state}.List()
	if err != nil {
		t.Fatal(err)
	}
	for i, release := range installed {
		_, uki := boottest.UKI(release.Name, string(release.Version))
		d.esp.Put(release.File+".efi", uki)
		if i == 0 { // the newest runs
			d.rootHash = release.RootHash
		}
	}
	d.engine = &updater.Updater{
		Journal: d.state, Boot: &d.esp, Host: d, Now: now, Log: slog.New(slog.DiscardHandler), Pause: time.Millisecond,
	}
	if len(installed) == 0 { // the controller of the data has no disk
		return d
	}
	device, closer, err := slot.OpenDevice(filepath.Join(dir, "disk"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closer.Close() })
	d.engine.Slots = &slot.Disk{Device: device}
	if err := d.engine.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return d
}

// start reports to the site and does what it asks for, until stop is called.
func (d *daemon) start(t *testing.T, url string, hardware *api.Inventory) {
	t.Helper()
	site, err := host.Connect(d.identity, d.dir, func(c *client.Config) { c.URL = url })
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	updates := &software.Agent{
		Engine: d.engine, Files: d.state, RootHash: d.rootHash, Slot: "b", Records: slot.Records{Dir: d.state}.List,
		Log: log,
	}
	if err := updates.Load(); err != nil {
		t.Fatal(err)
	}
	agent := &host.Agent{
		Site: site, Interval: 50 * time.Millisecond, Log: log,
		Hardware: func() (*api.Inventory, error) { return hardware, nil },
		Parts: []host.Part{
			&host.Renewal{Identity: d.identity, Dir: d.dir, Site: site, Log: log},
			d.settings,
			updates,
			host.Facts(func(_ context.Context, r *api.Report) error {
				r.BootID = "later"
				r.Origin = "disk"
				r.Healthy = true
				select {
				case d.reports <- r:
				default:
				}
				return nil
			}),
		},
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 2)
	go func() { ended <- agent.Run(ctx) }()
	go func() {
		if d.engine.Slots == nil {
			ended <- nil
			return
		}
		ended <- d.engine.Run(ctx)
	}()
	d.stop = func() {
		stop()
		if err := errors.Join(<-ended, <-ended); err != nil {
			t.Error(err)
		}
		site.Close()
	}
}

// Facts, Evidence and Reboot are what the update engine needs of a machine.
func (d *daemon) Facts(context.Context) (updater.Facts, error) {
	started := boot.Started{Option: -1}
	return updater.Facts{Boot: "later", Uptime: time.Hour, Architecture: "amd64", RootHash: d.rootHash,
		Started: started}, nil
}

func (d *daemon) Evidence(context.Context, string) (updater.BootLogs, error) {
	return updater.BootLogs{}, nil
}

func (d *daemon) Reboot(context.Context) error {
	select {
	case d.rebooted <- struct{}{}:
	default:
	}
	return nil
}

// await waits for a report after which check holds.
func (d *daemon) await(t *testing.T, trouble string, check func(*api.Report) bool) {
	t.Helper()
	late := time.After(time.Minute)
	for {
		select {
		case r := <-d.reports:
			if check(r) {
				return
			}
		case <-late:
			t.Fatalf("%s %s", d.identity.Assignment.Name, trouble)
		}
	}
}
