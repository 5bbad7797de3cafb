package ceph

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// crushMap is the output of ceph osd crush dump.
type crushMap struct {
	Buckets []bucket `json:"buckets"`
	Rules   []rule   `json:"rules"`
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

// Names of CRUSH rules. Ceph creates the first, which chooses OSDs (osd_crush_chooseleaf_type in ceph.conf).
const (
	ruleByDisk = "replicated_rule"
	ruleByHost = "roost-%d-per-host" // frozen: stored in the cluster
)

func ruleName(perHost int) string {
	if perHost == 0 {
		return ruleByDisk
	}
	return fmt.Sprintf(ruleByHost, perHost)
}

// perHost returns the most replicas that one of Roost's rules puts on a host; 0 for other rules.
func (r rule) perHost() (n int) {
	if _, err := fmt.Sscanf(r.Name, ruleByHost, &n); err != nil || n < 0 || r.Name != ruleName(n) {
		return 0
	}
	return n
}

// ruleID returns the ID of the rule for a number of replicas on a host, or -1 if it does not exist.
func (m crushMap) ruleID(perHost int) int {
	if i := slices.IndexFunc(m.Rules, func(r rule) bool { return r.Name == ruleName(perHost) }); i >= 0 {
		return m.Rules[i].ID
	}
	return -1
}

// replicationOf returns the replication of a pool. managed is false if the pool has the rule of an operator.
func (m crushMap) replicationOf(p pool) (r replication, managed bool) {
	r.copies = p.Size
	for _, known := range m.Rules {
		if known.ID == p.Rule {
			r.perHost = known.perHost()
			return r, known.Name == ruleName(r.perHost)
		}
	}
	return r, false
}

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
}

// placed returns the OSDs in the CRUSH map, ordered by host. An OSD enters it when it first starts.
func (c *cluster) placed() (list []placedOSD) {
	members := map[int]member{}
	for _, m := range c.OSDs {
		members[m.ID] = m
	}
	for _, b := range c.Crush.hosts() {
		for _, it := range b.Items {
			if m, ok := members[it.ID]; ok {
				list = append(list, placedOSD{m, b.Name, it.Weight})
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

// storageHosts returns the hosts with OSDs that accept data, apart from the given OSDs.
func (c *cluster) storageHosts(without ...placedOSD) (list []storageHost) {
	for _, o := range c.placed() {
		if o.In == 0 || o.weight == 0 || slices.ContainsFunc(without, func(w placedOSD) bool { return w.ID == o.ID }) {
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

// reweightArgs returns the command that sets the CRUSH weight of an OSD.
func reweightArgs(id, weight int) []string {
	return []string{"osd", "crush", "reweight", osdName(id), strconv.FormatFloat(float64(weight)/(1<<16), 'f', -1, 64)}
}

func osdName(id int) string { return "osd." + strconv.Itoa(id) }

// ruleText returns a rule in the language of crushtool. With the default of 50 attempts, CRUSH would often miss a
// host that is much smaller than the others, and leave placement groups undersized.
func ruleText(id, perHost int) string {
	steps := "step chooseleaf firstn 0 type host"
	if perHost > 1 { // Ceph takes as many of these OSDs as the pool has replicas
		steps = fmt.Sprintf("step choose firstn 0 type host\nstep choose firstn %d type osd", perHost)
	}
	return fmt.Sprintf("\nrule %s {\nid %d\ntype replicated\nstep set_chooseleaf_tries 5\nstep set_choose_tries 250\n"+
		"step take default\n%s\nstep emit\n}\n", ruleName(perHost), id, steps)
}

// createRule adds a rule to the CRUSH map. The monitor refuses the new map if it has changed since c was read.
func (b *reconciler) createRule(ctx context.Context, c *cluster, perHost int) error {
	dir, err := os.MkdirTemp("", "crush")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	compiled, source := filepath.Join(dir, "map"), filepath.Join(dir, "map.txt")
	if _, err := b.ceph(ctx, nil, "osd", "getcrushmap", "--out-file", compiled); err != nil {
		return err
	}
	text, err := b.Machine.Run(ctx, nil, "crushtool", "--decompile", compiled)
	if err != nil {
		return err
	}
	id := 0
	for _, r := range c.Crush.Rules {
		id = max(id, r.ID+1)
	}
	// Rules must precede the weight sets of the balancer.
	head, weightSets, found := strings.Cut(string(text), "\nchoose_args ")
	if head += ruleText(id, perHost); found {
		head += "\nchoose_args " + weightSets
	}
	if err := os.WriteFile(source, []byte(head), 0o600); err != nil {
		return err
	}
	if _, err := b.Machine.Run(ctx, nil, "crushtool", "--compile", source, "--outfn", compiled); err != nil {
		return err
	}
	return b.change(ctx, "osd", "setcrushmap", strconv.Itoa(c.CrushVersion), "--in-file", compiled)
}
