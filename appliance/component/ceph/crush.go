package ceph

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// crushMap is the output of ceph osd crush dump.
type crushMap struct {
	Devices []crushDevice `json:"devices"`
	Buckets []bucket      `json:"buckets"`
	Rules   []rule        `json:"rules"`
}

type crushDevice struct {
	ID    int    `json:"id"`
	Class string `json:"class"`
}

type bucket struct {
	Name  string `json:"name"`
	Type  string `json:"type_name"`
	Items []item `json:"items"`
}

type item struct {
	ID     int `json:"id"`
	Weight int `json:"weight"` // in units of weightUnit
}

// weightUnit is the capacity of the smallest CRUSH weight: weights are TiB, in 16.16 fixed point.
const weightUnit = 1 << 24

type rule struct {
	ID   int    `json:"rule_id"`
	Name string `json:"rule_name"`
}

// layout is what one of Roost's rules does.
type layout struct {
	perHost int    // most replicas on one host; 0 if they are only on different disks
	class   string // of the disks; empty for all
}

// ruleByDisk is the rule that Ceph creates. It chooses OSDs (osd_crush_chooseleaf_type in ceph.conf).
const ruleByDisk = "replicated_rule"

var ownRule = regexp.MustCompile(`^roost-(?:([0-9]+)-per-host|by-disk)(?:-(.+))?$`)

// ruleName returns the name of the rule. The names are frozen: they are stored in the cluster.
func (l layout) ruleName() string {
	switch {
	case l == layout{}:
		return ruleByDisk
	case l.perHost == 0:
		return "roost-by-disk-" + l.class
	}
	return strings.TrimSuffix(fmt.Sprintf("roost-%d-per-host-%s", l.perHost, l.class), "-")
}

// parseRuleName parses the name of a rule. managed is false for the rule of an operator.
func parseRuleName(name string) (l layout, managed bool) {
	if m := ownRule.FindStringSubmatch(name); m != nil {
		l.perHost, _ = strconv.Atoi(m[1]) // verified below
		l.class = m[2]
	}
	if name != l.ruleName() {
		return layout{}, false
	}
	return l, true
}

// ruleID returns the ID of the rule for a layout, or -1 if it does not exist.
func ruleID(m crushMap, l layout) int {
	if i := slices.IndexFunc(m.Rules, func(r rule) bool { return r.Name == l.ruleName() }); i >= 0 {
		return m.Rules[i].ID
	}
	return -1
}

func layoutOf(m crushMap, p pool) (l layout, managed bool) {
	if i := slices.IndexFunc(m.Rules, func(r rule) bool { return r.ID == p.Rule }); i >= 0 {
		return parseRuleName(m.Rules[i].Name)
	}
	return l, false
}

// replicationOf returns the replication of a pool. managed is false if the pool has the rule of an operator.
func replicationOf(m crushMap, p pool) (r replication, managed bool) {
	l, managed := layoutOf(m, p)
	return replication{p.Size, l.perHost}, managed
}

func classOf(m crushMap, p pool) string {
	l, _ := layoutOf(m, p)
	return l.class
}

// layout returns the layout for a replication in a tier.
func (t tier) layout(r replication) layout { return layout{r.perHost, t.class} }

// hosts returns the host buckets, without the copies that Ceph keeps for each device class.
func (m crushMap) hosts() []bucket {
	list := slices.DeleteFunc(slices.Clone(m.Buckets),
		func(b bucket) bool { return b.Type != "host" || strings.Contains(b.Name, "~") })
	slices.SortFunc(list, func(a, b bucket) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// placedOSD is an OSD with its position in the CRUSH map.
type placedOSD struct {
	member
	host   string
	weight int
	class  string
}

func hasOSD(list []placedOSD, o placedOSD) bool {
	return slices.ContainsFunc(list, func(other placedOSD) bool { return other.ID == o.ID })
}

// placed returns the OSDs in the CRUSH map, ordered by host. An OSD enters it when it first starts.
func (c *cluster) placed() (list []placedOSD) {
	members, classes := map[int]member{}, map[int]string{}
	for _, d := range c.Crush.Devices {
		classes[d.ID] = d.Class
	}
	for _, m := range c.OSDs {
		members[m.ID] = m
	}
	for _, b := range c.Crush.hosts() {
		for _, it := range b.Items {
			if m, ok := members[it.ID]; ok {
				list = append(list, placedOSD{m, b.Name, it.Weight, classes[m.ID]})
			}
		}
	}
	return list
}

// osdsOn returns the OSDs of a host.
func (c *cluster) osdsOn(host string) []placedOSD {
	return slices.DeleteFunc(c.placed(), func(o placedOSD) bool { return o.host != host })
}

// find returns the OSD with a UUID, or nil. Its host is empty if it is not in the CRUSH map.
func (c *cluster) find(uuid string) *placedOSD {
	for _, o := range c.placed() {
		if o.UUID == uuid {
			return &o
		}
	}
	if i := slices.IndexFunc(c.OSDs, func(m member) bool { return m.UUID == uuid }); i >= 0 {
		return &placedOSD{member: c.OSDs[i]}
	}
	return nil
}

// storageHosts returns the hosts with OSDs that accept the data of the tier, apart from the given OSDs.
func (t tier) storageHosts(without ...placedOSD) (list []storageHost) {
	for _, o := range t.placed() {
		if o.In == 0 || o.weight == 0 || !t.uses(o) || hasOSD(without, o) {
			continue
		}
		if len(list) == 0 || list[len(list)-1].name != o.host {
			list = append(list, storageHost{name: o.host})
		}
		h := &list[len(list)-1]
		h.osds, h.down, h.capacity = h.osds+1, h.down+1-o.Up, h.capacity+int64(o.weight)*weightUnit
	}
	return list
}

func osdName(id int) string { return "osd." + strconv.Itoa(id) }

// ruleText returns a rule in the language of crushtool. With the default of 50 attempts, CRUSH would often miss a
// host that is much smaller than the others, and leave placement groups undersized.
func ruleText(id int, l layout) string {
	root, steps := "default", "step chooseleaf firstn 0 type host"
	if l.class != "" {
		root += " class " + l.class
	}
	if l.perHost == 0 {
		steps = "step choose firstn 0 type osd"
	} else if l.perHost > 1 { // Ceph takes as many of these OSDs as the pool has replicas
		steps = fmt.Sprintf("step choose firstn 0 type host\nstep choose firstn %d type osd", l.perHost)
	}
	return fmt.Sprintf("\nrule %s {\nid %d\ntype replicated\nstep set_chooseleaf_tries 5\nstep set_choose_tries 250\n"+
		"step take %s\n%s\nstep emit\n}\n", l.ruleName(), id, root, steps)
}

// hasRule reports whether the rule for a layout need not be created.
func hasRule(m crushMap, l layout) bool { return l == layout{} || ruleID(m, l) >= 0 }

// ensureRule creates the rule for a layout unless it exists.
func (rep *replicator) ensureRule(ctx context.Context, l layout) error {
	c, err := rep.cache.clusterStatus(ctx)
	if err != nil || hasRule(c.Crush, l) {
		return err
	}
	if err := rep.checkCoordinator(ctx); err != nil {
		return err
	}
	if err := rep.createRule(ctx, c, l); err != nil {
		return fmt.Errorf("cannot create CRUSH rule %s: %w", l.ruleName(), err)
	}
	return nil
}

// createRule adds a rule to the CRUSH map. The monitor refuses the new map if it has changed since c was read.
func (rep *replicator) createRule(ctx context.Context, c *cluster, l layout) error {
	dir, err := os.MkdirTemp("", "crush")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	compiled, source := filepath.Join(dir, "map"), filepath.Join(dir, "map.txt")
	if err := rep.client.Do(ctx, SaveCrushMap(compiled)); err != nil {
		return err
	}
	text, err := rep.Programs.Run(ctx, nil, "crushtool", "--decompile", compiled)
	if err != nil {
		return err
	}
	id := 0
	for _, r := range c.Crush.Rules {
		id = max(id, r.ID+1)
	}
	// Rules must precede the weight sets of the balancer.
	head, weightSets, found := strings.Cut(string(text), "\nchoose_args ")
	if head += ruleText(id, l); found {
		head += "\nchoose_args " + weightSets
	}
	if err := os.WriteFile(source, []byte(head), 0o600); err != nil {
		return err
	}
	if _, err := rep.Programs.Run(ctx, nil, "crushtool", "--compile", source, "--outfn", compiled); err != nil {
		return err
	}
	return rep.cache.change(ctx, SetCrushMap(c.CrushVersion, compiled))
}
