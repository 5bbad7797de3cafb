package client

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// CrushMap is the output of ceph osd crush dump.
type CrushMap struct {
	Devices []CrushDevice `json:"devices"`
	Buckets []Bucket      `json:"buckets"`
	Rules   []Rule        `json:"rules"`
}

// CrushDevice is an OSD in the CRUSH map.
type CrushDevice struct {
	ID    int    `json:"id"`
	Class string `json:"class"`
}

// Bucket is a node of the CRUSH hierarchy, such as a host.
type Bucket struct {
	Name  string `json:"name"`
	Type  string `json:"type_name"`
	Items []Item `json:"items"`
}

// Item is a child of a [Bucket].
type Item struct {
	ID     int `json:"id"`
	Weight int `json:"weight"` // weight, in units of WeightUnit
}

// WeightUnit is the capacity of the smallest CRUSH weight: weights are TiB, in 16.16 fixed point.
const WeightUnit = 1 << 24

// Rule is a CRUSH rule.
type Rule struct {
	ID   int    `json:"rule_id"`
	Name string `json:"rule_name"`
}

// Hosts returns the host buckets, without the copies that Ceph keeps for each device class.
func (m CrushMap) Hosts() []Bucket {
	list := slices.DeleteFunc(slices.Clone(m.Buckets),
		func(b Bucket) bool { return b.Type != "host" || strings.Contains(b.Name, "~") })
	slices.SortFunc(list, func(a, b Bucket) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// PlacedOSD is an OSD with its position in the CRUSH map.
type PlacedOSD struct {
	OSD
	Host   string
	Weight int
	Class  string
}

// ContainsOSD reports whether a list has the OSD with the same ID.
func ContainsOSD(list []PlacedOSD, o PlacedOSD) bool {
	return slices.ContainsFunc(list, func(other PlacedOSD) bool { return other.ID == o.ID })
}

// OSDName returns the name of an OSD, which is also that of its user.
func OSDName(id int) string { return "osd." + strconv.Itoa(id) }

// IDs returns the IDs of OSDs as arguments of a command.
func IDs(osds []PlacedOSD) (list []string) {
	for _, o := range osds {
		list = append(list, strconv.Itoa(o.ID))
	}
	return list
}

// Names returns the names of OSDs.
func Names(osds []PlacedOSD) (list []string) {
	for _, o := range osds {
		list = append(list, OSDName(o.ID))
	}
	return list
}

// Placed returns the OSDs in the CRUSH map, ordered by host. An OSD enters it when it first starts.
func (c *Status) Placed() (list []PlacedOSD) {
	members := map[int]OSD{}
	classes := map[int]string{}
	for _, d := range c.Crush.Devices {
		classes[d.ID] = d.Class
	}
	for _, m := range c.OSDs {
		members[m.ID] = m
	}
	for _, b := range c.Crush.Hosts() {
		for _, it := range b.Items {
			if m, ok := members[it.ID]; ok {
				list = append(list, PlacedOSD{m, b.Name, it.Weight, classes[m.ID]})
			}
		}
	}
	return list
}

// OSDsOn returns the OSDs of a host.
func (c *Status) OSDsOn(host string) []PlacedOSD {
	return slices.DeleteFunc(c.Placed(), func(o PlacedOSD) bool { return o.Host != host })
}

// Find returns the OSD with a UUID, or nil. Its host is empty if it is not in the CRUSH map.
func (c *Status) Find(uuid string) *PlacedOSD {
	for _, o := range c.Placed() {
		if o.UUID == uuid {
			return &o
		}
	}
	if i := slices.IndexFunc(c.OSDs, func(m OSD) bool { return m.UUID == uuid }); i >= 0 {
		return &PlacedOSD{OSD: c.OSDs[i]}
	}
	return nil
}

// HostOf returns the host of some OSDs, and whether all of them exist.
func (c *Status) HostOf(uuids []string) (host string, intact bool) {
	intact = true
	for _, uuid := range uuids {
		if o := c.Find(uuid); o != nil {
			host = cmp.Or(host, o.Host)
		} else {
			intact = false
		}
	}
	return host, intact
}

// Classes returns the device classes of the OSDs that accept data.
func (c *Status) Classes() []string {
	classes := map[string]bool{}
	for _, o := range c.Placed() {
		if o.Class != "" && o.Weight > 0 {
			classes[o.Class] = true
		}
	}
	return slices.Sorted(maps.Keys(classes))
}

// Pinned returns the OSDs with the flag nodown.
func (c *Status) Pinned() []PlacedOSD {
	return slices.DeleteFunc(c.Placed(), func(o PlacedOSD) bool { return !o.HasNodown() })
}

// IsUp reports whether a host has OSDs that are in, and all of those are up.
func (c *Status) IsUp(host string) bool {
	osds := slices.DeleteFunc(c.OSDsOn(host), func(o PlacedOSD) bool { return o.In == 0 })
	return len(osds) > 0 && !slices.ContainsFunc(osds, func(o PlacedOSD) bool { return o.Up == 0 })
}

// HasDownOSD reports whether an OSD is down although it is in.
func (c *Status) HasDownOSD() bool {
	return slices.ContainsFunc(c.Placed(), func(o PlacedOSD) bool { return o.Up == 0 && o.In == 1 })
}

// LegacyHosts returns the hosts with a running OSD that accepts msgr1.
func (c *Status) LegacyHosts() (names []string) {
	for _, o := range c.Placed() {
		if o.Up == 1 && slices.ContainsFunc(o.Public.Addresses, TypedAddress.IsLegacy) {
			names = append(names, o.Host)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
