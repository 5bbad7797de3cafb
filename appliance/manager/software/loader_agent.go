package software

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/images"
	"roost/images/sleep"
	"roost/updater"
)

// Intervals between checks of both EFI system partitions, when nothing changes.
const (
	loaderCheckInterval = 24 * time.Hour
	loaderRetryInterval = 10 * time.Minute
)

// LoaderEngine is the part of the update engine that maintains the boot loader; *updater.Updater implements it.
type LoaderEngine interface {
	Status() updater.State
	ReconcileLoader(context.Context) (updater.LoaderStatus, error)
	ArmLoader(ctx context.Context, afterAddons bool) (bool, error)
	ClearLoader(images.Digest) error
}

// LoaderAgent maintains this host's boot loader and rescue partition, and raises their alarms. It tries a new loader
// when an operator restarts the host. It restarts the host itself only during the host's turn in an update.
type LoaderAgent struct {
	Engine  LoaderEngine
	Decided func() bool // reports whether this boot is not an open trial of add-ons
	// Await returns nil when the host may restart, or an error once wanted is false.
	Await      func(ctx context.Context, since time.Time, wanted func() bool) error
	Restart    func(context.Context) error
	Resume     func(context.Context) error // lets workloads return if no restart follows Await
	Reconcile  func(source string, conditions []api.Condition)
	Host, Name string // ID and name of the host
	Log        *slog.Logger

	work     sync.Mutex // held while the engine works; guards the fields below
	checked  string     // state of the update at the last check
	due      time.Time  // time of the next check
	stopping bool       // a restart has begun, and a check would cancel its trial

	mu        sync.Mutex // guards the fields below
	status    api.BootLoader
	turn      bool // the site waits for the restart
	reported  bool // the last report had the state trial
	announced bool // the site has answered that report
	cleared   bool // an operator has cleared the failure
}

// Report adds the status of the loader. It must follow [Agent.Report].
func (a *LoaderAgent) Report(_ context.Context, r *api.Report) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	status := a.status
	status.State = cmp.Or(status.State, api.LoaderChecking)
	a.reported = a.turn && status.State == api.LoaderPending && r.Software.Phase == api.UpdateCommitted
	if a.reported {
		status.State = api.LoaderTrial
	}
	r.Software.Loader = &status
	return nil
}

// Apply notes the orders for Run.
func (a *LoaderAgent) Apply(_ context.Context, orders *api.Orders) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.turn = orders.RestartForLoader && orders.Wanted == nil // the site omits a release that the host runs
	a.announced = a.turn && a.reported
	a.cleared = slices.Contains(orders.Cleared, a.status.Refused)
	return nil
}

// MayRestart reports whether the host's update may still restart it for the loader, so that it must remain drained.
func (a *LoaderAgent) MayRestart() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.turn && (a.status.State == "" || a.status.State == api.LoaderPending)
}

// Run maintains the loader until ctx ends.
func (a *LoaderAgent) Run(ctx context.Context) error {
	for {
		if a.check(ctx) && a.expected() {
			a.takeTurn(ctx)
		}
		if !sleep.Aligned(ctx, 5*time.Second) {
			return nil
		}
	}
}

// Before returns restart preceded by the preparation of a pending trial.
func (a *LoaderAgent) Before(restart func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		a.check(ctx)
		a.work.Lock()
		defer a.work.Unlock()
		a.arm(ctx, true)
		return a.stop(ctx, restart)
	}
}

// expected reports whether the site expects the restart now.
func (a *LoaderAgent) expected() bool {
	committed := a.Engine.Status().Phase == updater.Committed
	a.mu.Lock()
	defer a.mu.Unlock()
	return committed && a.announced && a.status.State == api.LoaderPending
}

func (a *LoaderAgent) takeTurn(ctx context.Context) {
	err := a.Await(ctx, time.Now(), a.expected)
	a.work.Lock()
	defer a.work.Unlock()
	if err == nil && a.arm(ctx, false) {
		a.Log.Info("restarting to try the boot loader")
		err = a.stop(ctx, a.Restart)
	}
	if !a.stopping && ctx.Err() == nil {
		a.Log.Warn("not restarting for the boot loader", "error", errors.Join(err, a.Resume(ctx)))
	}
}

// arm reports whether the next boot tries the loader. The caller holds work.
func (a *LoaderAgent) arm(ctx context.Context, afterAddons bool) bool {
	status, _ := a.current()
	if status.State != api.LoaderPending || a.stopping {
		return false
	}
	armed, err := a.Engine.ArmLoader(ctx, afterAddons)
	a.due = (time.Time{})
	if err != nil { // the failure is not recorded, but must end the turn
		status.State = api.LoaderFailed
		status.Error = err.Error()
		a.due = time.Now().Add(loaderRetryInterval)
		a.publish(status)
	}
	return armed
}

func (a *LoaderAgent) stop(ctx context.Context, restart func(context.Context) error) error {
	err := restart(ctx)
	a.stopping = a.stopping || err == nil
	return err
}

// check reconciles the loader if that is due, and reports whether the host is free to try one.
func (a *LoaderAgent) check(ctx context.Context) bool {
	a.work.Lock()
	defer a.work.Unlock()
	update := a.Engine.Status()
	if a.stopping || update.Phase.Busy() || !a.Decided() {
		return false
	}
	status, cleared := a.current()
	if cleared && a.Engine.ClearLoader(status.Refused) == nil { // otherwise the site repeats the order
		a.due = time.Time{}
	}
	if inputs := fmt.Sprint(update.Phase, update.Since); inputs != a.checked || !time.Now().Before(a.due) {
		found, err := a.Engine.ReconcileLoader(ctx)
		if errors.Is(err, updater.ErrBusy) || ctx.Err() != nil {
			return false
		}
		a.checked = inputs
		a.due = time.Now().Add(loaderCheckInterval)
		if err != nil {
			a.due = time.Now().Add(loaderRetryInterval)
		}
		status = describeLoader(found, err)
	}
	a.publish(status)
	return true
}

func (a *LoaderAgent) current() (status api.BootLoader, cleared bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.status, a.cleared && a.status.Refused != ""
}

func describeLoader(s updater.LoaderStatus, err error) api.BootLoader {
	out := api.BootLoader{State: api.LoaderCurrent, Version: s.Version, Digest: s.Digest, Refused: s.Refused,
		RescueReady: s.RescueReady, RescueBoot: s.RescueBoot}
	switch {
	case err != nil:
		out.State = api.LoaderFailed
		out.Error = err.Error()
	case s.Refused != "":
		out.State = api.LoaderFailed
		out.Error = s.Reason
	case s.Pending:
		out.State = api.LoaderPending
	}
	return out
}

// publish sets the status for reports, and the alarms.
func (a *LoaderAgent) publish(s api.BootLoader) {
	a.mu.Lock()
	a.status = s
	turn := a.turn
	a.mu.Unlock()
	var list []api.Condition
	add := func(id, text, next string) {
		kind, _ := catalogue.Get(id)
		list = append(list, api.Condition{
			Kind: id, Entity: "host/" + a.Host, Severity: api.Severity(kind.Severity), Text: a.Name + ": " + text,
			Next: "roost host " + next + " " + a.Name,
		})
	}
	switch {
	case s.State == api.LoaderPending && !turn:
		add("loader-outdated", "the next restart tries the boot loader of its release", "restart")
	case s.Refused != "":
		add("loader-failed", "it keeps its boot loader, because "+s.Error, "clear")
	case s.State == api.LoaderFailed:
		add("loader-failed", s.Error, "logs")
	}
	if s.RescueBoot {
		add("rescue-partition-booted", "the firmware booted the rescue partition instead of the primary one", "show")
	}
	a.Reconcile("loader", list)
}
