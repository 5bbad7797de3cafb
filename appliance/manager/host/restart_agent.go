package host

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/images/durable"
	"roost/images/sleep"
)

// restartFile stores the last restart that an operator requested.
const restartFile = "restart.json"

// restartRecord is a requested restart or shutdown, persisted before it begins. It is complete when the boot ID has
// changed.
type restartRecord struct {
	ID    string    `json:"id"`
	Boot  string    `json:"boot"` // ID of the boot to end
	Time  time.Time `json:"time"`
	Now   bool      `json:"now,omitempty"`
	Off   bool      `json:"off,omitempty"`
	Force bool      `json:"force,omitempty"`
}

// Restarts is the [Part] for planned restarts of this host: for a trial boot, for a rollback, or on an operator's
// request, which may also be a shutdown. Before each, it waits for running work and moves workloads away.
type Restarts struct {
	Ask      func(context.Context) api.RestartImpact // returns the impact of a restart now
	Move     func(context.Context) []string          // continues to move workloads, and returns those that remain
	Reboot   func(context.Context) error             // returns an error if the machine does not go down
	PowerOff func(context.Context) error             // likewise
	Files    Files
	Boot     string // ID of this boot
	Log      *slog.Logger

	blocked atomic.Bool
	held    atomic.Bool // the site is shutting down, so only a request without a wait ends this boot

	mu         sync.Mutex // guards the fields below
	record     restartRecord
	disrupt    bool          // the site allows an update or rollback to make data unavailable
	waitReason string        // reason that a restart is waiting; empty if none is
	change     chan struct{} // closed and replaced with each new record
}

// Load reads the last request.
func (r *Restarts) Load() error {
	r.change = make(chan struct{})
	if _, err := durable.ReadJSON(r.Files.Read, restartFile, &r.record); err != nil {
		return fmt.Errorf("cannot read %s: %w", restartFile, err)
	}
	return nil
}

// Apply accepts a requested restart. The site repeats the request until the host reports that it is complete.
func (r *Restarts) Apply(_ context.Context, orders *api.Orders) error {
	r.mu.Lock()
	r.disrupt = orders.Disrupt
	r.mu.Unlock()
	return r.accept(cmp.Or(orders.Restart, orders.Shutdown), orders.Restart == nil)
}

// accept persists a request, which may be nil. A repeated one has no effect, even if off differs.
func (r *Restarts) accept(want *api.Restart, off bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if want == nil || want.ID == r.record.ID && want.Now == r.record.Now && want.Force == r.record.Force {
		return nil
	}
	next := restartRecord{
		ID:    want.ID,
		Boot:  r.Boot,
		Time:  time.Now().UTC().Truncate(time.Second),
		Now:   want.Now,
		Force: want.Force,
		Off:   off,
	}
	if want.ID == r.record.ID { // the same request, now without waiting
		next.Boot = r.record.Boot
		next.Time = r.record.Time
	}
	b, err := json.Marshal(next)
	if err == nil {
		err = r.Files.Write(restartFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", restartFile, err)
	}
	r.record = next
	close(r.change)
	r.change = make(chan struct{})
	return nil
}

// pending returns the requested restart, if it is not complete, and a channel that is closed at the next request.
func (r *Restarts) pending() (*restartRecord, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.record.ID == "" || r.record.Boot != r.Boot {
		return nil, r.change
	}
	record := r.record
	return &record, r.change
}

// overrides reports whether an operator wants a restart without any wait, or despite blockers. The channel is closed
// at the next request.
func (r *Restarts) overrides() (now, force bool, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pending := r.record.ID != "" && r.record.Boot == r.Boot
	return pending && r.record.Now, pending && r.record.Force || r.disrupt, r.change
}

// Held reports whether a shutdown of the site keeps this host from restarting and from moving its workloads.
func (r *Restarts) Held() bool { return r.held.Load() }

// Report adds the ID of the last completed request, and the reason that a restart is waiting.
func (r *Restarts) Report(_ context.Context, report *api.Report) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.record.Boot != r.Boot {
		report.Restarted = r.record.ID
	}
	if r.waitReason != "" {
		report.AddReason(r.waitReason)
	}
	return nil
}

// Run restarts the host whenever an operator requests it, until ctx ends.
func (r *Restarts) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		record, changed := r.pending()
		if record == nil {
			select {
			case <-ctx.Done():
			case <-changed:
			}
			continue
		}
		if r.Await(ctx, record.Time, func() bool { return true }) != nil {
			return nil
		}
		record, _ = r.pending() // another request may have replaced it
		r.Log.Info("restarting or shutting down on request", "id", record.ID, "off", record.Off)
		end := r.Reboot
		if record.Off {
			end = r.PowerOff
		}
		if err := end(ctx); err != nil && ctx.Err() == nil {
			r.Log.Error("cannot restart or shut down, retrying", "error", err)
		}
		sleep.For(ctx, pollInterval)
	}
	return nil
}
