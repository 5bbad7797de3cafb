package linux

import (
	"log/slog"
	"slices"
	"sync"
	"time"
)

// Time limits of the daemon's loops. A part that needs longer for one action announces it.
const (
	RoundLimit  = 5 * time.Minute  // of a loop that runs every minute or more often
	UpdateLimit = 30 * time.Minute // of one action of an update, counted anew with each block written
)

// Watchdog knows whether the daemon makes progress. Each part announces when it will report again; a part that does not
// is stuck, and then systemd's watchdog is fed no more: the daemon is ended with a dump of what it waited for, and
// started anew.
//
// It must not be fed by the clock: a loop that hangs in a call, or two that wait for each other, leave the clock
// running.
type Watchdog struct {
	now func() time.Time
	log *slog.Logger

	mu    sync.Mutex // guards the fields below
	due   map[string]time.Time
	stuck bool // and logged
}

func NewWatchdog(now func() time.Time, log *slog.Logger) *Watchdog {
	return &Watchdog{now: now, log: log, due: map[string]time.Time{}}
}

// Part returns what a part calls whenever it gets on: it will do so again within the given time; 0 means that it waits
// for something to do, or ended. A nil Watchdog returns a function that does nothing.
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

// Loop returns what a part that comes round by itself calls in each round.
func (p *Watchdog) Loop(name string) func() {
	expect := p.Part(name)
	return func() { expect(RoundLimit) }
}

// Alive reports whether every part is in time.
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
