package fault

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"roost/appliance/api"
	"roost/images/sleep"
)

const (
	batchWindow    = 20 * time.Millisecond // changes within this window are sent together
	sendBurst      = 10                    // requests sent without delay; after that, one per second
	resyncInterval = time.Minute           // interval of full resyncs, in case the site lost state
	sendTimeout    = 30 * time.Second
	retryInterval  = 2 * time.Second // pause after a failed request

	// startupGrace is the time that all sources get to report once. Until then the agent does not send the list of its
	// sources, from which the site infers that others are gone.
	startupGrace = 10 * time.Minute

	maxBytes = 1 << 20 // maximum size of one source's conditions, and roughly of one request
)

// Site receives the conditions of a host. client.Client implements it.
type Site interface {
	SendAlarms(ctx context.Context, alarms api.HostAlarms) error
}

// Agent is the host side of fault management. It holds the current conditions of each source on the host and keeps the
// site in sync with them. It also takes part in the heartbeat, through which it detects a failover.
type Agent struct {
	site    Site
	log     *slog.Logger
	run     string
	changed chan struct{} // signaled when there may be something to send

	mu       sync.Mutex // guards the fields below
	sources  map[string]*source
	began    time.Time
	resynced time.Time // time when the last full resync started
	serial   int64
	epoch    int64 // epoch of the controller that responded last
}

// source is the state of one producer of conditions, such as a probe.
type source struct {
	conditions []api.Condition
	version    int64 // incremented on each change
	sent       int64 // last version that the site acknowledged
}

// NewAgent returns an agent. Sources may report before it runs.
func NewAgent(site Site, log *slog.Logger) *Agent {
	now := time.Now()
	return &Agent{
		site: site, log: log, run: rand.Text(), changed: make(chan struct{}, 1), sources: map[string]*source{},
		began: now, resynced: now,
	}
}

// Expect registers a source that cannot report yet. The alarms that it raised before the agent started remain active
// until it does.
func (a *Agent) Expect(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sources[name] == nil {
		a.sources[name] = &source{}
	}
}

// Reconcile replaces the conditions of a source; conditions that are no longer listed clear. A source calls it after
// every check. It never blocks or fails: the latest state is sent as soon as the site is reachable.
func (a *Agent) Reconcile(name string, conditions []api.Condition) {
	conditions = bounded(conditions)
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.sources[name]
	if s == nil {
		s = &source{}
		a.sources[name] = s
	} else if s.version > 0 && !isSignificant(s.conditions, conditions) {
		s.conditions = conditions // sent with the next full resync
		return
	}
	s.conditions = conditions
	s.version++
	a.signal()
}

// Conditions returns the current conditions of all sources.
func (a *Agent) Conditions() (all []api.Condition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.sources {
		all = append(all, s.conditions...)
	}
	return bounded(all)
}

func (a *Agent) signal() {
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// bounded sorts conditions, most severe first, and truncates them to maxBytes.
func bounded(conditions []api.Condition) []api.Condition {
	conditions = slices.Clone(conditions)
	slices.SortFunc(conditions, func(a, b api.Condition) int {
		return cmp.Or(
			cmp.Compare(b.Severity.Rank(), a.Severity.Rank()), strings.Compare(a.Kind, b.Kind),
			strings.Compare(a.Entity, b.Entity),
		)
	})
	size := 0
	for i := range conditions {
		size += sizeOf(&conditions[i])
		if size > maxBytes {
			return conditions[:i]
		}
	}
	return conditions
}

func sizeOf(c *api.Condition) int {
	return 100 + len(c.Kind) + len(c.Entity) + len(c.Text) + len(c.Next)
}

// isSignificant reports whether a change must be sent at once. A change of only the numbers in a text can wait,
// because values such as CPU usage differ on every check.
func isSignificant(before, now []api.Condition) bool {
	return !slices.EqualFunc(before, now, func(a, b api.Condition) bool {
		if a.Kind != custom {
			a.Text = withoutDigits(a.Text)
			b.Text = withoutDigits(b.Text)
		}
		a.Since = time.Time{}
		b.Since = time.Time{}
		return a == b
	})
}

func withoutDigits(text string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, text)
}

// Report adds nothing, because the agent sends its conditions in requests of its own.
func (a *Agent) Report(context.Context, *api.Report) error { return nil }

// Apply starts a full resync after a failover, and periodically. Doing so right after a heartbeat avoids an extra
// wakeup of the controller.
func (a *Agent) Apply(_ context.Context, o *api.Orders) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if o.Epoch != a.epoch || time.Since(a.resynced) >= resyncInterval {
		a.epoch = o.Epoch
		a.resynced = time.Now()
		a.resync()
	}
	return nil
}

// resync marks all sources as unsent.
func (a *Agent) resync() {
	for _, s := range a.sources {
		s.sent = 0
	}
	a.signal()
}

// Run sends changes to the site until ctx is canceled.
func (a *Agent) Run(ctx context.Context) error {
	limiter := rate.NewLimiter(rate.Every(time.Second), sendBurst)
	var failed error
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-a.changed:
			sleep.For(ctx, batchWindow)
			if limiter.Wait(ctx) != nil {
				continue // ctx ended
			}
			err := a.send(ctx)
			switch {
			case ctx.Err() != nil:
			case err != nil && failed == nil:
				a.log.Warn("cannot send alarms to the site; retrying", "error", err)
			case err == nil && failed != nil:
				a.log.Info("sending alarms to the site works again")
			}
			failed = err
			if err != nil {
				a.signal()
				sleep.For(ctx, retryInterval)
			}
		}
	}
	return nil
}

// send sends all unsent sources, in as many requests as needed. Each source is sent at most once per call, so that one
// that changes constantly cannot bypass the rate limit.
func (a *Agent) send(ctx context.Context) error {
	done := map[string]bool{}
	for {
		request, versions := a.next(done)
		if len(versions) == 0 {
			return nil
		}
		limited, cancel := context.WithTimeout(ctx, sendTimeout)
		err := a.site.SendAlarms(limited, request)
		cancel()
		if err != nil {
			return err
		}
		a.mu.Lock()
		for name, version := range versions {
			a.sources[name].sent = version
			done[name] = true
		}
		a.mu.Unlock()
	}
}

// next builds the next request from the unsent sources that are not in done, and returns the version of each.
func (a *Agent) next(done map[string]bool) (request api.HostAlarms, versions map[string]int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.serial++
	request = api.HostAlarms{Schema: 1, Run: a.run, Serial: a.serial, Now: time.Now()}
	versions = map[string]int64{}
	names := slices.Sorted(maps.Keys(a.sources))
	if time.Since(a.began) >= startupGrace {
		request.Names = names
	}
	size := 0
	for _, name := range names {
		s := a.sources[name]
		if s.sent == s.version || done[name] {
			continue
		}
		for i := range s.conditions {
			size += sizeOf(&s.conditions[i])
		}
		if len(versions) > 0 && size > maxBytes {
			break
		}
		versions[name] = s.version
		request.Sources = append(request.Sources, api.AlarmSource{Name: name, Conditions: s.conditions})
	}
	return request, versions
}
