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

// What programs of one host may have at a time. A message takes about 300 bytes.
const (
	mostPrograms  = 200
	mostOfProgram = 100 // alarms
	mostAlarms    = 1000
	mostUnsent    = 2000 // messages that the site does not have yet

	burstOfLog = 100         // messages of one program at once,
	pauseOfLog = time.Minute // and the time until it may log another one
	burstOfAll = 1000        // likewise of all programs
	pauseOfAll = pauseOfLog / 10
)

// book is what programs told. Every change of it is a value, so that the journal can repeat it.
type book struct {
	mu       sync.Mutex // guards the fields below
	journal  *journal
	programs map[string]*program
	alarms   int
	messages []api.Message // that the site does not have, in the order of their serials
	spool    string        // names the numbering of the messages
	serial   int64         // of the last one
	version  int64         // grows with each change
	pace     *rate.Limiter // of the messages of all programs
}

type program struct {
	alarms  map[string]*alarm
	held    *api.Message // stands for those that were too many
	refused int          // alarms that were too many, since there was room
	pace    *rate.Limiter
}

// alarm is one that stands. It is replaced, never changed.
type alarm struct {
	Severity api.Severity  `json:"severity"`
	Title    string        `json:"title,omitempty"`
	Text     string        `json:"text"`
	Remedy   string        `json:"remedy,omitempty"`
	Since    time.Time     `json:"since"`
	Until    time.Time     `json:"until,omitzero"` // zero: it does not expire
	Lasts    time.Duration `json:"lasts,omitempty"`
	Orphan   bool          `json:"orphan,omitempty"` // of a program that had ended, so that nobody knows its unit
}

// change is one line of the journal.
type change struct {
	Program string       `json:"program,omitempty"`
	Name    string       `json:"name,omitempty"`    // of an alarm
	Alarm   *alarm       `json:"alarm,omitempty"`   // nil: it is over
	Held    *api.Message `json:"held,omitempty"`    // of the program
	Message *api.Message `json:"message,omitempty"` // a new one, which replaces what was held
	Spool   string       `json:"spool,omitempty"`
	Serial  int64        `json:"serial,omitempty"` // the next message has a greater one
	Sent    int64        `json:"sent,omitempty"`   // serial of the last message that the site has
}

func newBook() *book {
	return &book{
		programs: map[string]*program{}, spool: rand.Text(), pace: rate.NewLimiter(rate.Every(pauseOfAll), burstOfAll),
	}
}

// of returns a program, which may be a new one.
func (b *book) of(name string) *program {
	p := b.programs[name]
	if p == nil {
		p = &program{alarms: map[string]*alarm{}, pace: rate.NewLimiter(rate.Every(pauseOfLog), burstOfLog)}
		b.programs[name] = p
	}
	return p
}

// apply makes a change, without checks.
func (b *book) apply(c *change) {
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
		b.messages, b.serial = append(b.messages, *c.Message), max(b.serial, c.Message.Serial)
	}
}

// do makes a change and writes it down.
func (b *book) do(c change) {
	b.apply(&c)
	if b.journal != nil {
		b.journal.add(b, &c)
	}
}

// take does what a notice of a program says.
func (b *book) take(name string, n *api.Notice, now time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.programs[name] == nil && len(b.programs) >= mostPrograms && !b.dropIdle() {
		return api.Conflict.Errorf("cannot take this of program %s: %d others have alarms; clear some of them",
			name, mostPrograms)
	}
	switch p := b.of(name); n.Verb {
	case api.Raise:
		return b.raise(name, p, n, now)
	case api.Clear:
		if p.alarms[n.Name] != nil {
			b.do(change{Program: name, Name: n.Name})
		}
	case api.Log:
		b.log(name, &api.Message{Time: now, Program: name, Severity: n.Severity, Title: n.Title, Text: n.Text}, now)
	}
	return nil
}

// orphan notes that the alarm which a program of a user raised may be that of a unit.
func (b *book) orphan(user string, n *api.Notice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if a := b.of(user).alarms[n.Name]; n.Verb == api.Raise && a != nil && !a.Orphan {
		next := *a
		next.Orphan = true
		b.do(change{Program: user, Name: n.Name, Alarm: &next})
	}
}

// adopt ends such an alarm when a unit of the user raises or clears its own one of this name.
func (b *book) adopt(user string, n *api.Notice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.programs[user]; p != nil && p.alarms[n.Name] != nil && p.alarms[n.Name].Orphan && n.Verb != api.Log {
		b.do(change{Program: user, Name: n.Name})
	}
}

// dropIdle forgets programs that have nothing to tell, and reports whether there were any.
func (b *book) dropIdle() bool {
	before := len(b.programs)
	maps.DeleteFunc(b.programs, func(_ string, p *program) bool { return len(p.alarms) == 0 && p.held == nil })
	return len(b.programs) < before
}

func (b *book) raise(name string, p *program, n *api.Notice, now time.Time) error {
	next := &alarm{Severity: n.Severity, Title: n.Title, Text: n.Text, Remedy: n.Remedy, Since: now, Lasts: n.Expires}
	if n.Expires > 0 {
		next.Until = now.Add(n.Expires)
	}
	have := p.alarms[n.Name]
	switch {
	case have != nil:
		if next.Since = have.Since; *next == *have {
			return nil
		}
	case len(p.alarms) >= mostOfProgram:
		if p.refused++; p.refused == 1 {
			b.version++
		}
		return api.Conflict.Errorf(
			"cannot raise alarm %s: program %s has %d already; clear some, or raise one for all", n.Name, name, mostOfProgram)
	case b.alarms >= mostAlarms:
		return api.Conflict.Errorf("cannot raise alarm %s: programs on this host have %d already; clear some",
			n.Name, mostAlarms)
	}
	b.do(change{Program: name, Name: n.Name, Alarm: next})
	return nil
}

// log keeps a message for the site. Where the program has logged too much, it takes the place of the one that was held
// back before.
func (b *book) log(name string, m *api.Message, now time.Time) {
	p := b.of(name)
	if p.held != nil && p.held != m {
		m.More = p.held.More + 1
		if p.held.Severity.Rank() > m.Severity.Rank() {
			m.Severity = p.held.Severity
		}
	}
	if len(b.messages) < mostUnsent && p.pace.TokensAt(now) >= 1 && b.pace.AllowN(now, 1) {
		p.pace.AllowN(now, 1)
		next := *m
		next.Serial = b.serial + 1
		b.do(change{Program: name, Message: &next})
	} else if p.held != m {
		b.do(change{Program: name, Held: m})
	}
}

// review does what is due: it ends alarms and releases messages. It returns when it is to be called again, at the
// latest.
func (b *book) review(now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := pauseOfLog
	for _, name := range slices.Sorted(maps.Keys(b.programs)) {
		p := b.programs[name]
		for key, a := range p.alarms {
			switch left := a.Until.Sub(now); {
			case a.Until.IsZero():
			case left <= 0:
				b.do(change{Program: name, Name: key})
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

// sent notes that the site has messages.
func (b *book) sent(serial int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.do(change{Sent: serial})
}

// unsent returns the oldest messages that the site does not have.
func (b *book) unsent(most int) (spool string, messages []api.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.spool, slices.Clone(b.messages[:min(most, len(b.messages))])
}

// list returns the alarms of a program as notices that raise them; of all programs when name is empty.
func (b *book) list(name string) (all []api.Notice) {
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

// crowded returns the programs whose alarms were too many.
func (b *book) crowded() (names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, p := range b.programs {
		if p.refused > 0 {
			names = append(names, name)
		}
	}
	return names
}

// changes returns what makes an empty book into this one, and the version that this is.
func (b *book) changes() (all []change, version int64) {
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
