package chrony

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// Machine is the host interface that chrony needs; linux.Machine implements it.
type Machine interface {
	component.Machine
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
}

// Agent runs chrony on this host while its Ceph is clustered and its release has chrony.
type Agent struct {
	Root      string // root directory; / outside of tests
	Machine   Machine
	ID        string // ID of this host
	Contained bool   // the host is a container
	Config    func() (*spec.Config, error)
	Placement func() *api.Placement
	Log       *slog.Logger

	atStart *api.Placement
	polled  time.Time // last query of the sources
}

const (
	interval     = 5 * time.Second
	pollInterval = 2 * time.Minute
)

func (a *Agent) path(name string) string { return filepath.Join("/", a.Root, name) }

// Run reconciles until ctx ends. Failures are logged and retried; the clock's alarms report their effect.
func (a *Agent) Run(ctx context.Context) error {
	if !linux.Exists(a.path("usr/sbin/chronyd")) {
		return nil
	}
	a.atStart = a.Placement()
	for last := ""; ctx.Err() == nil; sleep.Aligned(ctx, interval) {
		if err := a.reconcile(ctx); err == nil {
			last = ""
		} else if err.Error() != last && ctx.Err() == nil {
			last = err.Error()
			a.Log.Warn("cannot run chrony", "error", err)
		}
	}
	return nil
}

func (a *Agent) reconcile(ctx context.Context) error {
	c, err := a.Config()
	if c == nil {
		return err
	}
	placement := a.Placement()
	if c.Ceph == nil || len(servers(placement)) < 2 {
		return a.uninstall(ctx)
	}
	p := planOf(a.ID, placement, a.atStart)
	p.upstream = c.NTP
	p.contained = a.Contained
	if len(p.upstream) == 0 {
		state, _ := os.ReadFile(a.path("run/systemd/netif/state")) // missing until the network is up
		p.upstream = leasedServers(string(state))
	}
	p.ptp = linux.Exists(a.path(linux.PTPFile))
	if p.ptp {
		p.younger = nil
	}
	unit := p.unit()
	if err := errors.Join(p.settings().Write(a.Root), unit.File().Write(a.Root)); err != nil {
		return err
	}
	if err := component.Runs(ctx, a.Machine, a.Root, unit, "active", "activating"); err != nil {
		started, _ := a.Machine.UnitStarted(ctx, unitName) // after an error, the next pass decides
		if started.IsZero() && errors.Is(err, component.ErrOutdated) {
			return nil // the initial step is running, and chronyd has yet to read its settings
		}
		return a.Machine.StartUnit(ctx, unitName)
	}
	return a.recordResponses(ctx)
}

// leasedServers returns the time servers in the state file of systemd-networkd, which has them from DHCP.
func leasedServers(state string) []string {
	for line := range strings.Lines(state) {
		if list, found := strings.CutPrefix(line, "NTP="); found {
			return slices.DeleteFunc(strings.Fields(list), func(server string) bool {
				return strings.Trim(server, "0123456789abcdef.:") != ""
			})
		}
	}
	return nil
}

// recordResponses updates the files in [linux.ChronyDir].
func (a *Agent) recordResponses(ctx context.Context) error {
	if a.Contained || time.Since(a.polled) < pollInterval {
		return nil
	}
	a.polled = time.Now()
	if err := os.MkdirAll(a.path(linux.ChronyDir), 0o755); err != nil {
		return err
	}
	sources, err := a.Machine.Run(ctx, nil, "chronyc", "-c", "-n", "sources")
	if err != nil || !anyReachable(string(sources)) {
		return err
	}
	return os.WriteFile(a.path(linux.ChronyDir+"/synchronized"), nil, 0o644)
}

// anyReachable reports whether a source in the output of chronyc -c sources answered one of its last eight polls.
func anyReachable(sources string) bool {
	for line := range strings.Lines(sources) {
		if fields := strings.Split(line, ","); len(fields) > 5 && fields[5] != "0" {
			return true
		}
	}
	return false
}

// uninstall returns the clock to systemd-timesyncd. The unit file goes last, because it marks this as due.
func (a *Agent) uninstall(ctx context.Context) error {
	unit := a.path(component.UnitDir + "/" + unitName)
	if !linux.Exists(unit) {
		return nil
	}
	if err := a.Machine.StopUnit(ctx, unitName); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(a.path(linux.ChronyDir)), a.Machine.StartUnit(ctx, timesyncd)); err != nil {
		return err
	}
	return os.Remove(unit)
}
