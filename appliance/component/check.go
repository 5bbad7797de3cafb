package component

import (
	"cmp"
	"context"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
	"roost/appliance/linux"
	"roost/appliance/spec"
)

// Checked is a component that finds faults of its own while it runs: steps show only whether it came up.
type Checked interface {
	// Checks returns the same checks on every call.
	Checks() []Check
}

// Check finds all faults in one field of a component, such as its pods.
type Check struct {
	Source string        // of the alarms; no other check has it
	Every  time.Duration // 15 s when zero

	// Find adds everything that is wrong now. After an error nothing is known, and what was wrong before stands.
	Find func(context.Context, *spec.Config, *Faults) error
	// Silent is the kind of alarm that tells of this error; empty: another check does.
	Silent string
}

const (
	checkEvery = 15 * time.Second
	checkLimit = 30 * time.Second

	answers = "-answers" // ends the source that tells of silence
)

// Faults collects what is wrong. The catalogue has severities, limits and commands.
type Faults struct {
	Host string // entity of this host: host/ID
	Node string // name of this host
	Now  time.Time

	Alarms spec.Alarms // how the host judges kinds

	before []api.Condition // of the check before: a value close to a limit changes nothing
	list   []api.Condition
}

// Names are what the words in capitals in the commands of the catalogue stand for. HOST is this host by itself.
type Names map[string]string

// Add adds a condition with the severity and the first command of its kind, and returns it for corrections.
func (f *Faults) Add(kind, entity string, names Names, text string) *api.Condition {
	k, _ := catalogue.Of(f.Alarms, kind)
	c := api.Condition{Kind: kind, Entity: entity, Severity: api.Severity(k.Severity), Text: text}
	fill := map[string]string{"HOST": f.Node}
	for word, name := range names {
		fill[word] = name
	}
	for _, step := range k.Remedy {
		if step.Run != "" {
			c.Next = step.Fill(fill)
			break
		}
	}
	f.list = append(f.list, c)
	return &f.list[len(f.list)-1]
}

// Measure adds a condition if a value is beyond the limit of its kind.
func (f *Faults) Measure(kind, entity string, names Names, value float64, text string) {
	have := catalogue.Severity("")
	for _, c := range f.before {
		if c.Kind == kind && c.Entity == entity {
			have = catalogue.Severity(c.Severity)
		}
	}
	k, _ := catalogue.Of(f.Alarms, kind)
	if severity := k.Judge(value, have); severity != "" {
		f.Add(kind, entity, names, text).Severity = api.Severity(severity)
	}
}

// Conditions returns what was added.
func (f *Faults) Conditions() []api.Condition { return f.list }

// silent tells that a component does not answer.
func (f *Faults) silent(kind string, err error) {
	k, _ := catalogue.Get(kind)
	entity := k.Entity
	if entity == "host" {
		entity = f.Host
	}
	f.Add(kind, entity, nil, err.Error())
}

// watch runs a check of a component periodically until ctx ends.
func (a *Agent) watch(ctx context.Context, c Component, check Check) {
	var known []api.Condition
	answered := true
	for wait := checkEvery; linux.Sleep(ctx, wait); {
		config, _ := a.current()
		switch {
		case config == nil:
			continue
		case !c.Wanted(config):
			known = nil
			a.settle(check, nil, nil)
			continue
		case a.starting(c.Name(), config):
			continue // a start that fails has an alarm of its own
		}
		wait = cmp.Or(check.Every, checkEvery)
		faults := &Faults{Host: "host/" + a.ID, Node: a.Node, Now: a.Now(), Alarms: config.Alarms, before: known}
		within, cancel := context.WithTimeout(ctx, checkLimit)
		err := check.Find(within, config, faults)
		cancel()
		if ctx.Err() != nil {
			return
		}
		if now, _ := a.current(); a.starting(c.Name(), now) {
			continue // a restart began during the check
		}
		if err == nil {
			known = faults.list
		}
		if answered != (err == nil) {
			answered = err == nil
			a.Log.Info("check of component", "component", c.Name(), "check", check.Source, "error", err)
		}
		a.settle(check, faults, err)
	}
}

// expect names the sources of a check, which say nothing before the component is up.
func (a *Agent) expect(check Check) {
	if a.Expect == nil {
		return
	}
	a.Expect(check.Source)
	if check.Silent != "" {
		a.Expect(check.Source + answers)
	}
}

// settle passes on what a check found; faults is nil for a component that is not wanted.
func (a *Agent) settle(check Check, faults *Faults, err error) {
	var silent []api.Condition
	switch {
	case faults == nil:
		a.Settle(check.Source, nil)
	case err == nil:
		a.Settle(check.Source, slices.Clone(faults.list))
	case check.Silent != "":
		told := &Faults{Host: faults.Host, Node: faults.Node, Alarms: faults.Alarms}
		told.silent(check.Silent, err)
		silent = told.list
	}
	if check.Silent != "" {
		a.Settle(check.Source+answers, silent)
	}
}

// starting reports whether a planned start of a component with this configuration is due or in progress.
func (a *Agent) starting(name string, config *spec.Config) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.starts[name]
	return s.config != config || !s.over
}
