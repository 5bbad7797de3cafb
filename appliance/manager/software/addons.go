package software

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/store"
	"roost/images/sleep"
	"roost/updater"
)

// checkAddons rejects a release that would take a selected kernel add-on from one of the hosts.
func checkAddons(tx *store.Tx, release *api.Release, hosts []*api.Host) *api.Problem {
	for _, h := range hosts {
		config := store.Configs().Peek(tx, h.ID)
		running := h.Software.Running
		if config == nil || running == nil {
			continue
		}
		for _, name := range config.Addons() {
			err := release.Declaration.CheckAddon(name)
			if err == nil || running.Declaration.CheckAddon(name) != nil {
				continue
			}
			remedy := "remove it from kernelAddons"
			if name == config.CPU.IsolationAddon() {
				remedy = "unset processors.isolate" // frozen: JSON name
			}
			return &api.Problem{
				Kind: api.Conflict, Detail: fmt.Sprintf("it has %v, and host %s uses that add-on", err, h.Name),
				Hint: "add it to kernel.addons in the recipe, or " + remedy + " in the configuration",
			}
		}
	}
	return nil
}

// AddonAgent applies the kernel add-ons that this host's configuration selects, and raises their alarms. It restarts
// the host only to end a failed trial.
type AddonAgent struct {
	Engine     *updater.Updater            // its Addons must be set
	Reach      func(context.Context) error // returns nil if operators can manage the host
	Restart    func(context.Context) error
	Reconcile  func(source string, conditions []api.Condition)
	Host, Name string // ID and name of the host
	Log        *slog.Logger

	decided atomic.Bool // this boot is not, or no longer, a trial of add-ons

	mu      sync.Mutex // guards the fields below
	applied string     // inputs of the last complete round
}

// Decided reports whether this boot is known not to be an open trial of add-ons.
func (a *AddonAgent) Decided() bool { return a.decided.Load() }

// Run calls Sync until ctx ends.
func (a *AddonAgent) Run(ctx context.Context) error {
	for {
		pause := 5 * time.Second
		if err := a.Sync(ctx); err != nil && ctx.Err() == nil {
			a.Log.Error("cannot apply the kernel add-ons, retrying", "error", err)
			pause = time.Minute
		}
		if !sleep.Aligned(ctx, pause) {
			return nil
		}
	}
}

// Before returns stop preceded by Sync, so that a restart right after a change of the configuration applies it.
func (a *AddonAgent) Before(stop func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := a.Sync(ctx); err != nil {
			a.Log.Error("cannot apply the kernel add-ons before the host stops", "error", err)
		}
		return stop(ctx)
	}
}

// Sync reconciles the add-ons. It mounts the EFI system partition only during a trial, and after a change of the
// selection or of the update.
func (a *AddonAgent) Sync(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	selected, _ := a.Engine.Addons.Selected() // the engine returns this error after it has decided a trial
	update := a.Engine.Status()
	inputs := fmt.Sprint(selected, update.Phase, update.Since)
	if update.Phase.Busy() {
		inputs = "updating"
	}
	if inputs == a.applied {
		return nil
	}
	a.applied = ""
	status, err := a.Engine.ReconcileAddons(ctx, a.probe(ctx))
	a.Reconcile("addons", a.conditions(selected, status, err))
	switch {
	case status.Reboot:
		return errors.Join(err, a.Restart(ctx))
	case err == nil && !status.Trial:
		a.applied = inputs
		a.decided.Store(true)
	}
	return err
}

// probe calls Reach during a trial.
func (a *AddonAgent) probe(ctx context.Context) error {
	facts, err := a.Engine.Host.Facts(ctx)
	if err != nil {
		return err
	}
	if !facts.Started.Addons || a.Decided() {
		a.decided.Store(true)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	return a.Reach(ctx)
}

func (a *AddonAgent) conditions(selected []string, status updater.AddonStatus, err error) (list []api.Condition) {
	add := func(id, text, next string) {
		kind, _ := catalogue.Get(id)
		list = append(list, api.Condition{
			Kind: id, Entity: "host/" + a.Host, Severity: api.Severity(kind.Severity), Text: a.Name + ": " + text,
			Next: next,
		})
	}
	if status.Pending {
		add("kernel-addons-pending", fmt.Sprintf("the kernel add-ons change to %v at the next restart", selected),
			"roost host restart "+a.Name)
	}
	var problems []string
	if f := status.Failure; f != nil {
		problems = append(problems,
			fmt.Sprintf("the kernel add-ons %v were rolled back, because %s", f.Names, f.Reason))
	}
	for _, name := range selected {
		if missing := a.Engine.Declaration.CheckAddon(name); missing != nil {
			problems = append(problems, "its release has "+missing.Error())
		} else if slices.Contains(status.Unloaded, name) {
			problems = append(problems, "the firmware did not load the kernel add-on "+name)
		}
	}
	if err != nil && len(selected) > 0 {
		problems = append(problems, err.Error())
	}
	if len(problems) > 0 {
		add("kernel-addons-failed", strings.Join(problems, "; "), "roost host config "+a.Name+" --edit")
	}
	return list
}
