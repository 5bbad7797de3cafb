package probe

import (
	"cmp"
	"maps"
	"math"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
)

// result collects the conditions of one probe run.
type result struct {
	*history
	host         string // host ID
	config       *spec.Config
	conditions   []api.Condition
	readings     map[string]reading
	inconclusive bool // the probe could not read its input; the previous conditions remain in effect
}

func (p *Probes) begin(past *history) *result {
	past.now = p.Now()
	return &result{history: past, host: p.ID, config: p.config(), readings: map[string]reading{}}
}

// end saves the readings for the next run and returns the conditions.
func (f *result) end() []api.Condition {
	if f.inconclusive {
		return f.conditions
	}
	same := func(a, b reading) bool { return a.Severity == b.Severity }
	f.changed = f.changed || !maps.EqualFunc(f.Readings, f.readings, same)
	f.Readings = f.readings
	return f.conditions
}

// part is the entity path below the host, such as disk/SERIAL. It is empty for the host itself.
type part string

// sanitize turns a name that hardware reports into one element of an entity path.
func sanitize(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '/' || r <= ' ' || r > '~' {
			return '-'
		}
		return r
	}, strings.TrimSpace(name))
}

// add adds a condition with the severity and command of its kind, and returns it so that the caller can adjust it. For
// a service, the command's SERVICE placeholder is filled in.
func (f *result) add(kind string, of part, text string) *api.Condition {
	k, _ := catalogue.Of(f.config.Alarms, kind)
	name := f.config.Hostname
	c := api.Condition{
		Kind: kind, Entity: "host/" + f.host, Severity: api.Severity(k.Severity), Text: name + ": " + text,
	}
	fill := map[string]string{"HOST": name}
	if of != "" {
		c.Entity += "/" + string(of)
		if service, is := of.cut("service"); is {
			fill["SERVICE"] = service
		}
	}
	for _, step := range k.Remedy {
		if step.Run != "" {
			c.Next = step.Fill(fill)
			break
		}
	}
	f.conditions = append(f.conditions, c)
	return &f.conditions[len(f.conditions)-1]
}

func (of part) cut(class string) (name string, is bool) {
	if len(of) <= len(class) || string(of[:len(class)]) != class || of[len(class)] != '/' {
		return "", false
	}
	return string(of[len(class)+1:]), true
}

// reading is the last reported state of a measured value.
type reading struct {
	Severity catalogue.Severity `json:"severity"`
	Shown    float64            `json:"shown"` // the rounded value in the text
}

// measure adds a condition if a value crosses the threshold of its kind. The number passed to text changes only in
// multiples of step.
func (f *result) measure(kind string, of part, value, step float64, text func(shown float64) string) {
	k, _ := catalogue.Of(f.config.Alarms, kind)
	key := kind + " " + string(of)
	before := f.Readings[key]
	severity := k.Evaluate(value, before.Severity)
	if severity == "" {
		return
	}
	shown := math.Round(value/step) * step
	if before.Severity == severity && math.Abs(value-before.Shown) < step {
		shown = before.Shown
	}
	f.readings[key] = reading{severity, shown}
	f.add(kind, of, text(shown)).Severity = api.Severity(severity)
}

// repeat carries over the previous conditions of a part that cannot be checked now.
func (f *result) repeat(before []api.Condition, of part) {
	for _, c := range before {
		if c.Entity == "host/"+f.host+"/"+string(of) {
			f.conditions = append(f.conditions, c)
		}
	}
	for key, s := range f.Readings {
		if len(key) > len(of) && key[len(key)-len(of)-1:] == " "+string(of) {
			f.readings[key] = cmp.Or(f.readings[key], s)
		}
	}
}
