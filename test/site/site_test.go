package site

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component/openstack/session"
	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/software"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/durable"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
	"roost/images/sleep"
	"roost/pxe"
	"roost/updater"
	"roost/updater/slot"
)

// lab is a site in one process: real store, real TLS on loopback, real registry, real update decisions; machines are
// simulated where a disk or a reboot would be.
type lab struct {
	t       *testing.T
	dir     string
	file    *trust.SiteFile
	secrets *trust.Secrets
	key     *ecdsa.PrivateKey // signs releases
	log     *slog.Logger

	limits  enroll.Limits
	beat    time.Duration          // between heartbeats
	offline time.Duration          // silence after which a host is offline
	trial   time.Duration          // after which a change that cuts off the hub is undone; 0: the default
	ahead   atomic.Int64           // nanoseconds that the controller's clock is ahead
	allow   func(netip.Addr) error // judges where receivers of alarms may be; nil: on other machines
	roots   map[string]string      // root hash by version, of releases made to be installed for real
	address string                 // of the controller, the same after its restart
	stop    func()
	control *control.Control // of the installed controller
	admin   *client.Client

	glance func(context.Context) (*session.Session, error) // nil: the site's own
}

func newLab(t *testing.T) *lab {
	l := &lab{
		t: t, dir: t.TempDir(), roots: map[string]string{}, key: releasetest.Key(t), log: slog.New(slog.DiscardHandler),
		beat:    100 * time.Millisecond,
		offline: 100 * year, // neither a busy machine nor a step of the clock takes a host offline
	}
	if testing.Verbose() && os.Getenv("LAB_LOG") != "" {
		l.log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	l.address = linuxtest.Port(t)
	l.file = &trust.SiteFile{Name: "lab", Controller: "https://" + l.address, First: trust.Selector{MAC: mac(0)}}
	l.file.Config.AuthorizedKeys = []string{
		"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB ann",
	}
	// As roost site init writes them. Without these values, the site would migrate its defaults during the test.
	l.file.Config.NetworkDefaults = spec.NetplanDefaults
	l.file.Config.Firewall = &spec.Firewall{Mode: spec.FirewallEnforce}
	l.file.Config.DiskEncryption = spec.EncryptionAuto
	secrets, err := trust.NewSite(l.file, "ann", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	l.secrets = secrets
	context := client.Context{
		Site: "lab", URL: l.file.Controller, Root: l.file.Root, Certificate: secrets.OperatorCertificate,
		Key: string(secrets.OperatorKey),
	}
	l.admin, err = context.Client()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if l.stop != nil {
			l.stop()
		}
	})
	return l
}

// now is the controller's clock.
func (l *lab) now() time.Time { return time.Now().Add(time.Duration(l.ahead.Load())) }

// advance steps the controller's clock.
func (l *lab) advance(d time.Duration) { l.ahead.Add(int64(d)) }

func mac(n int) string { return fmt.Sprintf("52:54:00:00:%02x:%02x", n>>8, n&0xff) }

// controlPlane is that of a seed or of a controller.
type controlPlane interface {
	Run(context.Context, net.Listener) error
	Ensure(context.Context) error
	Assigner() pxe.Assigner
}

// serve runs a control plane until stop is called.
func (l *lab) serve(c controlPlane, address string) (stop func()) {
	l.t.Helper()
	listener, err := linuxtest.Listen(address)
	if err != nil {
		l.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx, listener) }()
	return func() {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, control.ErrRestored) {
			l.t.Errorf("control plane: %v", err)
		}
	}
}

func (l *lab) publish(ref string, version images.Version) *depot.Release {
	r := imagestest.Release("edge", version)
	r.Needs.Disk = 1 << 30
	return depottest.Publish(l.t, ref, r, l.key)
}

// machine is a simulated machine: what survives a reboot is in its fields.
type machine struct {
	lab      *lab
	n        int
	dir      string // its state partition
	boots    int
	engine   *engine
	console  strings.Builder
	mu       sync.Mutex // guards console
	identity *trust.Identity
	disk     api.Disk
	writes   enroll.Install // installs the machine; nil: install
	// adds parts to the agent of each boot, which off ends; nil: none
	more func(boot context.Context, node *host.Agent, state *durable.Dir, bootID string, off func())
}

func (l *lab) machine(n int) *machine {
	return &machine{
		lab: l, n: n, dir: filepath.Join(l.dir, fmt.Sprintf("machine%d", n)),
		disk: api.Disk{Path: "/dev/vda", Size: 20 << 30},
	}
}

func (m *machine) inventory() (*api.Inventory, error) {
	i := &api.Inventory{Schema: 1, Memory: 4 << 30}
	i.System.UUID = fmt.Sprintf("6c6f0000-0000-4000-8000-%012x", m.n)
	i.Firmware.Kind = "uefi"
	i.Firmware.SecureBoot = "enabled"
	i.CPU.Architecture = "amd64"
	i.CPU.Threads = 4
	i.NICs = []api.NIC{{Name: "eth0", MAC: mac(m.n)}}
	i.Disks = []api.Disk{m.disk}
	return i, nil
}

// discover boots the machine from the network and runs until it is installed.
func (m *machine) discover(ctx context.Context, enrollAt string) error {
	pin, err := trust.RootFingerprint(m.lab.file.Root)
	if err != nil {
		return err
	}
	m.boots++
	boot := &linux.Boot{Origin: "network", MAC: mac(m.n)}
	boot.Site = &linux.BootSite{Name: "lab", Controller: "https://" + enrollAt, CAFingerprint: pin}
	ctx, off := context.WithCancel(ctx)
	defer off()
	installed := false
	write := m.writes
	if write == nil {
		write = m.install
	}
	d := &enroll.Agent{
		Boot: boot, BootID: fmt.Sprintf("boot-%d-%d", m.n, m.boots), Inventory: m.inventory, Now: time.Now,
		Log: m.lab.log, Timeout: time.Second, Pause: 20 * time.Millisecond, Install: write, Console: m.say,
		Reboot: func(context.Context) error { installed = true; off(); return nil },
	}
	err = d.Run(ctx)
	if installed {
		return nil
	}
	return err
}

func (m *machine) say(line string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.console.WriteString(line + "\n")
}

// install verifies and reads the release as the installer would, and keeps the identity.
func (m *machine) install(
	ctx context.Context, key *trust.Key, a *api.Assignment, site *client.Client, progress func(int64, int64),
) (string, error) {
	fetcher := &software.Fetcher{
		Registry: a.Registry, Transport: site.Transport(), Keys: []*ecdsa.PublicKey{&m.lab.key.PublicKey},
	}
	source, err := fetcher.Open(ctx, a.Repository+"@"+string(a.Release))
	if err != nil {
		return "", err
	}
	root, err := source.Open(ctx, images.KindRoot)
	if err != nil {
		return "", err
	}
	defer root.Close()
	if _, err := io.Copy(io.Discard, root); err != nil {
		return "", err
	}
	progress(1, 1)
	dir, err := durable.Open(filepath.Join(m.dir, "identity"), 0o600)
	if err != nil {
		return "", err
	}
	m.engine = &engine{lab: m.lab, running: installed(source), name: a.Name}
	m.engine.running.Declaration = images.Declare(nil)
	return "", key.Save(dir, a)
}

func installed(s *updater.Source) slot.Installed {
	return slot.Installed{
		Manifest: s.Manifest, Name: s.Release.Name, Version: s.Release.Version, RootHash: s.Release.RootHash,
		File: s.Release.Name + "_" + string(s.Release.Version),
	}
}

// run boots the machine from its disk as a host of the site, again after every reboot, until ctx ends.
func (m *machine) run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := m.boot(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (m *machine) boot(ctx context.Context) error {
	m.boots++
	dir, err := durable.Open(filepath.Join(m.dir, "identity"), 0o600)
	if err != nil {
		return err
	}
	state, err := durable.Open(filepath.Join(m.dir, "state"), 0o600)
	if err != nil {
		return err
	}
	m.identity, err = trust.LoadIdentity(dir)
	if err != nil || m.identity == nil {
		return fmt.Errorf("no identity: %v", err)
	}
	if m.boots == 2 { // the installer leaves the first configuration
		const first = `{"schema":1,"hostname":"x","networkDefaults":"netplan","firewall":{"mode":"enforce"}}`
		if err := state.Write(linux.ConfigFile, []byte(first)); err != nil {
			return err
		}
	}
	bootID := fmt.Sprintf("boot-%d-%d", m.n, m.boots)
	boot, off := context.WithCancel(ctx)
	defer off()
	client, err := host.Connect(m.identity, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	m.engine.start(bootID, off, &software.Fetcher{
		Registry: m.identity.Assignment.Controllers[0], Transport: client.Transport(),
		Keys: []*ecdsa.PublicKey{&m.lab.key.PublicKey},
	})
	agent := &software.Agent{Engine: m.engine, Files: state, RootHash: m.engine.root(), Slot: "a", Log: m.lab.log,
		Records: func() ([]slot.Installed, error) { return []slot.Installed{m.engine.current()}, nil }}
	agent.Declaration = images.Declare(nil)
	if err := agent.Load(); err != nil {
		return err
	}
	node := m.agent(dir, state, client, agent, bootID)
	if m.more != nil {
		m.more(boot, node, state, bootID, off)
	}
	engine := make(chan struct{})
	go func() {
		defer close(engine)
		m.engine.run(boot)
	}()
	err = node.Run(boot)
	off()
	<-engine
	return err
}

// agent is the heart of an installed machine, whose health gates all hold.
func (m *machine) agent(
	dir, state *durable.Dir, site *client.Client, updates *software.Agent, bootID string,
) *host.Agent {
	configuration := &config.Agent{
		State:  state,
		Rename: func(name string) error { return m.identity.Rename(dir, name) },
		Log:    m.lab.log,
	}
	configuration.Load()
	return &host.Agent{
		Site: site, Hardware: m.inventory, Interval: 100 * time.Millisecond, Log: m.lab.log,
		Identity: m.identity, Config: func() (*spec.Config, error) { return config.Committed(state.Read) },
		Parts: []host.Part{
			&host.Renewal{Identity: m.identity, Dir: dir, Site: site, Log: m.lab.log},
			host.Facts(func(_ context.Context, r *api.Report) error {
				r.BootID = bootID
				r.Origin = "disk"
				r.Healthy = true
				return nil
			}),
			configuration,
			updates,
		},
	}
}

// engine takes the real decisions of package updater over a disk that is two variables.
type engine struct {
	lab  *lab
	name string
	bad  func(images.Version) bool // versions whose gate does not hold

	mu      sync.Mutex // guards the fields below
	state   updater.State
	running slot.Installed
	bootID  string
	fetcher *software.Fetcher
	reboot  func()
	wake    chan struct{}
}

func (e *engine) start(bootID string, reboot func(), fetcher *software.Fetcher) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.bootID = bootID
	e.reboot = reboot
	e.fetcher = fetcher
	e.wake = make(chan struct{}, 1)
	if e.state.Phase == "" {
		e.state.Phase = updater.Idle
	}
	e.tellLocked(updater.Started{
		Boot: bootID, RootHash: e.running.RootHash, File: e.running.File, Trial: e.state.Phase == updater.Armed,
		Option: -1,
	})
}

func (e *engine) root() string { return e.current().RootHash }

func (e *engine) current() slot.Installed {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.running
}

func (e *engine) Status() updater.State {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.state
}

func (e *engine) machine() updater.Machine {
	m := updater.Machine{Boot: e.bootID, Architecture: "amd64", Running: e.running, ESPSpace: 1 << 40,
		Spare: slot.Slot{ID: slot.B, RootHash: "x", Root: 1 << 40, Verity: 1 << 40}}
	if e.state.Phase == updater.Committed {
		m.Fallback = e.state.From
	}
	return m
}

func (e *engine) ChangeRecipe(ctx context.Context, reference string) error {
	return e.Update(ctx, reference, true)
}

func (e *engine) Update(ctx context.Context, reference string, force bool) error {
	source, err := e.fetcher.Open(ctx, reference)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.tellLocked(updater.Request{
		Reference: reference, Manifest: source.Manifest, Release: source.Release, Force: force, Machine: e.machine(),
	})
}

func (e *engine) Rollback(context.Context) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.tellLocked(updater.Rollback{Machine: e.machine()})
}

func (e *engine) Clear(manifest images.Digest) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.tellLocked(updater.Clear{Manifest: manifest})
}

func (e *engine) tellLocked(event updater.Event) error {
	next, _, err := updater.Step(e.state, event)
	if err != nil {
		return err
	}
	if next.Phase != e.state.Phase {
		next.Since = time.Now().UTC().Truncate(time.Second)
	}
	e.state = next
	select {
	case e.wake <- struct{}{}:
	default:
	}
	return nil
}

// run performs what the decisions ask for.
func (e *engine) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.wake:
		}
		for ctx.Err() == nil && e.advance() {
		}
	}
}

func (e *engine) advance() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, action, _ := updater.Step(e.state, updater.Success{}) // an event that fits nothing: only the action is asked for
	var event updater.Event = updater.Success{Action: action}
	switch action {
	case updater.None:
		return false
	case updater.Baseline, updater.Check:
		var results []updater.Result
		held := action == updater.Baseline || e.bad == nil || !e.bad(e.running.Version)
		for _, gate := range e.state.Target.Gates {
			results = append(results, updater.Result{Name: gate.Name, Passed: held})
		}
		event = updater.Round{Results: results, Uptime: time.Hour}
	case updater.Gather:
		event = updater.BootLogs{Log: []string{"web: cannot listen"}}
	case updater.Reboot:
		if e.state.Phase == updater.Armed {
			e.running = e.state.Target.Installed
		} else {
			e.running = *e.state.From
		}
		e.reboot()
		return false
	}
	if err := e.tellLocked(event); err != nil {
		e.lab.t.Errorf("%s: %s: %v", e.name, action, err)
		return false
	}
	return true
}

// stepLimit ends a step that hangs. It is far longer than any step takes on a busy machine.
const stepLimit = 2 * time.Minute

// await watches the site until check holds of the host.
func (l *lab) await(name string, check func(h *api.Host) bool) *api.Host {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	found := errors.New("found")
	var host *api.Host
	look := func() error {
		hosts, _, err := l.admin.Hosts(ctx)
		if err != nil {
			return nil // the controller is restarting
		}
		for i, h := range hosts {
			if h.Name == name || slices.Contains(h.MACs, name) {
				host = &hosts[i]
				if check(host) {
					return found
				}
			}
		}
		return nil
	}
	var revision int64
	for ctx.Err() == nil {
		hosts, r, err := l.admin.Hosts(ctx)
		_ = hosts
		if err == nil {
			revision = r
			break
		}
		sleep.For(ctx, 20*time.Millisecond)
	}
	err := look()
	if err == nil {
		err = l.admin.Watch(ctx, revision, []string{"host"}, func(api.Event) error { return look() })
	}
	if !errors.Is(err, found) {
		l.t.Fatalf("%s is not as wanted: %v; last seen as %+v", name, err, host)
	}
	return host
}

func serving(h *api.Host) bool {
	return h.Phase == api.InService && h.Administrative == api.Unlocked && h.Operational == api.Enabled &&
		h.Availability == api.Available
}

// load reads the identity that the installation left.
func (m *machine) load() error {
	dir, err := durable.Open(filepath.Join(m.dir, "identity"), 0o600)
	if err != nil {
		return err
	}
	m.identity, err = trust.LoadIdentity(dir)
	if err == nil && m.identity == nil {
		err = errors.New("no identity")
	}
	return err
}
