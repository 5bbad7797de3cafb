package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/supplicant"
	"roost/appliance/manager/host/encryption"
	"roost/appliance/setup"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/updater/boot"
	"roost/updater/luks"
)

// addressTimeout is how long the host's own network may have no address before all NICs use DHCP instead.
const addressTimeout = 2 * time.Minute

// sealedHost is a host whose TPM has not opened its state partition. It runs with /var in memory.
type sealedHost struct {
	*daemon
	about    api.SealedHost
	settings *setup.Settings
	server   *setup.Server
	hub      atomic.Pointer[string] // state of the link; nil without one

	attempt  encryption.SealedBoot
	restarts bool          // the host restarts unless it gets its key
	pause    time.Duration // pause before that

	opening sync.Mutex // one attempt at a time, and none during a restart
}

// awaitKey serves admins until one sends the recovery key, and then restarts user space with the state partition. A
// reboot would not help a host whose TPM is gone. One whose TPM may recover restarts a few times meanwhile.
func (d *daemon) awaitKey(ctx context.Context) error {
	s := &sealedHost{daemon: d}
	if err := s.load(ctx); err != nil {
		d.machine.Console("roost: the state partition cannot be opened: " + err.Error() + "; reinstall the host")
		<-ctx.Done()
		return err
	}
	if s.restarts && s.pause == 0 && s.restart(ctx) {
		return nil
	}
	listener, err := net.Listen("tcp", ":"+strconv.Itoa(api.Port))
	if err != nil {
		return fmt.Errorf("cannot wait for the recovery key: %w", err)
	}
	var loops sync.WaitGroup
	defer loops.Wait()
	serving, cancel := context.WithCancel(ctx)
	defer cancel()
	loops.Go(func() { s.server.Serve(serving, listener) })
	loops.Go(func() { s.keepNetwork(serving) })
	if s.settings.Charter != nil {
		loops.Go(func() { s.hubLink().Run(serving) })
	}
	var shown []string
	for began := time.Now(); !s.isOpen(); {
		if lines := s.screen(); !slices.Equal(lines, shown) {
			d.machine.Console("roost: " + strings.Join(lines, "\nroost: "))
			d.machine.Screen(lines)
			shown = lines
		}
		if s.restarts && time.Since(began) > s.pause && s.restart(ctx) {
			return nil
		}
		if !sleep.For(ctx, time.Second) {
			return nil
		}
	}
	d.machine.Console("roost: the recovery key has opened the state partition")
	sleep.For(ctx, 3*time.Second) // for the response to reach the admin
	if err := d.machine.RunUnit(ctx, "roost-resume.service"); err != nil && ctx.Err() == nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func (s *sealedHost) load(ctx context.Context) error {
	header, err := luks.Volume{Device: s.boot.State}.Header(ctx)
	if err != nil {
		return err
	}
	record, identity, err := encryption.ParseRecord(header.Record)
	if err != nil {
		return err
	}
	s.settings, err = setup.ParseSettings(record.Settings)
	if err != nil { // a later release may have written them
		s.log.Error("cannot use the host's network settings; using DHCP", "error", err)
		s.settings, _ = setup.ParseSettings(nil)
	}
	s.about = api.SealedHost{
		Name: api.Sanitize(record.Name, 63), SecureBoot: s.machine.SecureBoot(), Escrow: record.Escrow,
		Reason: api.Sanitize(record.Explain(encryption.ReadMachine(s.machine, s.boot), s.boot), 500),
	}
	started, _ := s.firmware().Started() // the initrd has read the same variables
	s.attempt = encryption.SealedBoot{
		Started: started, Restarts: header.Restarts, SecureBoot: s.about.SecureBoot == "enabled",
	}
	s.pause, s.restarts = s.attempt.RestartAfter()
	if i, err := s.inventory(); err == nil {
		s.about.Model = strings.TrimSpace(i.System.Vendor + " " + i.System.Product)
		s.about.Serial = i.System.Serial
	}
	s.server, err = setup.NewServer(setup.ServerConfig{
		Settings: s.settings, Key: identity, Sealed: &s.about, Unseal: s.open,
	})
	return err
}

func (s *sealedHost) firmware() boot.Variables {
	return boot.Variables{Dir: filepath.Join("/", s.root, boot.EFIVars)}
}

// restart restarts the host, and reports whether it does. Otherwise the host has its key, or continues to wait for it.
func (s *sealedHost) restart(ctx context.Context) bool {
	s.opening.Lock()
	defer s.opening.Unlock()
	s.restarts = false
	if linux.Exists(luks.Mapped) {
		return false
	}
	if !s.attempt.Started.Trial {
		if err := (luks.Volume{Device: s.boot.State}).SetRestarts(ctx, s.attempt.Restarts+1); err != nil {
			s.log.Error("cannot count a restart; waiting for the recovery key instead", "error", err)
			return false
		}
		if err := s.firmware().BootCurrentNext(); err != nil {
			s.log.Warn("cannot select the boot option for the restart", "error", err)
		}
	}
	s.machine.Console("roost: restarting to try the TPM again; the cause was: " + s.about.Reason)
	if err := s.machine.Reboot(ctx); err != nil && ctx.Err() == nil {
		s.log.Error("cannot restart; waiting for the recovery key instead", "error", err)
		return false
	}
	<-ctx.Done()
	return true
}

func (s *sealedHost) isOpen() bool {
	s.opening.Lock()
	defer s.opening.Unlock()
	return linux.Exists(luks.Mapped)
}

func (s *sealedHost) open(ctx context.Context, keys []string) error {
	s.opening.Lock()
	defer s.opening.Unlock()
	if linux.Exists(luks.Mapped) {
		return errors.New("cannot open the state partition: it is open, and the host is starting")
	}
	for _, key := range keys {
		if err := (luks.Volume{Device: s.boot.State}).Open(ctx, key); !errors.Is(err, luks.ErrWrongKey) {
			return err
		}
	}
	return errors.New("cannot open the state partition: the recovery key is wrong; the host still waits for the right one")
}

// keepNetwork applies the host's network. The disk may be in a machine with other NICs, so it alternates with DHCP for
// as long as there is no address.
func (s *sealedHost) keepNetwork(ctx context.Context) {
	agent := &config.Agent{
		State: s.state, Changed: s.apply, Hardware: s.inventoryWithLinks, Network: &config.Kernel{}, Log: s.log,
		Reconcile:    func(string, []api.Condition) {},
		Authenticate: supplicant.Supplicants{Root: s.root, Machine: s.machine}.Apply,
	}
	own := &s.settings.Config
	dynamic := new(s.settings.Config)
	dynamic.Interfaces = nil
	dynamic.Network = nil
	dynamic.SubnetAddresses = nil
	for c, other := own, dynamic; ctx.Err() == nil; c, other = other, c {
		if err := agent.Use(ctx, c); err != nil {
			s.log.Error("cannot apply the network settings", "error", err)
		}
		for seen := time.Now(); time.Since(seen) < addressTimeout && sleep.For(ctx, 5*time.Second); {
			agent.Review(ctx)
			if len(s.machine.Addresses()) > 0 {
				seen = time.Now()
			}
		}
	}
}

func (s *sealedHost) hubLink() *setup.HubLink {
	policy := &egress.Policy{Config: func() (*spec.Config, error) { return &s.settings.Config, nil }}
	return &setup.HubLink{
		Server: s.server, Route: link.Route{Proxy: policy.ProxyOr(http.ProxyURL(nil))},
		System: api.SystemInfo{Product: s.about.Model, Serial: s.about.Serial},
		Report: func(_ *api.WaitingMachine, err error) {
			state := "connected"
			if err != nil {
				state = api.Sanitize(err.Error(), 200)
			}
			s.hub.Store(&state)
		},
	}
}

func (s *sealedHost) screen() []string {
	lines := []string{
		fmt.Sprintf("Host %s of site %s waits for its recovery key.", s.about.Name, api.Sanitize(s.settings.Site, 63)),
		"",
		"Cause        " + s.about.Reason,
		"Fingerprint  " + s.server.Fingerprint(),
		"Addresses    " + strings.Join(s.machine.Addresses(), ", "),
	}
	if state := s.hub.Load(); state != nil {
		lines = append(lines, "Hub          "+*state)
	}
	if s.restarts {
		lines = append(lines, fmt.Sprintf("Restart      after %.0f minutes, to try the TPM again", s.pause.Minutes()))
	}
	return append(lines, "", "Leave the machine on. An admin must run: roost host recover "+s.about.Name)
}
