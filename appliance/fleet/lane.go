package fleet

import (
	"context"
	"errors"
	mathrand "math/rand/v2"
	"net/http"
	"time"

	"roost/appliance/api"
)

// lane holds the hub's task of one kind, and the progress on it that need not survive a restart. Its fields are
// guarded by the manager's mutex.
type lane struct {
	wake signal

	task     *api.Task
	progress *api.TaskStatus    // status until the task begins
	refusal  error              // why the site does not accept the task
	cancel   context.CancelFunc // ends the preparation of the task; may be nil
}

// assign sets the task that the hub wants, which may be nil.
func (l *lane) assign(task *api.Task) {
	if l.task != nil && (task == nil || task.ID != l.task.ID) {
		l.forget()
	}
	if l.task == nil || l.task.MayBegin != task.MayBegin {
		l.wake.notify()
	}
	l.task = task
}

func (l *lane) forget() {
	if l.cancel != nil {
		l.cancel()
	}
	l.task = nil
	l.progress = nil
	l.refusal = nil
	l.cancel = nil
}

// status returns the progress to report, given the last task that has begun.
func (l *lane) status(begun *Task) *api.TaskStatus {
	if begun != nil && (l.progress == nil || l.progress.ID == begun.ID || begun.State == api.TaskUpdating) {
		return &begun.TaskStatus
	}
	return l.progress
}

// refusalError means that a task is not acceptable, however often it is tried.
type refusalError struct{ error }

// runLane calls reconcile until ctx ends. After an error, it waits longer.
func (m *Manager) runLane(ctx context.Context, l *lane, reconcile func(context.Context) error) {
	for delay := time.Duration(0); l.wake.wait(ctx, delay); {
		delay = m.config.Timing.Poll
		if err := reconcile(ctx); err != nil {
			if !api.Busy.In(err) && !errors.Is(err, errNoLink) {
				m.warn(ctx, "cannot carry out a task of the hub; retrying", err)
			}
			delay = m.config.Timing.Retry/2 + mathrand.N(m.config.Timing.Retry)
		}
	}
}

// prepare calls f for the lane's task, unless it was refused or has begun before. f's context ends if the hub
// withdraws the task. An error of f is reported to the hub.
func (m *Manager) prepare(ctx context.Context, l *lane, last *Task, f func(context.Context, *api.Task) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m.mu.Lock()
	task := l.task
	refused := l.refusal != nil
	l.cancel = cancel
	m.mu.Unlock()
	if task == nil || refused || last != nil && last.ID == task.ID {
		return nil
	}
	err := f(ctx, task)
	if err == nil || ctx.Err() != nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.report.notify()
	status := api.TaskStatus{ID: task.ID, State: api.TaskStaging, Reason: api.Sanitize(err.Error(), maxReason)}
	status.Queued = api.Busy.In(err)
	if l.progress != nil {
		status.State = l.progress.State
	}
	if l.task == nil || l.task.ID != task.ID {
		return nil
	}
	l.progress = &status
	if errors.As(err, new(refusalError)) {
		l.refusal = err
		status.State = api.TaskFailed
	}
	return err
}

const maxReason = 500 // bytes

// setProgress reports the state of a task that has not begun.
func (m *Manager) setProgress(l *lane, task *api.Task, state api.TaskState, reason string) {
	m.setStatus(l, api.TaskStatus{ID: task.ID, State: state, Reason: reason})
}

func (m *Manager) setStatus(l *lane, status api.TaskStatus) {
	m.mu.Lock()
	defer m.mu.Unlock()
	status.Reason = api.Sanitize(status.Reason, maxReason)
	if l.task != nil && l.task.ID == status.ID && (l.progress == nil || *l.progress != status) {
		l.progress = &status
		m.report.notify()
	}
}

var errNoLink = errors.New("the link to the hub is down")

// begin asks the hub for permission, and records the task. One task runs at a time.
func (m *Manager) begin(ctx context.Context, l *lane, id, action string, record func(*Record, api.TaskStatus)) error {
	m.working.Lock()
	defer m.working.Unlock()
	r, err := m.load(ctx)
	if err != nil {
		return err
	}
	if r.Update.busy() || r.Configure.busy() {
		return api.Busy.Errorf("another task of the hub is in progress")
	}
	if r.Move != nil {
		return api.Busy.Errorf("the site is moving to another fleet")
	}
	s := m.linked()
	if s == nil {
		return errNoLink
	}
	if err := s.Do(ctx, http.MethodPost, "/v1/link/begin", api.TaskRequest{ID: id}, nil); err != nil {
		return err
	}
	defer l.wake.notify()
	return m.change(context.WithoutCancel(ctx), hub(), action, func(r *Record) error {
		record(r, api.TaskStatus{ID: id, State: api.TaskUpdating})
		return nil
	})
}
