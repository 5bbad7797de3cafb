package verify

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/store"
	"roost/images/sleep"
)

// runs holds the last verification, without its results.
func runs() store.Table[api.Verification] { return store.TableOf[api.Verification]("verification") }

const lastRun = "last"

// results holds the results of each host.
func results() store.Table[hostResults] { return store.TableOf[hostResults]("verification-results") }

type hostResults struct {
	Checks []api.CheckResult `json:"checks,omitempty"`
	Drill  []api.CheckResult `json:"drill,omitempty"`
}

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
	config    Config
	polls     *poll.Server[*outcome, *task]
	requested chan struct{}
	waiting   sync.Map // by host ID and task ID, a chan outcome with room for one
}

// New returns a manager.
func New(config Config) *Manager {
	return &Manager{config: config, polls: poll.NewServer[*outcome, *task](), requested: make(chan struct{}, 1)}
}

// Show returns the last verification.
func (m *Manager) Show(ctx context.Context) (out *api.Verification, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		out = cmp.Or(runs().Get(tx, lastRun), &api.Verification{})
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
		if out = runs().Get(tx, lastRun); out != nil && out.State == api.Running {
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
		out.ID, out.State, out.Step, out.By, out.Started = tx.NextID(), api.Running, "starting", by.Name, tx.Now()
		runs().PutAs(tx, lastRun, out)
		if out.Drill == nil {
			tx.Audit(by, "verify site", "site", "")
			return nil
		}
		editResults(tx, out.Drill.Host, func(r *hostResults) { r.Drill = nil })
		detail := "name " + out.Drill.Name
		if len(out.Blockers) > 0 {
			detail += ", although " + api.Reasons(out.Blockers)
		}
		tx.Audit(by, "drill host", "host/"+out.Drill.Host, detail)
		return nil
	})
	select {
	case m.requested <- struct{}{}:
	default:
	}
	return out, err
}

func editResults(tx *store.Tx, host string, edit func(*hostResults)) {
	r := cmp.Or(results().Get(tx, host), &hostResults{})
	edit(r)
	results().PutAs(tx, host, r)
}

const maxDetail = 300 // bytes

// stamp completes the results of a host, whose texts may come from that host.
func stamp(tx *store.Tx, h *api.Host, list []api.CheckResult) (out []api.CheckResult) {
	for _, r := range list {
		r.Host, r.Name, r.Time, r.Detail = h.ID, h.Name, tx.Now(), api.Sanitize(r.Detail, maxDetail)
		out = append(out, r)
	}
	return out
}

// Run runs while this controller is active.
func (m *Manager) Run(ctx context.Context) error {
	epoch, err := m.config.Store.Epoch(ctx)
	for ; err != nil; epoch, err = m.config.Store.Epoch(ctx) {
		if !sleep.For(ctx, time.Second) {
			return nil
		}
	}
	m.polls.Reset(epoch)
	defer m.polls.Reset(0)
	for ctx.Err() == nil {
		var retry <-chan time.Time
		if err := m.reconcile(ctx); err != nil && ctx.Err() == nil {
			m.config.Log.Warn("reconcile failed; retrying", "manager", "verify", "error", err)
			retry = time.After(5 * time.Second)
		}
		select {
		case <-m.requested:
		case <-retry:
		case <-ctx.Done():
		}
	}
	return nil
}

// reconcile completes the verification in progress.
func (m *Manager) reconcile(ctx context.Context) error {
	var v *api.Verification
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		v = runs().Get(tx, lastRun)
		return nil
	})
	switch {
	case err != nil || v == nil || v.State != api.Running:
		return err
	case v.Drill != nil:
		return m.drill(ctx, v)
	}
	return m.check(ctx, v)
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
