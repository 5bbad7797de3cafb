package probe

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Probes runs all probes of a host.
type Probes struct {
	Root string // root directory; / except in tests
	ID   string // host ID
	Disk string // boot disk, such as /dev/sda
	// Contained is true in a container, whose kernel, CPUs and disks belong to another machine.
	Contained bool

	Config    func() (*spec.Config, error)   // the committed configuration
	Hardware  func() (*api.Inventory, error) // disks and their names
	Units     Units                          // systemd; nil if it is not running
	State     State                          // persists probe state across restarts of the daemon
	NextBoot  func() (string, error)         // the entry that would boot instead of Roost; may be nil
	Reconcile func(string, []api.Condition)  // receives the complete set of conditions of one probe
	Now       func() time.Time
	Log       *slog.Logger

	mu           sync.Mutex // guards the fields below
	committed    *spec.Config
	read         time.Time // time when committed was read
	reading      boundedCall[*spec.Config]
	peers        []api.Peer // peers from the last orders
	peersUpdated time.Time
}

// Units queries systemd. linux.Machine implements it.
type Units interface {
	FailedUnits(ctx context.Context) ([]string, error)
	// RestartingUnits returns the services that are waiting for an automatic restart.
	RestartingUnits(ctx context.Context) ([]string, error)
	// Restarts returns the number of automatic restarts of a service since it was last started explicitly.
	Restarts(ctx context.Context, unit string) (int, error)
}

// State stores small files. durable.Dir implements it.
type State interface {
	Read(name string) ([]byte, error)
	Write(name string, data []byte) error
}

// probe is one periodic check.
type probe struct {
	name     string // the source of its conditions
	interval time.Duration
	// check adds its conditions to f. Unreadable input is not a condition.
	check func(ctx context.Context, f *result)
	wake  <-chan struct{} // triggers an early run; may be nil
	end   func(*history)  // called on a clean exit of the daemon; may be nil
}

// Run runs the probes until ctx is canceled.
func (p *Probes) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	changed := p.linkEvents(ctx, &group)
	for _, l := range p.all() {
		if l.name == "links" {
			l.wake = changed
		}
		group.Go(func() { p.loop(ctx, l) })
	}
	return nil
}

func (p *Probes) all() []probe {
	t := tree(p.Root)
	conflicts := &conflictProbe{probes: p}
	gateways := &gatewayProbe{probes: p, resolve: resolveNeighbor}
	l := []probe{
		{name: "filesystems", interval: 30 * time.Second, check: (&filesystemProbe{root: t}).check},
		{name: "volumes", interval: 30 * time.Second, check: p.volumeFaults},
		{name: "disks", interval: 30 * time.Second, check: (&diskProbe{probes: p}).check},
		{name: "memory", interval: 15 * time.Second, check: p.memory},
		{name: "processors", interval: time.Minute, check: (&cpuProbe{probes: p}).check}, // frozen: stored source name
		{name: "links", interval: time.Minute, check: (&linkProbe{probes: p}).check},
		{name: "addresses", interval: 30 * time.Second, check: conflicts.check,
			end: func(*history) { conflicts.close() }},
		{name: "gateways", interval: 30 * time.Second, check: gateways.check},
		{name: "peers", interval: 30 * time.Second, check: (&peerProbe{probes: p, resolve: resolveNeighbor}).check},
		{name: "names", interval: 2 * time.Minute, check: (&dnsProbe{probes: p, query: queryNameServer("53")}).check},
		{name: "clock", interval: time.Minute, check: p.clock},
		{name: "services", interval: 10 * time.Second, check: (&serviceProbe{probes: p}).check},
		{name: "files", interval: time.Minute, check: openFiles(t)},
		{name: "boot", interval: 10 * time.Minute, check: (&bootProbe{probes: p}).check, end: (*history).stopped},
	}
	if !p.Contained {
		log := &kernelLog{path: t.path("dev/kmsg")}
		kernel := &kernelProbe{probes: p, messages: log.read}
		l = append(l,
			probe{name: "kernel", interval: 10 * time.Second, check: kernel.check, end: func(*history) { log.close() }},
			probe{name: "health", interval: healthInterval, check: (&healthProbe{probes: p, extCSD: readExtCSD}).check},
			probe{name: "slot", interval: time.Minute, check: slotCheck(t.path("dev/mapper/control"))},
		)
	}
	return l
}

// config returns the committed configuration, cached for a minute, or an empty one if there is none. It does not block
// on a hung disk.
func (p *Probes) config() *spec.Config {
	p.mu.Lock()
	defer p.mu.Unlock()
	if since := p.Now().Sub(p.read); p.committed != nil && since <= time.Minute && since >= 0 {
		return p.committed
	}
	c, done := p.reading.do(context.Background(), "", configTimeout, func() *spec.Config {
		c, err := p.Config()
		if err != nil {
			return nil
		}
		return c
	})
	switch {
	case done && c != nil:
		p.committed = c
	case p.committed == nil:
		p.committed = &spec.Config{}
	}
	p.read = p.Now()
	return p.committed
}

const configTimeout = 2 * time.Second

// loop runs one probe periodically and reports its results. While a run hangs, no other run of that probe starts.
func (p *Probes) loop(ctx context.Context, l probe) {
	past := p.load(l.name)
	var own boundedCall[*result]
	for {
		f, done := own.do(ctx, "", 0, func() *result {
			f := p.begin(past)
			l.check(ctx, f)
			f.end()
			return f
		})
		if !done && !own.drain(shutdownGrace) {
			return // the hung run still owns the state, so it cannot be saved
		}
		if ctx.Err() != nil {
			break
		}
		if !f.inconclusive {
			p.Reconcile(l.name, f.conditions)
		}
		if past.due(p.Now()) {
			p.save(l.name, past)
		}
		if !await(ctx, l.interval, l.wake) {
			break
		}
	}
	if l.end != nil {
		l.end(past)
	}
	p.save(l.name, past)
}

const shutdownGrace = time.Second // time for a running probe to finish at shutdown

// await waits for d or a signal on wake. It returns false if ctx is canceled first.
func await(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-wake:
	case <-timer.C:
	}
	return true
}

// boundedCall runs calls that a broken device can block indefinitely, without blocking the caller.
type boundedCall[T any] struct {
	running map[string]chan T // calls by device name
}

// do returns the result of call. It returns false if ctx is canceled first, or a nonzero limit expires. The call then
// continues in the background, and the next do with the same name waits for it instead of starting another.
func (a *boundedCall[T]) do(ctx context.Context, name string, limit time.Duration, call func() T) (out T, done bool) {
	outcome := a.running[name]
	if outcome == nil {
		outcome = make(chan T, 1)
		go func() { outcome <- call() }()
	} else {
		limit = min(limit, time.Millisecond) // it has already timed out once
	}
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	select {
	case out = <-outcome:
		delete(a.running, name)
		return out, true
	case <-ctx.Done():
		if a.running == nil {
			a.running = map[string]chan T{}
		}
		a.running[name] = outcome
		return out, false
	}
}

// drain reports whether all background calls return within the timeout.
func (a *boundedCall[T]) drain(timeout time.Duration) bool {
	limit := time.After(timeout)
	for name, outcome := range a.running {
		select {
		case <-outcome:
			delete(a.running, name)
		case <-limit:
			return false
		}
	}
	return true
}
