package probe

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Probes looks for what is wrong with this host.
type Probes struct {
	Root string // / on a machine
	ID   string // of the host
	Disk string // that the host started from: /dev/sda
	// The machine is a container: its kernel, its processors and its disks are another computer's.
	Contained bool

	Config   func() (*spec.Config, error)   // the committed configuration
	Hardware func() (*api.Inventory, error) // disks and their names
	Units    Units                          // systemd; nil: there is none
	State    State                          // what must last over a restart of the daemon
	NextBoot func() (string, error)         // what would start instead of Roost; nil: unknown
	Settle   func(string, []api.Condition)  // takes everything that one look finds wrong now
	Now      func() time.Time
	Log      *slog.Logger

	mu        sync.Mutex // guards the fields below
	committed *spec.Config
	read      time.Time // when that was
	reading   apart[*spec.Config]
	peers     []api.Peer // as the site named them last
	named     time.Time
}

// Units is what systemd knows of services; linux.Machine has it.
type Units interface {
	FailedUnits(ctx context.Context) ([]string, error)
	// RestartingUnits returns the services that wait to be started again.
	RestartingUnits(ctx context.Context) ([]string, error)
	// Restarts returns how often systemd has restarted a service since somebody started it.
	Restarts(ctx context.Context, unit string) (int, error)
}

// State keeps small files; durable.Dir is one.
type State interface {
	Read(name string) ([]byte, error)
	Write(name string, data []byte) error
}

// look is one field that is looked at by itself.
type look struct {
	name  string // the source of its conditions
	every time.Duration
	// find adds what is wrong to f. What cannot be read is not wrong.
	find func(ctx context.Context, f *finds)
	wake <-chan struct{} // looks before its time; nil: never
	end  func(*history)  // is called when the daemon ends in order; nil: nothing
}

// Run looks until ctx ends.
func (p *Probes) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	changed := p.linkEvents(ctx, &group)
	for _, l := range p.looks() {
		if l.name == "links" {
			l.wake = changed
		}
		group.Go(func() { p.repeat(ctx, l) })
	}
	return nil
}

func (p *Probes) looks() []look {
	t := tree(p.Root)
	heard := &conflicts{probes: p}
	l := []look{
		{name: "filesystems", every: 30 * time.Second, find: (&filesystems{root: t}).find},
		{name: "disks", every: 30 * time.Second, find: (&disks{probes: p}).find},
		{name: "memory", every: 15 * time.Second, find: p.memory},
		{name: "processors", every: time.Minute, find: (&processors{probes: p}).find},
		{name: "links", every: time.Minute, find: (&links{probes: p}).find},
		{name: "addresses", every: 30 * time.Second, find: heard.find, end: func(*history) { heard.close() }},
		{name: "gateways", every: 30 * time.Second, find: (&gateways{probes: p, want: lookFor}).find},
		{name: "peers", every: 30 * time.Second, find: (&peers{probes: p, want: lookFor}).find},
		{name: "names", every: 2 * time.Minute, find: (&names{probes: p, ask: askNameServer("53")}).find},
		{name: "clock", every: time.Minute, find: p.clock},
		{name: "services", every: 10 * time.Second, find: (&services{probes: p}).find},
		{name: "files", every: time.Minute, find: openFiles(t)},
		{name: "boot", every: 10 * time.Minute, find: (&boots{probes: p}).find, end: (*history).stopped},
	}
	if !p.Contained {
		log := &kernelLog{path: t.path("dev/kmsg")}
		says := &kernel{probes: p, messages: log.read}
		l = append(l,
			look{name: "kernel", every: 10 * time.Second, find: says.find, end: func(*history) { log.close() }},
			look{name: "health", every: healthInterval, find: (&healths{probes: p, extCSD: readExtCSD}).find},
			look{name: "slot", every: time.Minute, find: slotLook(t.path("dev/mapper/control"))},
		)
	}
	return l
}

// config returns the committed configuration as it was within the last minute; an empty one if there is none. It
// waits for no disk that hangs.
func (p *Probes) config() *spec.Config {
	p.mu.Lock()
	defer p.mu.Unlock()
	if since := p.Now().Sub(p.read); p.committed != nil && since <= time.Minute && since >= 0 {
		return p.committed
	}
	c, done := p.reading.do(context.Background(), "", configLimit, func() *spec.Config {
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

const configLimit = 2 * time.Second // for it to be read

// repeat looks, settles and waits. While a look hangs, this waits for it, and begins no other.
func (p *Probes) repeat(ctx context.Context, l look) {
	past := p.recall(l.name)
	var own apart[*finds]
	for {
		f, done := own.do(ctx, "", 0, func() *finds {
			f := p.begin(past)
			l.find(ctx, f)
			f.end()
			return f
		})
		if !done && !own.ends(lastLook) {
			return // what it remembers is in its hands
		}
		if ctx.Err() != nil {
			break
		}
		if !f.blind {
			p.Settle(l.name, f.wrong)
		}
		if past.due(p.Now()) {
			p.keep(l.name, past)
		}
		if !await(ctx, l.every, l.wake) {
			break
		}
	}
	if l.end != nil {
		l.end(past)
	}
	p.keep(l.name, past)
}

const lastLook = time.Second // to end, when the daemon does

// await reports false when ctx ended before the time was over, or something woke.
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

// apart makes calls that a broken device can hold up for ever, so that the caller goes on.
type apart[T any] struct {
	running map[string]chan T // by the name of the device
}

// do returns what call returns. It reports false when ctx ends before, or limit, if there is one; the call then goes
// on alone, and the next do for this name waits for it instead of making another.
func (a *apart[T]) do(ctx context.Context, name string, limit time.Duration, call func() T) (out T, done bool) {
	answer := a.running[name]
	if answer == nil {
		answer = make(chan T, 1)
		go func() { answer <- call() }()
	} else {
		limit = min(limit, time.Millisecond) // it has had its time
	}
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	select {
	case out = <-answer:
		delete(a.running, name)
		return out, true
	case <-ctx.Done():
		if a.running == nil {
			a.running = map[string]chan T{}
		}
		a.running[name] = answer
		return out, false
	}
}

// ends reports whether all calls return within a time.
func (a *apart[T]) ends(within time.Duration) bool {
	limit := time.After(within)
	for name, answer := range a.running {
		select {
		case <-answer:
			delete(a.running, name)
		case <-limit:
			return false
		}
	}
	return true
}
