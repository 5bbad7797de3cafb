package probe

import (
	"cmp"
	"maps"
	"math"
	"strings"

	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
	"roost/appliance/spec"
)

// finds is what one look finds wrong.
type finds struct {
	*history
	host   string // its id
	config *spec.Config
	wrong  []api.Condition
	said   map[string]said
	blind  bool // nothing could be seen: what was said before stands
}

func (p *Probes) begin(past *history) *finds {
	past.now = p.Now()
	return &finds{history: past, host: p.ID, config: p.config(), said: map[string]said{}}
}

// end remembers what was said, for the next look.
func (f *finds) end() []api.Condition {
	if f.blind {
		return f.wrong
	}
	same := func(a, b said) bool { return a.Severity == b.Severity }
	f.changed = f.changed || !maps.EqualFunc(f.Said, f.said, same)
	f.Said = f.said
	return f.wrong
}

// part names a part of the host in the way of the catalogue: disk/SERIAL; empty is the host itself.
type part string

// legible makes one element of an entity from a name that hardware gives itself.
func legible(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '/' || r <= ' ' || r > '~' {
			return '-'
		}
		return r
	}, strings.TrimSpace(name))
}

// add adds a condition, with the severity and the command that the catalogue has for its kind, and returns it for
// corrections. A service is the value of SERVICE in commands.
func (f *finds) add(kind string, of part, text string) *api.Condition {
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
	f.wrong = append(f.wrong, c)
	return &f.wrong[len(f.wrong)-1]
}

func (of part) cut(class string) (name string, is bool) {
	if len(of) <= len(class) || string(of[:len(class)]) != class || of[len(class)] != '/' {
		return "", false
	}
	return string(of[len(class)+1:]), true
}

// said is what was said of a value.
type said struct {
	Severity catalogue.Severity `json:"severity"`
	Shown    float64            `json:"shown"` // in the text
}

// measure adds a condition if a value is beyond the limit of its kind. The text tells of a number that follows the
// value in steps.
func (f *finds) measure(kind string, of part, value, step float64, text func(shown float64) string) {
	k, _ := catalogue.Of(f.config.Alarms, kind)
	key := kind + " " + string(of)
	before := f.Said[key]
	severity := k.Judge(value, before.Severity)
	if severity == "" {
		return
	}
	shown := math.Round(value/step) * step
	if before.Severity == severity && math.Abs(value-before.Shown) < step {
		shown = before.Shown
	}
	f.said[key] = said{severity, shown}
	f.add(kind, of, text(shown)).Severity = api.Severity(severity)
}

// repeat says again what was said of a part before, because it cannot be looked at now.
func (f *finds) repeat(before []api.Condition, of part) {
	for _, c := range before {
		if c.Entity == "host/"+f.host+"/"+string(of) {
			f.wrong = append(f.wrong, c)
		}
	}
	for key, s := range f.Said {
		if len(key) > len(of) && key[len(key)-len(of)-1:] == " "+string(of) {
			f.said[key] = cmp.Or(f.said[key], s)
		}
	}
}
