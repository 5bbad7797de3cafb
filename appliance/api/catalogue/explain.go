package catalogue

import (
	"fmt"
	"go/doc/comment"
	"strings"
	"time"
)

// access maps each component's client to the command that provides its credentials.
var access = map[string]string{
	"ceph":      "roost ceph access",
	"kubectl":   "roost kubernetes kubeconfig",
	"openstack": "roost openstack credentials",
}

// Access returns the command that provides credentials for the clients in the remedy, or "" if none is needed.
func (k Kind) Access() string {
	for _, step := range k.Remedy {
		program, _, _ := strings.Cut(step.Run, " ")
		if command := access[program]; command != "" {
			return command
		}
	}
	return ""
}

// Explain returns the full description of a kind, formatted for 80 columns.
func (k Kind) Explain() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s (%s)\n\n%s\nWhat to do:\n", k.Title, k.ID, wrap(k.Means+" "+k.Effect, 0))
	for i, step := range k.Remedy {
		number := fmt.Sprintf("%3d. ", i+1)
		b.WriteString(number + wrap(step.Do, len(number)))
		if step.Run != "" {
			fmt.Fprintf(&b, "%*s%s\n", len(number)+2, "", step.Run)
		}
	}
	if command := k.Access(); command != "" {
		fmt.Fprintf(&b, "\nFor credentials, see %s --help.\n", command)
	}
	b.WriteString("\n")
	for _, fact := range k.facts() {
		name := fmt.Sprintf("%-14s ", fact.name)
		b.WriteString(name + wrap(fact.text, len(name)))
	}
	return b.String()
}

// Labels of the facts that list related kinds.
const (
	causedByLabel   = "Can be due to"
	causesLabel     = "Can cause"
	neverHidesLabel = "Never hides"
)

// fact is one labeled property of a kind.
type fact struct{ name, text string }

func (k Kind) facts() []fact {
	facts := []fact{{"About", entities[k.Entity]}, {"Severity", k.Levels()}, {"Raised", "at once"}}
	if k.After > 0 {
		facts[2].text = "after " + k.After.describe()
	}
	ends := fact{"Clears", "when the condition has been absent for " + k.Quiet.describe()}
	if k.Ends != "" {
		ends.text = "when " + k.Ends
	}
	if k.Manual {
		ends.text = "when you clear it"
	}
	facts = append(facts, ends, fact{"Affects users", from("yes", "no", k.Service, k.Severity)})
	facts = append(facts, fact{"Updates", k.Updates()})
	if len(k.ownCauses) > 0 {
		facts = append(facts, fact{causedByLabel, strings.Join(k.ownCauses, ", ")})
	}
	var causes []string
	if k.Covers {
		causes = []string{"all other alarms about the same " + k.Entity[strings.LastIndex(k.Entity, "/")+1:]}
	}
	causes = append(causes, k.otherConsequences...)
	if len(causes) > 0 {
		facts = append(facts, fact{causesLabel, strings.Join(causes, ", ")})
	}
	if len(k.uncovered) > 0 {
		facts = append(facts, fact{neverHidesLabel, strings.Join(k.uncovered, ", ")})
	}
	if k.Off != "" {
		facts = append(facts, fact{"Switched off", k.Off})
	}
	if k.Planned {
		facts = append(facts, fact{"Planned", "this release does not raise it yet"})
	}
	return facts
}

// from returns no if since is empty. Otherwise it returns yes, qualified by since unless the initial severity already
// reaches it.
func from(yes, no string, since, first Severity) string {
	switch {
	case since == "":
		return no
	case first != "" && first.AtLeast(since):
		return yes
	}
	return fmt.Sprintf("%s, once it is %s", yes, since)
}

// Updates describes how the alarm affects updates.
func (k Kind) Updates() string {
	since := k.HoldsFrom
	if since == "" {
		since = Warning
	}
	first := k.Severity
	if first == "" {
		first = Warning
	}
	switch k.Holds {
	case HoldLast:
		return from("this host is updated last, and alone", "", since, first)
	case HoldHost:
		return from("this host is not updated", "", since, first)
	case HoldUpdates, HoldAll:
		return from("no further "+holdGroups[k.Among]+" is updated", "", since, first)
	}
	return "not affected"
}

// Levels describes the severities of the alarm and when each applies.
func (k Kind) Levels() string {
	if k.Severity == "" {
		return "as reported"
	}
	text := string(k.Severity)
	if k.Limit != nil {
		text += " (" + k.Limit.describe(k.Limit.Value) + " " + k.Limit.Unit + ")"
	}
	if k.Worse == nil {
		return text
	}
	reason := "if " + k.Worse.When
	switch {
	case k.Worse.Limit != 0:
		reason = k.Limit.describe(k.Worse.Limit)
	case k.Worse.After > 0:
		reason = "after " + k.Worse.After.describe()
	}
	return fmt.Sprintf("%s, %s (%s)", text, k.Worse.Severity, reason)
}

func (l *Limit) describe(value float64) string {
	if l.Below {
		return fmt.Sprintf("at most %g", value)
	}
	return fmt.Sprintf("at least %g", value)
}

func (d Duration) describe() string {
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		if n := time.Duration(d) / unit.length; n > 0 && time.Duration(d)%unit.length == 0 {
			if n == 1 {
				return "1 " + unit.name
			}
			return fmt.Sprintf("%d %ss", n, unit.name)
		}
	}
	return d.String()
}

// wrap wraps a text at 80 columns and indents all lines but the first.
func wrap(text string, indent int) string {
	margin := strings.Repeat(" ", indent)
	printer := comment.Printer{TextPrefix: margin, TextWidth: 80 - indent}
	paragraph := &comment.Paragraph{Text: []comment.Text{comment.Plain(text)}}
	lines := string(printer.Text(&comment.Doc{Content: []comment.Block{paragraph}}))
	return strings.TrimPrefix(lines, margin)
}
