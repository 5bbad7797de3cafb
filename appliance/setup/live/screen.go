package live

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/setup"
)

// screen shows the state of a waiting machine, also on its serial console.
type screen struct {
	machine linux.Machine
	code    string
	hub     atomic.Pointer[hubState] // nil before the first attempt
	foreign atomic.Pointer[string]   // name of another site whose boot server responds
	shown   []string
	printed time.Time // time of the entire text
}

type hubState struct {
	record *api.WaitingMachine
	err    error
}

// show replaces the text. The console gets all of it if its layout has changed, and twice a minute for
// someone who connects later.
func (s *screen) show(lines ...string) {
	for i := range lines {
		lines[i] = api.Sanitize(lines[i], 600)
	}
	if time.Since(s.printed) > 30*time.Second {
		s.shown = nil
		s.printed = time.Now()
	}
	if slices.Equal(lines, s.shown) {
		return
	}
	for i, line := range lines {
		if line != "" && (len(lines) != len(s.shown) || line != s.shown[i]) {
			s.machine.Console("roost: " + line)
		}
	}
	s.machine.Screen(lines)
	s.shown = lines
}

func (s *system) refresh() {
	v := view{
		release: s.release.Ref().String(), settings: s.settings, fingerprint: s.server.Fingerprint(),
		code: s.screen.code, nics: len(s.network.nics()), uplinks: s.network.uplinks(), hub: s.screen.hub.Load(),
	}
	v.status, _ = s.server.Status()
	if found := s.occupied.Load(); found != nil {
		v.occupied = found.disk
	}
	if err := s.network.problem.Load(); err != nil {
		v.problems = append(v.problems, (*err).Error()+"; check that this is the right site's medium")
	}
	if name := s.screen.foreign.Load(); name != nil {
		v.problems = append(v.problems, "this network belongs to site "+*name+", which the medium does not trust")
	}
	s.screen.show(v.lines()...)
}

// view is the content of the screen.
type view struct {
	release, fingerprint, code string
	settings                   *setup.Settings
	status                     setup.Status
	nics                       int
	uplinks                    []setup.Uplink
	hub                        *hubState
	occupied                   string // the disk with an installation
	problems                   []string
}

func row(name, value string) string { return fmt.Sprintf("%-12s %s", name, value) }

func (v *view) lines() []string {
	lines := []string{"Roost installer, " + v.release, ""}
	if v.settings.Site != "" {
		lines = append(lines, row("Site", v.settings.Site))
	}
	lines = append(append(lines, describeUplinks(v.uplinks)...), row("Fingerprint", v.fingerprint))
	if v.code != "" {
		lines = append(lines, row("Code", v.code))
	}
	lines = append(lines, "")
	switch v.status.State {
	case setup.Installing:
		return append(lines, row("Installing", v.status.Detail), row("Next", "leave the machine on"))
	case setup.Installed:
		return append(lines, row("Installed", cmp.Or(v.status.Detail, "restarting")), row("Next", "remove the medium"))
	case setup.Failed:
		lines = append(lines, row("Failed", v.status.Detail))
	}
	problem, next := v.advice()
	for _, text := range append([]string{problem}, v.problems...) {
		if text != "" {
			lines = append(lines, row("Problem", text))
		}
	}
	if v.occupied != "" {
		next = v.occupied + " has an installation, and boots in a minute unless roost site install connects"
	}
	return append(lines, row("Next", next))
}

// advice returns the first obstacle, if there is one, and the next step for the person at the machine.
func (v *view) advice() (problem, next string) {
	switch {
	case v.nics == 0:
		return "the release has found no NIC", "use a wired NIC that Linux supports"
	case len(v.uplinks) == 0:
		return "no NIC has a link", "connect a network cable, and check the switch"
	case len(v.uplinks[0].Addresses) == 0:
		return "no DHCP server has answered", "check that the cable leads to the router"
	case v.settings.Charter == nil:
		address, _, _ := strings.Cut(v.uplinks[0].Addresses[0], "/")
		return "", "on your computer, run: roost site install " + cmp.Or(v.settings.Site, "SITE") + " " + address
	case v.hub == nil:
		return "", "wait for the connection to the hub"
	case v.hub.err != nil:
		return v.hub.err.Error(), "check the Internet connection; the machine keeps trying"
	case v.hub.record.Spent:
		return "this medium has been used or replaced", "read the fingerprint to your administrator"
	case v.hub.record.Site == "":
		return "", "the hub has this machine; read the fingerprint to your administrator"
	}
	return "", "the hub has this machine; leave it on until your administrator has installed it"
}

func describeUplinks(uplinks []setup.Uplink) (lines []string) {
	for _, u := range uplinks[:min(len(uplinks), 4)] {
		addresses := strings.Join(u.Addresses[:min(len(u.Addresses), 2)], ", ")
		lines = append(lines, row("Address", cmp.Or(addresses, "none")+" on "+strings.TrimSpace(u.Name+" "+u.MAC)))
	}
	return lines
}
