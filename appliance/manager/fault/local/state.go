package local

import (
	"cmp"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"roost/appliance/api"
)

// Per-host limits. A log message takes about 300 bytes.
const (
	maxPrograms      = 200
	maxProgramAlarms = 100
	maxAlarms        = 1000
	maxUnsent        = 2000 // log messages not yet sent to the site

	programLogBurst    = 100 // rate limit of one program's log messages
	programLogInterval = time.Minute
	hostLogBurst       = 1000 // rate limit of all programs together
	hostLogInterval    = programLogInterval / 10
)

// state holds the alarms and log messages of local programs. Every mutation is a [change] value, so that the journal
// can replay it.
type state struct {
	mu       sync.Mutex // guards the fields below
	journal  *journal
	programs map[string]*program
	alarms   int
	messages []api.Message // not yet sent to the site, in serial order
	spool    string        // identifies this sequence of serial numbers
	serial   int64         // serial number of the last message
	version  int64         // incremented on each change
	limiter  *rate.Limiter // rate limit for the log messages of all programs
}

type program struct {
	alarms  map[string]*alarm
	held    *api.Message // the latest rate-limited message, which also counts the earlier ones
	refused int          // alarms rejected since the program last cleared one
	limiter *rate.Limiter
}

// alarm is an active alarm of a program. It is immutable.
type alarm struct {
	Severity api.Severity  `json:"severity"`
	Title    string        `json:"title,omitempty"`
	Text     string        `json:"text"`
	Remedy   string        `json:"remedy,omitempty"`
	Since    time.Time     `json:"since"`
	Until    time.Time     `json:"until,omitzero"` // zero if it does not expire
	Lasts    time.Duration `json:"lasts,omitempty"`
	Orphan   bool          `json:"orphan,omitempty"` // the process had exited, so its unit is unknown
}

// change is one line of the journal.
type change struct {
	Program string       `json:"program,omitempty"`
	Name    string       `json:"name,omitempty"`    // name of an alarm
	Alarm   *alarm       `json:"alarm,omitempty"`   // nil clears the alarm
	Held    *api.Message `json:"held,omitempty"`    // the program's rate-limited message
	Message *api.Message `json:"message,omitempty"` // a new message, which replaces the held one
	Spool   string       `json:"spool,omitempty"`
	Serial  int64        `json:"serial,omitempty"` // the next message gets a greater serial
	Sent    int64        `json:"sent,omitempty"`   // serial of the last message that the site received
}

func newState() *state {
	return &state{
		programs: map[string]*program{}, spool: rand.Text(),
		limiter: rate.NewLimiter(rate.Every(hostLogInterval), hostLogBurst),
	}
}

// of returns the named program, creating it if necessary.
func (b *state) of(name string) *program {
	p := b.programs[name]
	if p == nil {
		p = &program{
			alarms:  map[string]*alarm{},
			limiter: rate.NewLimiter(rate.Every(programLogInterval), programLogBurst),
		}
		b.programs[name] = p
	}
	return p
}

// apply applies a change without validating it.
func (b *state) apply(c *change) {
	b.version++
	if c.Spool != "" {
		b.spool = c.Spool
	}
	b.serial = max(b.serial, c.Serial)
	if c.Sent > 0 {
		b.messages = slices.DeleteFunc(b.messages, func(m api.Message) bool { return m.Serial <= c.Sent })
	}
	if c.Program == "" {
		return
	}
	p := b.of(c.Program)
	if c.Name != "" {
		b.alarms -= len(p.alarms)
		if c.Alarm != nil {
			p.alarms[c.Name] = c.Alarm
		} else {
			delete(p.alarms, c.Name)
			p.refused = 0
		}
		b.alarms += len(p.alarms)
	}
	if c.Held != nil {
		p.held = c.Held
	}
	if c.Message != nil {
		p.held = nil
		b.messages = append(b.messages, *c.Message)
		b.serial = max(b.serial, c.Message.Serial)
	}
}

// commit applies a change and appends it to the journal.
func (b *state) commit(c change) {
	b.apply(&c)
	if b.journal != nil {
		b.journal.add(b, &c)
	}
}

// handle applies a program's notice.
func (b *state) handle(name string, n *api.Notice, now time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.programs[name] == nil && len(b.programs) >= maxPrograms && !b.dropIdle() {
		return api.Conflict.Errorf("cannot accept a notice from program %s: %d other programs have alarms; clear some of them",
			name, maxPrograms)
	}
	switch p := b.of(name); n.Verb {
	case api.Raise:
		return b.raise(name, p, n, now)
	case api.Clear:
		if p.alarms[n.Name] != nil {
			b.commit(change{Program: name, Name: n.Name})
		}
	case api.Log:
		b.log(name, &api.Message{Time: now, Program: name, Severity: n.Severity, Title: n.Title, Text: n.Text}, now)
	}
	return nil
}

// orphan marks an alarm as filed under a user's name although it may belong to a unit.
func (b *state) orphan(user string, n *api.Notice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if a := b.of(user).alarms[n.Name]; n.Verb == api.Raise && a != nil && !a.Orphan {
		next := *a
		next.Orphan = true
		b.commit(change{Program: user, Name: n.Name, Alarm: &next})
	}
}

// adopt clears an orphaned alarm when a unit of the same user raises or clears an alarm of that name.
func (b *state) adopt(user string, n *api.Notice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.programs[user]; p != nil && p.alarms[n.Name] != nil && p.alarms[n.Name].Orphan && n.Verb != api.Log {
		b.commit(change{Program: user, Name: n.Name})
	}
}

// dropIdle removes programs without alarms or a held message, and reports whether there were any.
func (b *state) dropIdle() bool {
	before := len(b.programs)
	maps.DeleteFunc(b.programs, func(_ string, p *program) bool { return len(p.alarms) == 0 && p.held == nil })
	return len(b.programs) < before
}

func (b *state) raise(name string, p *program, n *api.Notice, now time.Time) error {
	next := &alarm{Severity: n.Severity, Title: n.Title, Text: n.Text, Remedy: n.Remedy, Since: now, Lasts: n.Expires}
	if n.Expires > 0 {
		next.Until = now.Add(n.Expires)
	}
	have := p.alarms[n.Name]
	switch {
	case have != nil:
		next.Since = have.Since
		if *next == *have {
			return nil
		}
	case len(p.alarms) >= maxProgramAlarms:
		p.refused++
		if p.refused == 1 {
			b.version++
		}
		return api.Conflict.Errorf(
			"cannot raise alarm %s: program %s has %d already; clear some, or raise one for all", n.Name, name, maxProgramAlarms)
	case b.alarms >= maxAlarms:
		return api.Conflict.Errorf("cannot raise alarm %s: programs on this host have %d already; clear some",
			n.Name, maxAlarms)
	}
	b.commit(change{Program: name, Name: n.Name, Alarm: next})
	return nil
}

// log queues a message for the site. If the program is rate-limited, the message replaces the held one.
func (b *state) log(name string, m *api.Message, now time.Time) {
	p := b.of(name)
	if p.held != nil && p.held != m {
		m.More = p.held.More + 1
		if p.held.Severity.Rank() > m.Severity.Rank() {
			m.Severity = p.held.Severity
		}
	}
	if len(b.messages) < maxUnsent && p.limiter.TokensAt(now) >= 1 && b.limiter.AllowN(now, 1) {
		p.limiter.AllowN(now, 1)
		next := *m
		next.Serial = b.serial + 1
		b.commit(change{Program: name, Message: &next})
	} else if p.held != m {
		b.commit(change{Program: name, Held: m})
	}
}

// review clears expired alarms and releases held messages. It returns the longest delay before it must be called
// again.
func (b *state) review(now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := programLogInterval
	for _, name := range slices.Sorted(maps.Keys(b.programs)) {
		p := b.programs[name]
		for key, a := range p.alarms {
			switch left := a.Until.Sub(now); {
			case a.Until.IsZero():
			case left <= 0:
				b.commit(change{Program: name, Name: key})
			default:
				next = min(next, left)
			}
		}
		if p.held != nil {
			b.log(name, p.held, now)
		}
	}
	return next
}

// sent drops the messages up to serial, which the site has received.
func (b *state) sent(serial int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.commit(change{Sent: serial})
}

// unsent returns up to limit of the oldest unsent messages.
func (b *state) unsent(limit int) (spool string, messages []api.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.spool, slices.Clone(b.messages[:min(limit, len(b.messages))])
}

// list returns a program's alarms as raise notices, or those of all programs if name is empty.
func (b *state) list(name string) (all []api.Notice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for program, p := range b.programs {
		if name != "" && name != program {
			continue
		}
		for key, a := range p.alarms {
			all = append(all, api.Notice{
				Verb: api.Raise, Name: key, Program: program, Severity: a.Severity, Title: a.Title, Text: a.Text,
				Remedy: a.Remedy, Expires: a.Lasts, Since: a.Since,
			})
		}
	}
	slices.SortFunc(all, func(x, y api.Notice) int {
		return cmp.Or(cmp.Compare(x.Program, y.Program), cmp.Compare(x.Name, y.Name))
	})
	return all
}

// overLimit returns the programs that had alarms rejected for exceeding their limit.
func (b *state) overLimit() (names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, p := range b.programs {
		if p.refused > 0 {
			names = append(names, name)
		}
	}
	return names
}

// changes returns the changes that rebuild this state from an empty one, and its version.
func (b *state) changes() (all []change, version int64) {
	all = append(all, change{Spool: b.spool, Serial: b.serial})
	for name, p := range b.programs {
		for key, a := range p.alarms {
			all = append(all, change{Program: name, Name: key, Alarm: a})
		}
	}
	for _, m := range b.messages {
		all = append(all, change{Program: m.Program, Message: &m})
	}
	for name, p := range b.programs {
		if p.held != nil {
			all = append(all, change{Program: name, Held: p.held})
		}
	}
	return all, b.version
}
