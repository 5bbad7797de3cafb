package group

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/images/durable"
	"roost/images/sleep"
)

const retryInterval = 2 * time.Second

// local is the state of a group on this host. It is stored in /run before each effect, so it ends with the boot.
type local struct {
	status
	Instance assignment `json:"instance"` // assignment of the epoch in status
	Standby  bool       `json:"standby"`  // the standby units may be running
	Order    order      `json:"order"`    // the last one
}

// reported returns the status for the site. An assignment counts from its arrival, because a restored site may have no
// record of it.
func (l local) reported() status {
	if o := l.Order; o.Instance.Epoch > l.Epoch && !o.Stop && !l.runs() {
		return status{Epoch: o.Instance.Epoch, State: api.Starting}
	}
	return l.status
}

// action is the next thing to do for a group.
type action int

const (
	idle action = iota
	adopt
	start
	monitor
	stop
	enterStandby
	leaveStandby
)

// next decides on the next action. current means that the order has arrived since the daemon started.
func (l *local) next(current bool) action {
	switch o := l.Order; {
	case l.runs() && (l.State == api.InstanceStopping || o.Stop || o.Instance.Epoch != l.Epoch):
		return stop
	case l.State == api.InstanceActive && !o.Paused:
		return monitor
	case !current:
	case l.State == api.Starting:
		return start
	case l.Standby && !o.Standby:
		return leaveStandby
	case o.Instance.Epoch > l.Epoch:
		return adopt
	case o.Standby && !o.Paused:
		return enterStandby
	}
	return idle
}

// adopt takes the assignment of the order. If that is a stop already, it only confirms it.
func (l *local) adopt() {
	if o := l.Order; l.next(true) == adopt {
		l.Instance = o.Instance
		l.status = (status{Epoch: o.Instance.Epoch, State: api.Starting})
		if o.Stop {
			l.State = api.InstanceStopped
		}
	}
}

// runner runs one group on this host.
type runner struct {
	definition
	agent *Agent
	log   *slog.Logger

	mu        sync.Mutex // guards the fields below
	state     local
	current   bool
	doing     action
	interrupt context.CancelFunc // ends that action
}

func (r *runner) stateFile() string { return r.agent.path(r.RuntimeDir() + "/state.json") }

func (r *runner) load() error {
	if _, err := durable.ReadJSON(os.ReadFile, r.stateFile(), &r.state); err != nil {
		return fmt.Errorf("cannot read the state of service group %s: %w", r.Name, err)
	}
	return nil
}

func (r *runner) save(state local) error {
	text, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return linux.Replace(r.stateFile(), text, 0o600)
}

func (r *runner) snapshot() local {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}

// update stores a change, and then reports it to the site.
func (r *runner) update(change func(*local)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.state
	next.Faults = maps.Clone(next.Faults)
	change(&next)
	if reflect.DeepEqual(next, r.state) {
		return nil
	}
	if err := r.save(next); err != nil {
		return err
	}
	if next.State != r.state.State {
		r.log.Info("instance changed its state", "state", next.State, "epoch", next.Epoch, "failure", next.Failure)
		if changed := r.agent.config.Changed; changed != nil {
			defer changed(r.Name)
		}
	}
	r.state = next
	r.agent.Wake()
	return nil
}

// accept takes an order, and interrupts an action that it makes obsolete.
func (r *runner) accept(o order) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Order = o
	r.current = true
	if err := r.save(r.state); err != nil { // the site repeats it after a restart of the daemon
		r.log.Warn("cannot store the order", "error", err)
	}
	if r.state.next(true) != r.doing {
		r.interrupt()
	}
}

func (r *runner) run(ctx context.Context) {
	for ctx.Err() == nil {
		step, cancel := context.WithCancel(ctx)
		r.mu.Lock()
		next := r.state.next(r.current)
		instance := r.state.Instance
		r.doing = next
		r.interrupt = cancel
		r.mu.Unlock()
		if err := r.perform(step, next, instance); err != nil && step.Err() == nil {
			r.log.Warn("cannot follow the order; retrying", "error", err)
			sleep.For(step, retryInterval)
		}
		cancel()
	}
}

func (r *runner) perform(ctx context.Context, next action, a assignment) error {
	switch next {
	case adopt:
		return r.update((*local).adopt)
	case start:
		if err := r.start(ctx, a); err != nil {
			return r.fail(ctx, err)
		}
		return r.update(func(l *local) { l.State = api.InstanceActive })
	case monitor:
		return r.fail(ctx, r.monitor(ctx, r.members(a)))
	case stop:
		return r.stop(ctx, a)
	case enterStandby:
		return r.enterStandby(ctx)
	case leaveStandby:
		return r.leaveStandby(ctx)
	}
	<-ctx.Done()
	return nil
}

// fail gives the instance up, unless the action was interrupted.
func (r *runner) fail(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return nil
	}
	return r.update(func(l *local) {
		l.Failure = cause.Error()
		l.AtStart = l.State == api.Starting
		l.State = api.InstanceStopping
	})
}
