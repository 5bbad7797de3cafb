package ups

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/manager/host"
	"roost/appliance/spec"
	"roost/images/durable"
	"roost/images/sleep"
)

const (
	outageFile = "outage.json"

	readInterval = 2 * time.Second
	calmInterval = 4 * time.Second // replaces readInterval on mains, except on controllers
	readTimeout  = 2 * time.Second
	cycleTimeout = 15 * time.Second
)

// Device is the access to a UPS; [NUT] implements it.
type Device interface {
	Reconcile(ctx context.Context, c *spec.UPS, retry bool) error
	Read(ctx context.Context, c *spec.UPS) api.UPSStatus
	Cycle(ctx context.Context) error
}

// Agent follows the UPS on one host.
type Agent struct {
	Root      string           // root directory; / outside of tests
	Boot      string           // ID of this boot
	Files     host.Files       // state directory
	Config    func() *spec.UPS // returns the setting in use, or nil
	Device    Device           // nil except on a controller
	Peers     func(context.Context) []api.UPSStatus
	Shutdowns *host.SiteShutdowns
	Uptime    func() (time.Duration, error)
	Log       *slog.Logger

	recovered chan struct{} // closed when workloads may start

	mu      sync.Mutex // guards the fields below
	state   state
	own     api.UPSStatus // last reading of Device
	reading api.UPSStatus // last reading of any controller
	cycled  bool          // this controller has made the UPS cycle
	waited  time.Duration // uptime at which workloads have started again in this boot
	failure string        // last error that was logged
}

// outageRecord is persisted when a shutdown for an outage begins, and replaced when workloads start again.
type outageRecord struct {
	Boot string `json:"boot,omitempty"` // ID of the boot that the shutdown ends
	recovery

	Resumed string        `json:"resumed,omitempty"` // ID of the boot in which workloads have started again
	Waited  time.Duration `json:"waited,omitempty"`  // uptime at that moment
}

// Load determines whether an outage has ended an earlier boot.
func (a *Agent) Load() error {
	a.recovered = make(chan struct{})
	a.own = unknown("the UPS has not been read yet")
	a.reading = a.own
	var record outageRecord
	if _, err := durable.ReadJSON(a.Files.Read, outageFile, &record); err != nil {
		return fmt.Errorf("cannot read %s: %w", outageFile, err)
	}
	if record.Boot != "" && record.Boot != a.Boot {
		a.state = state{phase: recovering, recovery: record.recovery}
		return nil
	}
	if record.Resumed == a.Boot {
		a.waited = record.Waited
	}
	close(a.recovered)
	return nil
}

// HeldUntil returns the last uptime at which an outage has kept workloads from running, given the current one.
func (a *Agent) HeldUntil(uptime time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state.phase != running {
		return uptime
	}
	return a.waited
}

// AfterRecovery returns a loop that begins only when workloads may start.
func (a *Agent) AfterRecovery(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-a.recovered:
			return run(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// Report adds whether the release has NUT, and the reason that workloads wait.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	if linux.Exists(filepath.Join(a.Root, linux.NUTDir, "upsd")) {
		r.Supports = append(r.Supports, api.UPSDrivers)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.Config(); c != nil && a.state.phase == recovering {
		r.AddReason("workloads wait after a power outage: " + a.state.waitReason(c))
	}
	return nil
}

// Run reads the UPS and acts on its state until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() { // a device that hangs must not delay the decisions
		for ctx.Err() == nil {
			sleep.Aligned(ctx, a.read(ctx))
		}
	})
	for ctx.Err() == nil {
		sleep.Aligned(ctx, a.decide())
	}
	return nil
}

// read takes the next reading, and has the UPS cycle when that is due. It returns the time until the next call.
func (a *Agent) read(ctx context.Context) time.Duration {
	c := a.Config()
	var readings []api.UPSStatus
	if a.Device != nil {
		readings = append(readings, a.readDevice(ctx, c))
	}
	if c == nil {
		return calmInterval
	}
	limited, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	reading := merge(append(readings, a.Peers(limited)...))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reading = reading
	if a.Device == nil && reading.Source == api.OnMains && a.state.phase == running {
		return calmInterval
	}
	return readInterval
}

func (a *Agent) readDevice(ctx context.Context, c *spec.UPS) api.UPSStatus {
	a.mu.Lock()
	retry := !hasContact(a.reading)
	a.mu.Unlock()
	limited, cancel := context.WithTimeout(ctx, cycleTimeout)
	defer cancel()
	err := a.Device.Reconcile(limited, c, retry)
	own := unknown("the site has no UPS")
	if c != nil {
		limited, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		own = a.Device.Read(limited, c)
	}
	if err != nil && !hasContact(own) {
		own = unknown("cannot run the driver: " + err.Error())
	}
	if own.Source == api.OnBattery {
		a.cycleIfDue(ctx)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	own.Cycling = a.cycled
	a.own = own
	return own
}

func (a *Agent) cycleIfDue(ctx context.Context) {
	if order, _ := a.Shutdowns.Current(); !a.snapshot().shouldCycle(order) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cycleTimeout)
	defer cancel()
	err := a.Device.Cycle(ctx)
	a.mu.Lock()
	defer a.mu.Unlock()
	if err != nil {
		a.logOnceLocked("the hosts restart instead of powering off", err)
		return
	}
	a.Log.Info("the UPS will cycle its output", "after", offDelay)
	a.cycled = true
	a.state = a.state.cycled()
}

// decide advances the state by one tick, and acts on it. It returns the time until the next call.
func (a *Agent) decide() time.Duration {
	c := a.Config()
	order, _ := a.Shutdowns.Current()
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.state
	interval := tick
	switch {
	case c != nil:
		a.state = a.state.step(a.reading, c)
	case before.phase == stopping: // the setting was removed meanwhile
		a.state.announce = 0
	default:
		a.state = state{}
		a.reading = unknown("the UPS has not been read yet")
		interval = calmInterval
	}
	if now := a.state.last; hasContact(now) && now.Source != before.last.Source {
		a.Log.Info("the UPS supplies the hosts", "state", now.String())
	}
	if before.phase == recovering && a.state.phase == running {
		a.resumeLocked()
	}
	alone := order.ID == "" && a.state.overdue()
	if a.state.phase != stopping && (order.Outage || alone) {
		a.state.phase = stopping
		a.storeLocked(outageRecord{Boot: a.Boot, recovery: a.state.nextBoot()})
	}
	if alone {
		a.Log.Warn("shutting down without an order of the site", "ups", a.state.last.String())
		a.logOnceLocked("a restart of the daemon would end the shutdown", a.Shutdowns.BeginAlone(shutdownTimeout(c)))
	}
	if a.Device != nil && c != nil {
		a.logOnceLocked("the control plane cannot read the UPS", a.publishLocked(c))
	}
	return interval
}

func (a *Agent) resumeLocked() {
	a.Log.Info("starting workloads after a power outage")
	uptime, err := a.Uptime()
	a.logOnceLocked("a release on trial may be rolled back", err)
	a.waited = uptime
	a.storeLocked(outageRecord{Resumed: a.Boot, Waited: uptime})
	close(a.recovered)
}

// MayPowerOff is called at the end of a shutdown for an outage. It reports whether the UPS will cycle its output, and
// so start this host again. Otherwise the host must restart.
func (a *Agent) MayPowerOff(ctx context.Context) bool {
	for waited := time.Duration(0); !a.snapshot().mayEnd(waited) && sleep.For(ctx, tick); {
		waited += tick
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.storeLocked(outageRecord{Boot: a.Boot, recovery: a.state.nextBoot()})
	return a.state.cycling
}

func (a *Agent) snapshot() state {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state
}

// storeLocked only logs a failure, because a full or broken disk must not delay a shutdown.
func (a *Agent) storeLocked(record outageRecord) {
	text, err := json.Marshal(record)
	if err == nil {
		err = a.Files.Write(outageFile, append(text, '\n'))
	}
	a.logOnceLocked("the next boot may start workloads at the wrong time", err)
}

func (a *Agent) logOnceLocked(effect string, err error) {
	if err != nil && err.Error() != a.failure {
		a.failure = err.Error()
		a.Log.Error(effect, "error", err)
	}
}

func (a *Agent) publishLocked(c *spec.UPS) error {
	v := view{Own: a.own, Site: a.reading, Due: a.state.due(), WasOnBattery: a.state.last.Source == api.OnBattery}
	if a.state.phase == recovering {
		v.Waiting = a.state.waitReason(c)
	}
	return v.write(a.Root)
}
