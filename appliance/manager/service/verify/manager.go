package verify

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/operation"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Config configures a [Manager]. All fields are required.
type Config struct {
	Store *store.Store
	Host  string // host ID of this controller
	// CheckBMC polls a host's BMC now. Its error is NotFound if the host has none.
	CheckBMC func(ctx context.Context, by store.Actor, host string) (*api.BMC, error)
	Fence    func(ctx context.Context, by store.Actor, host string, want *api.FenceRequest) (*api.HostFencing, error)
	Blockers func(*store.Tx, *api.Host) []api.Blocker // the reasons why the site needs a host now
	Log      *slog.Logger
}

// Manager runs the site's verifications, one at a time.
type Manager struct {
	config  Config
	runner  *operation.Runner
	polls   *poll.Server[*outcome, *task]
	waiting sync.Map // by host ID and task ID, a chan outcome with room for one
}

// New returns a manager.
func New(config Config) *Manager {
	m := &Manager{config: config, polls: poll.NewServer[*outcome, *task]()}
	m.runner = operation.NewRunner(config.Store, operation.Kind{
		Name: api.OperationVerifySite, Records: records{}, Work: m.work,
	})
	return m
}

// OperationSource publishes the verifications as operations.
func (m *Manager) OperationSource() operation.Source {
	source := m.runner.Source()
	source.Cancel = m.cancel
	return source
}

// cancel cancels checks. For a drill, it returns an error that names the command which ends it.
func (m *Manager) cancel(ctx context.Context, by store.Actor, id string) (*api.Operation, error) {
	v, err := m.last(ctx)
	if err != nil {
		return nil, err
	}
	if v.ID == id && v.State == api.Running && v.Drill != nil {
		op := &api.Operation{ID: id, Action: actionDrill}
		return nil, operation.NeverCancelable(op, "roost host unlock "+v.Drill.Name+" ends it")
	}
	return m.runner.Cancel(ctx, by, id)
}

// last returns the last verification without its results. It is empty if there is none.
func (m *Manager) last(ctx context.Context) (v *api.Verification, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		v = lastOf(tx)
		return nil
	})
	return v, err
}

func lastOf(tx *store.Tx) *api.Verification {
	return &cmp.Or(runs().Get(tx, lastRun), &run{}).Verification
}

// Show returns the last verification.
func (m *Manager) Show(ctx context.Context) (out *api.Verification, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		out = lastOf(tx)
		out.Results = []api.CheckResult{}
		for _, h := range hostsInService(tx) {
			if r := results().Peek(tx, h.ID); r != nil {
				out.Results = append(append(out.Results, r.Checks...), r.Drill...)
			}
		}
		return nil
	})
	return out, err
}

func hostsInService(tx *store.Tx) []*api.Host {
	hosts := slices.DeleteFunc(slices.Clone(store.Hosts().Scan(tx)), func(h *api.Host) bool {
		return h.Phase != api.InService
	})
	slices.SortFunc(hosts, func(a, b *api.Host) int { return cmp.Compare(a.Name, b.Name) })
	return hosts
}

// Start starts a verification. A request for checks returns those that are in progress.
func (m *Manager) Start(
	ctx context.Context, by store.Actor, want *api.VerificationRequest,
) (out *api.Verification, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) (err error) {
		out = lastOf(tx)
		if out.State == api.Running {
			if out.Drill == nil && want.Drill == "" {
				return nil
			}
			return &api.Problem{
				Kind: api.Conflict, Detail: "cannot verify the site: a verification is in progress: " + out.Step,
				Hint: "wait for its end; unlocking the host cancels a drill",
			}
		}
		out = &api.Verification{Results: []api.CheckResult{}}
		if want.Drill != "" {
			out.Drill, out.Blockers, err = m.precheck(tx, want)
		}
		if err != nil || want.DryRun {
			return err
		}
		if err := m.begin(tx, by, *out); err != nil {
			return err
		}
		out = lastOf(tx)
		return nil
	})
	return out, err
}

// begin records a verification that has passed its prechecks.
func (m *Manager) begin(tx *store.Tx, by store.Actor, v api.Verification) error {
	v.ID = tx.NextID()
	request := operation.Request{
		ID: v.ID, Action: actionVerify, Subject: "site", Step: "starting", Cancelable: v.Drill == nil,
	}
	if v.Drill != nil {
		request.Action = actionDrill
		request.Subject = "host/" + v.Drill.Host
		request.Detail = "name " + v.Drill.Name
		if len(v.Blockers) > 0 {
			request.Detail += ", although " + api.Reasons(v.Blockers)
		}
		editResults(tx, v.Drill.Host, func(r *hostResults) { r.Drill = nil })
	}
	replaceLastRun(tx, v)
	_, err := m.runner.Begin(tx, by, request)
	return err
}

const maxDetail = 300 // bytes

// stamp completes the results of a host, whose texts may come from that host.
func stamp(tx *store.Tx, h *api.Host, list []api.CheckResult) (out []api.CheckResult) {
	for _, r := range list {
		r.Host = h.ID
		r.Name = h.Name
		r.Time = tx.Now()
		r.Detail = api.Sanitize(r.Detail, maxDetail)
		out = append(out, r)
	}
	return out
}

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: Topic, Serve: m.Serve, Reset: m.polls.Reset}
}

// Run runs while this controller is active.
func (m *Manager) Run(ctx context.Context) error { return m.runner.Run(ctx) }

// work completes the verification in progress. A failed check is a result, so its other errors come from the store and
// are retried.
func (m *Manager) work(ctx context.Context, op *operation.Handle) error {
	for {
		err := m.attempt(ctx, op)
		if err == nil || ctx.Err() != nil || errors.Is(err, operation.ErrCanceled) {
			return err
		}
		m.config.Log.Warn("reconcile failed; retrying", "manager", "verify", "error", err)
		sleep.For(ctx, 5*time.Second)
	}
}

func (m *Manager) attempt(ctx context.Context, op *operation.Handle) error {
	v, err := m.last(ctx)
	switch {
	case err != nil:
		return err
	case v.Drill != nil:
		return m.drill(ctx, v)
	}
	return m.check(ctx, op, v.By)
}

// Serve serves a request of [Topic].
func (m *Manager) Serve(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error) {
	var out outcome
	if json.Unmarshal(in.Status, &out) == nil {
		if waiter, ok := m.waiting.LoadAndDelete(host + "/" + out.ID); ok {
			waiter.(chan outcome) <- out
		}
	}
	return m.polls.Serve(ctx, host, in)
}

// ask sends a host a task, and waits for its outcome. The task remains in force until the next one, or release.
func (m *Manager) ask(ctx context.Context, host string, t task, timeout time.Duration) outcome {
	t.ID = rand.Text()
	waiter := make(chan outcome, 1)
	m.waiting.Store(host+"/"+t.ID, waiter)
	defer m.waiting.Delete(host + "/" + t.ID)
	_ = m.polls.Publish(host, &t) // a plain struct
	select {
	case out := <-waiter:
		return out
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	return outcome{Error: fmt.Sprintf("no result in %s", timeout)}
}

// release cancels the task of a host.
func (m *Manager) release(host string) { _ = m.polls.Publish(host, nil) }
