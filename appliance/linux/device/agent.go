package device

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// Units runs the unit of the [Binder]; linux.Machine implements it.
type Units interface {
	RunUnit(ctx context.Context, unit string) error
	StopUnit(ctx context.Context, unit string) error
}

// Agent reconciles a running host with its list of devices, and raises their alarms.
type Agent struct {
	Root  string // root directory; / outside of tests
	Units Units
	Host  string // host ID
	Disk  string // system disk

	Config  func() *spec.Config // the configuration in use, or nil; a change yields another pointer
	Drained func() bool         // the host is locked, and its workloads have left
	Uptime  func() (time.Duration, error)
	// Hardware returns the hardware. Unless fresh is set, it may be a minute old.
	Hardware  func(fresh bool) *api.Inventory
	Reconcile func(source string, conditions []api.Condition)
	Changed   chan<- struct{} // receives a value, unless it is full, after each run of the binder
	Log       *slog.Logger

	status atomic.Pointer[status]

	applied request
	pci     []api.Device // devices after the last run
	retryAt time.Time    // zero without problems
}

const (
	unit          = "roost-devices.service"
	interval      = 2 * time.Second
	retryInterval = time.Minute
	passTimeout   = 5 * time.Minute
	// earlyBoot is the time that disks have to appear, and NICs to get a lease.
	earlyBoot = 90 * time.Second
)

// Functions returns the functions that an owner has now.
func (a *Agent) Functions(owner spec.Owner) []Function {
	if s := a.status.Load(); s != nil {
		return s.functionsOf(owner)
	}
	return nil
}

// Run reconciles until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	for ; ctx.Err() == nil; sleep.Aligned(ctx, interval) {
		if c := a.Config(); c != nil {
			a.reconcile(ctx, c)
		}
	}
	return nil
}

// reconcile runs the binder if its input or the hardware has changed, and periodically while there are problems.
func (a *Agent) reconcile(ctx context.Context, c *spec.Config) {
	want := request{Config: c, Host: a.Host, Disk: a.Disk, Drained: a.Drained()}
	changed := false
	if len(c.Devices) > 0 {
		uptime, err := a.Uptime()
		want.Early = err == nil && uptime < earlyBoot
		changed = !slices.Equal(a.pci, a.Hardware(false).PCI)
	}
	if changed || want != a.applied || !a.retryAt.IsZero() && time.Now().After(a.retryAt) {
		s := a.run(ctx, want)
		a.applied = want
		a.retryAt = (time.Time{})
		if len(s.Problems) > 0 {
			a.retryAt = time.Now().Add(retryInterval)
		}
		a.status.Store(s)
		select {
		case a.Changed <- struct{}{}:
		default:
		}
	}
	var conditions []api.Condition
	for _, p := range a.status.Load().Problems {
		k, _ := catalogue.Of(c.Alarms, p.Kind)
		conditions = append(conditions, api.Condition{
			Kind: p.Kind, Entity: "host/" + a.Host + "/device/" + p.Entry.Name, Severity: api.Severity(k.Severity),
			Text: fmt.Sprintf("%s: device %s (%s): %s", c.Hostname, p.Entry.Name, p.Entry.PCI, p.Text),
			Next: k.Remedy[0].Fill(map[string]string{"HOST": c.Hostname}),
		})
	}
	a.Reconcile("devices", conditions)
}

// run runs the binder, unless there is nothing to bind, release or forget.
func (a *Agent) run(ctx context.Context, want request) *status {
	list := want.Config.Devices
	s, err := readStatus(a.Root)
	if err == nil && len(list)+len(s.Devices)+len(s.Held) == 0 &&
		!linux.Exists(filepath.Join(a.Root, historyDir, historyFile)) {
		return s
	}
	if err = writeFile(a.Root, requestFile, want); err == nil {
		err = a.runUnit(ctx)
	}
	a.pci = a.Hardware(true).PCI
	s, readErr := readStatus(a.Root)
	if err = errors.Join(err, readErr); err == nil || ctx.Err() != nil {
		return s
	}
	// Components must not wait for a driver that hangs. The functions of unchanged entries remain.
	a.Log.Error("cannot bind devices", "error", err)
	s.Devices = list
	s.Problems = nil
	s.Functions = slices.DeleteFunc(s.Functions, func(f Function) bool { return !slices.Contains(list, f.Entry) })
	for _, d := range list {
		if !slices.ContainsFunc(s.Functions, func(f Function) bool { return f.Entry == d }) {
			s.Problems = append(s.Problems, problem{d, failed, unit + " did not finish; see its journal"})
		}
	}
	_ = writeFile(a.Root, statusFile, s) // the next run writes it again
	return s
}

func (a *Agent) runUnit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	if err := a.Units.RunUnit(ctx, unit); err != nil {
		return errors.Join(err, a.Units.StopUnit(ctx, unit)) // a failed unit would fail the host
	}
	return nil
}
