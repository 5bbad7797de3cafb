package replication

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/component/ceph/client"
)

// Layout is what one of Roost's rules does.
type Layout struct {
	perHost int    // most replicas on one host; 0 if they are only on different disks
	class   string // device class of the disks; empty for all
}

// ruleByDisk is the rule that Ceph creates. It chooses OSDs (osd_crush_chooseleaf_type in ceph.conf).
const ruleByDisk = "replicated_rule"

// IsAdded reports whether a rule has the name of one that Roost adds.
func IsAdded(r client.Rule) bool { return ownRule.MatchString(r.Name) }

var ownRule = regexp.MustCompile(`^roost-(?:([0-9]+)-per-host|by-disk)(?:-(.+))?$`)

// RuleName returns the name of the rule. The names are frozen: they are stored in the cluster.
func (l Layout) RuleName() string {
	switch {
	case l == Layout{}:
		return ruleByDisk
	case l.perHost == 0:
		return "roost-by-disk-" + l.class
	}
	return strings.TrimSuffix(fmt.Sprintf("roost-%d-per-host-%s", l.perHost, l.class), "-")
}

// parseRuleName parses the name of a rule. managed is false for the rule of an operator.
func parseRuleName(name string) (l Layout, managed bool) {
	if m := ownRule.FindStringSubmatch(name); m != nil {
		l.perHost, _ = strconv.Atoi(m[1]) // verified below
		l.class = m[2]
	}
	if name != l.RuleName() {
		return Layout{}, false
	}
	return l, true
}

// RuleID returns the ID of the rule for a layout, or -1 if it does not exist.
func RuleID(m client.CrushMap, l Layout) int {
	if i := slices.IndexFunc(m.Rules, func(r client.Rule) bool { return r.Name == l.RuleName() }); i >= 0 {
		return m.Rules[i].ID
	}
	return -1
}

// HasRule reports whether the rule for a layout need not be created.
func HasRule(m client.CrushMap, l Layout) bool { return l == Layout{} || RuleID(m, l) >= 0 }

func layoutOf(m client.CrushMap, p client.Pool) (l Layout, managed bool) {
	if i := slices.IndexFunc(m.Rules, func(r client.Rule) bool { return r.ID == p.Rule }); i >= 0 {
		return parseRuleName(m.Rules[i].Name)
	}
	return l, false
}

// SchemeOf returns the replication of a pool. managed is false if the pool has the rule of an operator.
func SchemeOf(m client.CrushMap, p client.Pool) (r Scheme, managed bool) {
	l, managed := layoutOf(m, p)
	return Scheme{p.Size, l.perHost}, managed
}

// ClassOf returns the device class to which the rule of a pool binds it; empty for all disks.
func ClassOf(m client.CrushMap, p client.Pool) string {
	l, _ := layoutOf(m, p)
	return l.class
}

// RuleText returns a rule in the language of crushtool. With the default of 50 attempts, CRUSH would often miss a
// host that is much smaller than the others, and leave placement groups undersized.
func RuleText(id int, l Layout) string {
	root := "default"
	steps := "step chooseleaf firstn 0 type host"
	if l.class != "" {
		root += " class " + l.class
	}
	if l.perHost == 0 {
		steps = "step choose firstn 0 type osd"
	} else if l.perHost > 1 { // Ceph takes as many of these OSDs as the pool has replicas
		steps = fmt.Sprintf("step choose firstn 0 type host\nstep choose firstn %d type osd", l.perHost)
	}
	return fmt.Sprintf("\nrule %s {\nid %d\ntype replicated\nstep set_chooseleaf_tries 5\nstep set_choose_tries 250\n"+
		"step take %s\n%s\nstep emit\n}\n", l.RuleName(), id, root, steps)
}

// ManagedPools returns the replicated pools that have no rule of an operator.
func ManagedPools(c *client.Status) []client.Pool {
	return slices.DeleteFunc(c.ReplicatedPools(), func(p client.Pool) bool {
		_, managed := SchemeOf(c.Crush, p)
		return !managed
	})
}
