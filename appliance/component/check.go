package component

import (
	"cmp"
	"context"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// Checked is a component with health checks. Steps show only whether it started; checks detect faults while it runs.
type Checked interface {
	// Checks returns the same checks on every call.
	Checks() []Check
}

// Check detects all faults in one area of a component, such as its pods.
type Check struct {
	Source string        // alarm source; unique among checks
	Every  time.Duration // 15 s when zero

	// Find adds all current conditions. After an error the state is unknown, and the previous conditions stay active.
	Find func(context.Context, *spec.Config, *Faults) error
	// ErrorKind is the alarm kind that reports an error of Find. It is empty if another check covers that error.
	ErrorKind string
}

const (
	checkInterval = 15 * time.Second
	checkTimeout  = 30 * time.Second

	errorSourceSuffix = "-answers" // suffix of the source that reports an error of Find
)

// Faults collects conditions. The alarm catalog provides their severities, thresholds and commands.
type Faults struct {
	Host string // entity of this host: host/ID
	Node string // name of this host
	Now  time.Time

	Alarms spec.Alarms // the host's threshold overrides

	previous []api.Condition // result of the previous run, for hysteresis
	list     []api.Condition
}

// Names has the values of the uppercase placeholders in the catalog's commands. HOST defaults to this host.
type Names map[string]string

// Add adds a condition with the default severity and first command of its kind. The caller may modify the result.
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

// Measure adds a condition if a value exceeds the threshold of its kind.
func (f *Faults) Measure(kind, entity string, names Names, value float64, text string) {
	have := catalogue.Severity("")
	for _, c := range f.previous {
		if c.Kind == kind && c.Entity == entity {
			have = catalogue.Severity(c.Severity)
		}
	}
	k, _ := catalogue.Of(f.Alarms, kind)
	if severity := k.Evaluate(value, have); severity != "" {
		f.Add(kind, entity, names, text).Severity = api.Severity(severity)
	}
}

// Conditions returns the conditions that were added.
func (f *Faults) Conditions() []api.Condition { return f.list }

// addError adds the condition for an unresponsive component.
func (f *Faults) addError(kind string, err error) {
	k, _ := catalogue.Get(kind)
	entity := k.Entity
	if entity == "host" {
		entity = f.Host
	}
	f.Add(kind, entity, nil, err.Error())
}

// runCheck runs a health check periodically until ctx is canceled.
func (a *Agent) runCheck(ctx context.Context, c Component, check Check) {
	var previous []api.Condition
	succeeded := true
	for wait := checkInterval; sleep.Aligned(ctx, wait); {
		config, _ := a.current()
		switch {
		case config == nil:
			continue
		case !c.Wanted(config) || !slices.Contains(a.Image, c.Name()): // the failed start reports a missing component
			previous = nil
			a.publish(check, nil, nil)
			continue
		case a.starting(c.Name(), config):
			continue // a failed start raises its own alarm
		}
		wait = cmp.Or(check.Every, checkInterval)
		faults := &Faults{Host: "host/" + a.ID, Node: a.Node, Now: a.Now(), Alarms: config.Alarms, previous: previous}
		within, cancel := context.WithTimeout(ctx, checkTimeout)
		err := check.Find(within, config, faults)
		cancel()
		if ctx.Err() != nil {
			return
		}
		if now, _ := a.current(); a.starting(c.Name(), now) {
			continue // a restart began during the check
		}
		if err == nil {
			previous = faults.list
		}
		if succeeded != (err == nil) {
			succeeded = err == nil
			a.Log.Info("component health check changed", "component", c.Name(), "check", check.Source, "error", err)
		}
		a.publish(check, faults, err)
	}
}

// expect registers the sources of a check, which report nothing until the component is up.
func (a *Agent) expect(check Check) {
	if a.Expect == nil {
		return
	}
	a.Expect(check.Source)
	if check.ErrorKind != "" {
		a.Expect(check.Source + errorSourceSuffix)
	}
}

// publish reports the result of a check. faults is nil for a component that is not configured or not in the release.
func (a *Agent) publish(check Check, faults *Faults, err error) {
	var conditions []api.Condition
	switch {
	case faults == nil:
		a.Reconcile(check.Source, nil)
	case err == nil:
		a.Reconcile(check.Source, slices.Clone(faults.list))
	case check.ErrorKind != "":
		failure := &Faults{Host: faults.Host, Node: faults.Node, Alarms: faults.Alarms}
		failure.addError(check.ErrorKind, err)
		conditions = failure.list
	}
	if check.ErrorKind != "" {
		a.Reconcile(check.Source+errorSourceSuffix, conditions)
	}
}

// starting reports whether a planned start of a component with this configuration is pending or in progress.
func (a *Agent) starting(name string, config *spec.Config) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.starts[name]
	return s.config != config || !s.done || s.changing
}
