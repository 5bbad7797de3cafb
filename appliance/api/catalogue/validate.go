package catalogue

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

// entities describes each type of entity that an alarm can refer to.
var entities = map[string]string{
	"site":              "the site",
	"site/service":      "a service that runs on several hosts",
	"site/operation":    "a long-running change of a component",
	"address":           "the address of an API client",
	"host":              "a host",
	"host/clock":        "a precision clock of a host",
	"host/component":    "a component on a host",
	"host/device":       "a PCI device of a host",
	"host/disk":         "a disk of a host",
	"host/fan":          "a fan of a host",
	"host/filesystem":   "a file system of a host",
	"host/path":         "a heartbeat path of a host",
	"host/link":         "a network interface of a host",
	"host/module":       "a memory module of a host",
	"host/part":         "a hardware part of a host",
	"host/peer":         "the connection between two hosts",
	"host/program":      "a program on a host, or a subject that an operator chooses",
	"host/release":      "a release on a host",
	"host/sensor":       "a sensor of a host",
	"host/service":      "a service on a host",
	"host/slot":         "a system slot of a host",
	"host/supply":       "a power supply of a host",
	"machine":           "a machine that is not a host",
	"operator":          "an operator",
	"receiver":          "a receiver of alarms",
	"release":           "a release",
	"update":            "an update",
	"application":       "an application",
	"ceph":              "the Ceph cluster",
	"kubernetes":        "the Kubernetes cluster",
	"kubernetes/pod":    "a pod",
	"kubernetes/volume": "a Kubernetes volume",
	"openstack":         "OpenStack",
	"openstack/group":   "a group of virtual machines",
	"openstack/machine": "a virtual machine",
	"openstack/network": "an OpenStack network",
	"openstack/service": "an OpenStack service",
}

// holdGroups describes each value of Kind.Among.
var holdGroups = map[string]string{"": "host", "ceph": "host with Ceph", Controllers: "controller"}

// placeholders is the set of upper-case words that commands may contain.
var placeholders = map[string]bool{
	"CERTIFICATE": true, "CLAIM": true, "DEPOT": true, "DISK": true, "FILE": true, "GROUP": true, "HOST": true,
	"KEY": true, "LOCATION": true, "NAME": true, "NAMESPACE": true, "OPERATOR": true, "OSD": true, "POD": true,
	"RELEASE": true, "SERVER": true, "SERVICE": true, "UPDATE": true, "VOLUME": true,
}

var (
	idPattern   = regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`)
	placeholder = regexp.MustCompile(`[A-Z]{2,}`)
)

// Validate returns all errors in a catalogue. It does not check that the commands exist, which only the command-line
// package can do.
func Validate(kinds []Kind) error {
	var errs []error
	ids := map[string]bool{}
	causes := map[string][]string{}
	for _, k := range kinds {
		if ids[k.ID] {
			errs = append(errs, fmt.Errorf("alarm %s: duplicate id", k.ID))
		}
		ids[k.ID] = true
		causes[k.ID] = k.Causes
	}
	for _, k := range kinds {
		problems := slices.Concat(k.checkNames(), k.checkLevels(), k.checkReach(), k.checkTexts())
		for _, cause := range k.Causes {
			if !ids[cause] {
				problems = append(problems, fmt.Sprintf("its cause %s does not exist", cause))
			}
		}
		if causedBy(causes, k.ID, k.ID) {
			problems = append(problems, "it is among its own causes")
		}
		for _, problem := range problems {
			errs = append(errs, fmt.Errorf("alarm %s: %s", k.ID, problem))
		}
	}
	return errors.Join(errs...)
}

func (k Kind) checkNames() (problems []string) {
	if !idPattern.MatchString(k.ID) {
		problems = append(problems, "want an id of lower-case words separated by hyphens")
	}
	if entities[k.Entity] == "" {
		problems = append(problems, fmt.Sprintf("its entity %q is unknown", k.Entity))
	}
	if k.Area == "" {
		problems = append(problems, "it belongs to no area")
	}
	if len(k.Remedy) == 0 {
		problems = append(problems, "it has no remedy")
	}
	for _, step := range k.Remedy {
		for _, word := range placeholder.FindAllString(step.Run, -1) {
			if !placeholders[word] {
				problems = append(problems, fmt.Sprintf("the placeholder %s in %q is unknown", word, step.Run))
			}
		}
	}
	return problems
}

func (k Kind) checkLevels() (problems []string) {
	for _, s := range []Severity{k.Severity, k.Service, k.HoldsFrom} {
		if !slices.Contains(severities, s) {
			problems = append(problems, fmt.Sprintf("want warning, minor, major or critical, not %q", s))
		}
	}
	if k.Holds.Rank() < 0 || k.HoldsFrom != "" && k.Holds == "" {
		problems = append(problems, fmt.Sprintf("it cannot hold back %q: want last, host, updates or all", k.Holds))
	}
	if k.Among != "" && (k.Holds != HoldAll || holdGroups[k.Among] == "") {
		problems = append(problems,
			fmt.Sprintf("it cannot hold back hosts among %q: want all, and ceph or controllers", k.Among))
	}
	if (k.Holds == HoldLast || k.Holds == HoldHost) && k.Entity != "host" && !strings.HasPrefix(k.Entity, "host/") {
		problems = append(problems, "it can hold back one host only if it is about a host")
	}
	if k.After < 0 || k.Quiet <= 0 {
		problems = append(problems, "its delays are negative")
	}
	if l := k.Limit; l != nil && (l.Unit == "" || !(l.Margin >= 0) || math.IsInf(l.Value-l.Margin, 0) ||
		math.IsNaN(l.Value)) {
		problems = append(problems, "want a limit with a unit, and a margin that is not negative")
	}
	if w := k.Worse; w != nil {
		if !slices.Contains(severities, w.Severity) || k.Severity.AtLeast(w.Severity) {
			problems = append(problems, fmt.Sprintf("it cannot become %q: want more than %s", w.Severity, k.Severity))
		}
		reasons := 0
		for _, given := range []bool{w.Limit != 0, w.After > 0, w.When != ""} {
			if given {
				reasons++
			}
		}
		if reasons != 1 {
			problems = append(problems, "want one reason why it becomes worse: limit, after or when")
		}
		if w.Limit != 0 && (k.Limit == nil || w.Limit == k.Limit.Value || w.Limit < k.Limit.Value != k.Limit.Below) {
			problems = append(problems, "the limit of its higher severity is not beyond the first one")
		}
	}
	return problems
}

// checkReach applies only to the catalogue. An override may lower a severity below the one that affects users.
func (k Kind) checkReach() (problems []string) {
	highest := k.Severity
	if k.Worse != nil {
		highest = k.Worse.Severity
	}
	if k.Severity != "" && !(highest.AtLeast(k.Service) && highest.AtLeast(k.HoldsFrom)) {
		problems = append(problems, "it never reaches the severity given in service or holdsFrom")
	}
	return problems
}

// Word limits that keep titles and sentences easy to read.
const (
	titleWords    = 7
	sentenceWords = 20
)

func (k Kind) checkTexts() (problems []string) {
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	if n := len(strings.Fields(k.Title)); n == 0 || n > titleWords || strings.HasSuffix(k.Title, ".") {
		report("want a title of up to %d words without a full stop, not %q", titleWords, k.Title)
	}
	texts := []string{k.Means, k.Effect}
	if strings.HasSuffix(k.Ends, ".") || k.Worse != nil && strings.HasSuffix(k.Worse.When, ".") {
		report("ends and when are clauses, without a full stop")
	}
	for _, step := range k.Remedy {
		texts = append(texts, step.Do)
		if strings.Contains(step.Do, ". ") {
			report("a step is one sentence, not %q", step.Do)
		}
	}
	for _, text := range texts {
		if text == "" || !strings.HasSuffix(text, ".") || text != strings.Join(strings.Fields(text), " ") {
			report("want sentences that end with a full stop, and single spaces, not %q", text)
		}
		for sentence := range strings.SplitSeq(text, ". ") {
			if n := len(strings.Fields(sentence)); n > sentenceWords {
				report("a sentence has %d words, at most %d: %s", n, sentenceWords, sentence)
			}
		}
	}
	return problems
}
