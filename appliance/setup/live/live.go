// Package live runs on a machine that has booted an installation medium.
//
// The machine waits for the first of three events. An operator installs it as a first controller (package setup). A
// controller of its site responds, and it enrolls there (package enroll). Or its disk has an installation and nobody
// claims the machine, so it boots that.
//
// Promises: a disk is written only for a verified grant, and only when the entire release is in memory; the screen
// shows what the machine is waiting for.
package live

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/software"
	"roost/appliance/setup"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/disk/medium"
	"roost/images/sleep"
	"roost/pxe/locate"
)

// Config connects the package to the daemon.
type Config struct {
	Machine   linux.Machine
	Agent     enroll.Agent                              // agent for a further host; Install and Reboot are set here
	Installer enroll.Installer                          // likewise
	Configure func(context.Context, *spec.Config) error // applies a network configuration
}

// Booted reports whether the machine below root runs from an installation medium.
func Booted(root string) bool { return linux.Exists(filepath.Join(root, medium.Dir, "depot")) }

// system is the state of a waiting machine.
type system struct {
	Config
	settings *setup.Settings
	server   *setup.Server
	network  *network
	screen   *screen
	release  *api.Release
	needs    images.Needs
	occupied atomic.Pointer[installation] // nil if no disk has one
	redial   chan struct{}                // the network has changed, so the link to the hub may be dead
}

// Run returns when the machine reboots, or when ctx ends.
func Run(ctx context.Context, config Config) error {
	s := &system{Config: config, screen: &screen{machine: config.Machine}, redial: make(chan struct{}, 1)}
	s.Agent.Inventory = withoutMedium(config.Agent.Inventory, s.Agent.Boot.Disk)
	s.Agent.Reboot = s.bootDisk
	s.Agent.Install = s.Installer.Install
	err := s.open(ctx)
	s.findInstallation()
	if err != nil {
		s.screen.show("Roost cannot use this medium.", err.Error(), "Write it again, and restart the machine.")
		for s.Agent.Expect(time.Hour); sleep.For(ctx, time.Minute); s.Agent.Expect(time.Hour) {
			if s.occupied.Load() != nil {
				return s.bootDisk(ctx)
			}
		}
		return ctx.Err()
	}
	next, err := s.wait(ctx)
	if err != nil {
		return err
	}
	return next(ctx)
}

func (s *system) path(name string) string { return filepath.Join(s.Machine.Root, medium.Dir, name) }

func (s *system) open(ctx context.Context) error {
	text, err := os.ReadFile(s.path("settings"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	s.settings, err = setup.ParseSettings(text)
	if err != nil {
		return err
	}
	release, closer, err := s.openRelease(ctx, "oci:"+s.path("depot"), "", nil)
	if err != nil {
		return err
	}
	defer closer.Close()
	s.release = software.Describe(release)
	s.needs = release.Document.Needs
	key, err := s.machineKey()
	if err != nil {
		return err
	}
	s.Installer.Seed = func(disk string) []byte { return seedOf(key, disk) }
	s.network = &network{settings: s.settings, inventory: s.Agent.Inventory, configure: s.Configure}
	s.server, err = setup.NewServer(setup.ServerConfig{
		Settings: s.settings, Key: key, Pins: s.Agent.Pins, Describe: s.describe,
	})
	if s.settings.NeedsCode() {
		s.screen.code = setup.Code(key)
	}
	return err
}

// wait serves operators until the machine's next step is decided, and returns that step.
func (s *system) wait(ctx context.Context) (next func(context.Context) error, err error) {
	listener, err := net.Listen("tcp", ":"+strconv.Itoa(api.Port))
	if err != nil {
		return nil, fmt.Errorf("cannot wait for an installation: %w", err)
	}
	var loops sync.WaitGroup
	defer loops.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.network.reset(ctx)
	sites := make(chan *locate.Found)
	loops.Go(func() { s.server.Serve(ctx, listener) })
	loops.Go(func() { s.search(ctx, sites) })
	loops.Go(func() { s.network.run(ctx, s.needsAddress) })
	loops.Go(func() { s.keepLink(ctx) })
	loops.Go(func() {
		for s.refresh(); sleep.For(ctx, 2*time.Second); s.refresh() {
		}
	})
	for {
		s.Agent.Expect(5 * time.Minute)
		if s.occupied.Load() != nil {
			s.server.SetStatus(setup.Occupied, "")
			if _, deadline := s.server.Status(); time.Now().After(deadline) && s.server.Withdraw() {
				return s.bootDisk, nil
			}
		}
		select {
		case job := <-s.server.Jobs():
			if s.run(ctx, job) {
				return s.bootDisk, nil
			}
			s.findInstallation()
		case site := <-sites:
			if s.server.Withdraw() {
				return func(ctx context.Context) error { return s.enroll(ctx, site) }, nil
			}
		case <-time.After(5 * time.Second):
			s.findInstallation() // a disk may appear late
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// needsAddress reports whether the machine should take the first controller's address. A host that has booted a
// forgotten medium must not, because that controller may be starting too.
func (s *system) needsAddress() bool {
	hub := s.screen.hub.Load()
	return s.occupied.Load() == nil && (hub == nil || hub.err != nil)
}

// keepLink keeps the machine waiting at the hub, if the medium names one.
func (s *system) keepLink(ctx context.Context) {
	for s.settings.Charter != nil && ctx.Err() == nil {
		hub := &setup.HubLink{
			Server: s.server, Route: s.network.route(),
			Report: func(record *api.WaitingMachine, err error) { s.screen.hub.Store(&hubState{record, err}) },
		}
		if inventory, err := s.Agent.Inventory(); err == nil {
			hub.System = inventory.System
		}
		linked, cancel := context.WithCancel(ctx)
		var link sync.WaitGroup
		link.Go(func() { hub.Run(linked) })
		select {
		case <-s.redial:
		case <-ctx.Done():
		}
		cancel()
		link.Wait()
	}
}

// search sends each site that the machine could enroll in. A spare's medium has none.
func (s *system) search(ctx context.Context, sites chan<- *locate.Found) {
	for pin := s.settings.Pin(); (pin != "" || s.settings.Charter == nil) && sleep.For(ctx, 3*time.Second); {
		found := s.findController(ctx)
		if found == nil {
			found, _ = locate.Site(ctx) // the screen shows a missing link
		}
		if found == nil {
			continue
		}
		root := images.Digest(found.CAFingerprint)
		if pin != "" && root != pin || len(s.Agent.Pins) > 0 && !slices.Contains(s.Agent.Pins, root) {
			s.screen.foreign.Store(&found.Name)
			continue
		}
		select {
		case sites <- found:
		case <-ctx.Done():
		}
	}
}

// findController returns the site if one of the medium's controllers responds with its root.
func (s *system) findController(ctx context.Context) *locate.Found {
	for _, address := range s.settings.Controllers {
		site, err := client.New(client.Config{URL: address, Root: []byte(s.settings.Root)})
		if err != nil {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		_, err = site.Site(attempt)
		cancel()
		site.Close()
		if err == nil {
			return &locate.Found{Name: s.settings.Site, Controller: address, CAFingerprint: string(s.settings.Pin())}
		}
	}
	return nil
}

// enroll makes the machine a further host of a running site.
func (s *system) enroll(ctx context.Context, site *locate.Found) error {
	s.network.reset(ctx)
	s.findInstallation()
	boot := *s.Agent.Boot
	boot.MAC = site.MAC
	boot.Site = &linux.BootSite{
		Name: site.Name, Controller: site.Controller, CAFingerprint: images.Digest(site.CAFingerprint),
	}
	if u, err := url.Parse(site.Controller); err == nil && boot.MAC == "" {
		controller, _ := netip.ParseAddr(u.Hostname())
		if nic := setup.UplinkFor(s.network.uplinks(), controller); nic != nil {
			boot.MAC = nic.MAC
		}
	}
	s.screen.show(append([]string{"Roost " + s.release.Ref().String() + " has found site " + site.Name + ".", ""},
		describeUplinks(s.network.uplinks())...)...)
	s.Agent.Boot = &boot
	s.Agent.Installed = s.occupied.Load() != nil
	err := s.Agent.Run(ctx)
	if errors.Is(err, enroll.ErrInstalled) {
		s.Machine.Console("roost: " + err.Error())
		return s.bootDisk(ctx)
	}
	return err
}
