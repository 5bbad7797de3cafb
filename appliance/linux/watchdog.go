package linux

import (
	"log/slog"
	"slices"
	"sync"
	"time"
)

// Deadlines of the daemon's loops. A part that needs longer for one action sets its own.
const (
	RoundLimit  = 5 * time.Minute  // limit for a loop that runs at least once a minute
	UpdateLimit = 30 * time.Minute // limit for one update action; reset with each block written
)

// Watchdog tracks whether the daemon is making progress. Each part sets a deadline for its next report. If one misses
// it, the daemon stops pinging systemd's watchdog, and systemd kills it with a goroutine dump and restarts it.
//
// A plain timer would not do: it keeps running while a loop hangs in a call or two loops deadlock.
type Watchdog struct {
	now func() time.Time
	log *slog.Logger

	mu    sync.Mutex // guards the fields below
	due   map[string]time.Time
	stuck bool // already logged
}

// NewWatchdog returns a watchdog that reads the time from now.
func NewWatchdog(now func() time.Time, log *slog.Logger) *Watchdog {
	return &Watchdog{now: now, log: log, due: map[string]time.Time{}}
}

// Part returns a function that a part calls whenever it makes progress, with the time until its next call. 0 means
// that the part is idle or has ended. On a nil Watchdog the function does nothing.
func (p *Watchdog) Part(name string) func(within time.Duration) {
	if p == nil {
		return func(time.Duration) {}
	}
	return func(within time.Duration) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if within <= 0 {
			delete(p.due, name)
			return
		}
		p.due[name] = p.now().Add(within)
	}
}

// Loop returns a function that a periodic part calls in each iteration.
func (p *Watchdog) Loop(name string) func() {
	expect := p.Part(name)
	return func() { expect(RoundLimit) }
}

// Alive reports whether every part has met its deadline.
func (p *Watchdog) Alive() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	var late []string
	for name, due := range p.due {
		if p.now().After(due) {
			late = append(late, name)
		}
	}
	slices.Sort(late)
	if len(late) > 0 && !p.stuck {
		p.log.Error("the daemon is stuck; the watchdog will end it", "parts", late)
	}
	p.stuck = len(late) > 0
	return !p.stuck
}
