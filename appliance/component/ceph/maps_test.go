package ceph

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// clusterMaps is the part of the world that concerns the placement of data, and other hosts' OSDs.
type clusterMaps struct {
	flags, release string // of the OSD map
	broken         string // a program that does not start

	hosts   map[int]string // of OSDs; "one" if absent
	weights map[int]int    // testWeight if absent
	buckets []string       // hosts, including those without OSDs
	rules   []rule         // besides the first
	ranges  map[string]string
	ledger  string
	data    float64 // bytes
	safe    bool    // OSDs without weight have no more data
	needed  bool    // no OSD can be stopped
	behind  bool    // the OSDs have an old map
	health  map[string]any

	remapped []actingSet

	fullRatio   float32 // 0.95 if zero
	normalRatio string  // value of fullRatioKey

	held    string             // value of nooutKey
	classes map[int]string     // of OSDs; ssd if absent
	stored  map[string]float64 // bytes by pool
	quorum  []string           // "one" if nil

	sessions []session // of each monitor

	survivor string       // value of survivorKey
	silent   []string     // OSDs that do not respond
	missing  map[int]bool // OSDs that have not recovered all objects
}

const testWeight = 1 << 16 // 1 TiB

// addOSDs adds running OSDs of another host.
func (w *world) addOSDs(host, address string, n int) {
	for range n {
		id := 0
		for _, m := range w.osds {
			id = max(id, m.ID+1)
		}
		w.osds = append(w.osds, member{ID: id, UUID: newUUID(), Up: 1, In: 1, Address: address + ":6800/7"})
		w.place(id, host)
	}
}

func (w *world) place(id int, host string) {
	if w.maps.hosts == nil {
		w.maps.hosts = map[int]string{}
	}
	w.maps.hosts[id] = host
}

func (w *world) hostOf(id int) string { return cmp.Or(w.maps.hosts[id], "one") }

func (w *world) weightOf(id int) int {
	if weight, ok := w.maps.weights[id]; ok {
		return weight
	}
	return testWeight
}

func (w *world) setWeight(id, weight int) {
	if w.maps.weights == nil {
		w.maps.weights = map[int]int{}
	}
	w.maps.weights[id] = weight
}

// setUp marks the OSDs of a host up or down.
func (w *world) setUp(host string, up int) {
	for i, m := range w.osds {
		if w.hostOf(m.ID) == host {
			w.osds[i].Up = up
		}
	}
}

// markDown marks the OSD of a unit down, as it does itself when it stops.
func (w *world) markDown(unit string) {
	for i, m := range w.osds {
		if unit == fmt.Sprintf("ceph-osd@%d.service", m.ID) {
			w.osds[i].Up = 0
		}
	}
}

func (w *world) crush() crushMap {
	out := crushMap{Rules: append([]rule{{0, ruleByDisk}}, w.maps.rules...)}
	items := map[string][]item{}
	for _, m := range w.osds {
		out.Devices = append(out.Devices, crushDevice{m.ID, cmp.Or(w.maps.classes[m.ID], "ssd")})
		if host := w.hostOf(m.ID); !slices.Contains(m.State, "new") {
			items[host] = append(items[host], item{m.ID, w.weightOf(m.ID)})
			if !slices.Contains(w.maps.buckets, host) {
				w.maps.buckets = append(w.maps.buckets, host)
			}
		}
	}
	for _, host := range w.maps.buckets {
		out.Buckets = append(out.Buckets, bucket{host, "host", items[host]}, bucket{host + "~ssd", "host", items[host]})
	}
	return out
}

// runCrushtool has a map that consists of the added rule.
func (w *world) runCrushtool(args []string) ([]byte, error) {
	if args[0] == "--decompile" {
		return nil, nil
	}
	return nil, os.Rename(args[1], args[3])
}

// runMapCommand answers the commands of ceph that concern the maps.
func (w *world) runMapCommand(input []byte, args []string) (out []byte, known bool, err error) {
	user := userAdmin
	if args = args[min(2, len(args)):]; len(args) > 4 && args[0] == "--name" {
		if _, err := os.Stat(args[3]); err != nil {
			return nil, true, err
		}
		user, args = args[1], args[4:]
	}
	line := strings.TrimSuffix(strings.Join(args, " "), " --format json")
	if value, known := w.queryMaps(line); known {
		out, err = json.Marshal(value)
		return out, true, err
	}
	change := w.changeMaps(input, strings.Fields(line))
	switch {
	case change == nil && strings.HasPrefix(line, "tell "):
		return nil, true, errors.New("no response")
	case change == nil:
		return nil, false, nil
	case user == userBootstrap && !strings.HasPrefix(line, "osd purge "),
		strings.HasPrefix(user, "osd.") && !slices.Contains(args, user):
		return nil, true, fmt.Errorf("access denied to %s", line)
	}
	if err := w.act("ceph %s", line); err != nil {
		return nil, true, err
	}
	return nil, true, change()
}

func (w *world) queryMaps(line string) (value any, known bool) {
	fields := strings.Fields(line)
	switch {
	case strings.HasPrefix(line, "tell ") && slices.Contains(w.maps.silent, fields[1]):
	case strings.HasPrefix(line, "tell mon.") && fields[2] == "sessions":
		return w.maps.sessions, true
	case line == "status":
		var status map[string]any
		if err := json.Unmarshal(w.status(), &status); err != nil {
			w.t.Error(err)
		}
		status["pgmap"].(map[string]any)["data_bytes"] = w.maps.data
		if w.maps.health != nil {
			status["health"].(map[string]any)["checks"] = w.maps.health
		}
		if w.maps.quorum != nil {
			status["quorum_names"] = w.maps.quorum
		}
		return status, true
	case line == "df":
		var pools []any
		for _, p := range w.pools {
			stats := map[string]any{"stored": w.maps.stored[p.Name]}
			pools = append(pools, map[string]any{"name": p.Name, "stats": stats})
		}
		return map[string]any{"pools": pools}, true
	case line == "config-key dump "+nooutKey:
		return map[string]string{nooutKey: w.maps.held}, true
	case line == "config-key dump "+survivorKey:
		return map[string]string{survivorKey: w.maps.survivor}, true
	case strings.HasSuffix(line, " debug dump_missing "+os.DevNull):
		id, _ := strconv.Atoi(strings.TrimPrefix(fields[1], "osd."))
		return [][]string{{}, map[bool][]string{true: {"object"}}[w.maps.missing[id]]}, true
	case line == "osd dump":
		return osdMap{Epoch: len(w.acts), OSDs: w.osds, Downs: w.downs, Pools: w.pools,
			Ranges: w.maps.ranges, Remapped: w.maps.remapped, Flags: w.maps.flags, Release: w.maps.release,
			FullRatio: float64(cmp.Or(w.maps.fullRatio, 0.95))}, true
	case line == "osd crush dump":
		return w.crush(), true
	case line == "config-key dump "+ledgerKey && w.maps.ledger == "", strings.HasPrefix(line, "osd getcrushmap "),
		strings.HasPrefix(line, "osd ok-to-stop ") && !w.maps.needed, strings.HasSuffix(line, " get_latest_osdmap"):
		return map[string]string{}, true
	case line == "config-key dump "+fullRatioKey && w.maps.normalRatio == "":
		return map[string]string{}, true
	case line == "config-key dump "+fullRatioKey:
		return map[string]string{fullRatioKey: w.maps.normalRatio}, true
	case line == "config-key dump "+ledgerKey:
		return map[string]string{ledgerKey: w.maps.ledger}, true
	case strings.HasPrefix(line, "tell osd."):
		return map[string]int{"newest_map": map[bool]int{false: len(w.acts)}[w.maps.behind]}, true
	case strings.HasPrefix(line, "osd safe-to-destroy "):
		safe := []int{}
		for _, text := range fields[2:] {
			if id, _ := strconv.Atoi(text); w.maps.safe && w.weightOf(id) == 0 {
				safe = append(safe, id)
			}
		}
		return map[string]any{"safe_to_destroy": safe}, true
	}
	return nil, false
}

// changeMaps returns the effect of a command, or nil if it is not one that changes the maps.
func (w *world) changeMaps(input []byte, fields []string) func() error {
	line := strings.Join(fields, " ")
	is := func(prefix string) bool { return strings.HasPrefix(line, prefix+" ") }
	each := func(names []string, change func(*member)) func() error {
		return func() error {
			for i, m := range w.osds {
				if slices.Contains(names, osdName(m.ID)) || slices.Contains(names, strconv.Itoa(m.ID)) {
					change(&w.osds[i])
				}
			}
			return nil
		}
	}
	switch {
	case line == "osd set noout", line == "osd unset noout":
		return func() error { w.maps.flags = map[string]string{"set": "sortbitwise,noout"}[fields[1]]; return nil }
	case is("osd require-osd-release"):
		return func() error { w.maps.release = fields[2]; return nil }
	case is("osd out"):
		return each(fields[2:], func(m *member) { m.In = 0 })
	case is("osd down"):
		return each(fields[2:], func(m *member) { m.Up = 0 })
	case is("osd set-group"):
		return each(fields[3:], func(m *member) { m.State = []string{fields[2]} })
	case is("osd destroy"):
		return each(fields[2:3], func(m *member) { m.State = append(m.State, "destroyed") })
	case is("osd crush rm-device-class"):
		return each(fields[3:], func(m *member) { w.setClass(m.ID, "") })
	case is("osd crush set-device-class"):
		return each(fields[4:], func(m *member) { w.setClass(m.ID, fields[3]) })
	case is("config-key set " + nooutKey), line == "config-key rm "+nooutKey:
		return func() error { w.maps.held = strings.Join(fields[3:], ""); return nil }
	case is("config-key set " + survivorKey), line == "config-key rm "+survivorKey:
		return func() error { w.maps.survivor = strings.Join(fields[3:], ""); return nil }
	case is("osd unset-group"):
		return each(fields[3:], func(m *member) { m.State = nil })
	case is("osd crush reweight"):
		weight, _ := strconv.ParseFloat(fields[4], 64)
		return each(fields[3:4], func(m *member) { w.setWeight(m.ID, int(weight*(1<<16))) })
	case is("osd purge"):
		return func() error { return w.purgeOSD(strings.TrimPrefix(fields[2], "osd."), len(fields) > 3) }
	case is("osd crush rm"):
		return func() error {
			w.maps.buckets = slices.DeleteFunc(w.maps.buckets, func(host string) bool { return host == fields[3] })
			return nil
		}
	case is("osd setcrushmap"):
		return func() error {
			text, err := os.ReadFile(fields[4])
			for _, found := range regexp.MustCompile(`rule (\S+) {\nid (\d+)`).FindAllStringSubmatch(string(text), -1) {
				id, _ := strconv.Atoi(found[2])
				w.maps.rules = append(w.maps.rules, rule{id, found[1]})
			}
			return err
		}
	case is("osd pool set") && fields[4] == "crush_rule":
		return func() error {
			for _, r := range w.crush().Rules {
				if r.Name == fields[5] {
					w.pools[slices.IndexFunc(w.pools, func(p pool) bool { return p.Name == fields[3] })].Rule = r.ID
					return nil
				}
			}
			return errors.New("no such rule")
		}
	case is("config-key set " + ledgerKey):
		return func() error { w.maps.ledger = string(input); return nil }
	case is("config-key set " + fullRatioKey), line == "config-key rm "+fullRatioKey:
		return func() error { w.maps.normalRatio = strings.Join(fields[3:], ""); return nil }
	case is("osd set-full-ratio"):
		return func() error { _, err := fmt.Sscan(fields[2], &w.maps.fullRatio); return err }
	case is("osd blocklist add"):
		return func() error { return nil }
	case is("osd blocklist range"):
		return func() error { return w.changeRange(fields[3], fields[4]) }
	}
	return nil
}

func (w *world) purgeOSD(text string, force bool) error {
	id, err := strconv.Atoi(text)
	i := slices.IndexFunc(w.osds, func(m member) bool { return m.ID == id })
	switch {
	case err != nil || i < 0:
		return err
	case w.osds[i].Up == 1:
		return errors.New("the OSD is not down")
	case slices.Equal(w.osds[i].State, []string{"noup"}): // it still runs, and boots again
		w.osds[i].Up, w.osds[i].State = 1, nil
		return nil
	case !force && (!w.maps.safe || w.weightOf(id) > 0):
		return errors.New("the OSD is not safe to destroy")
	}
	w.osds = slices.Delete(w.osds, i, i+1)
	delete(w.maps.hosts, id)
	delete(w.maps.weights, id)
	return nil
}

func (w *world) changeRange(verb, cidr string) error {
	prefix, err := netip.ParsePrefix(cidr)
	entry := fmt.Sprintf("cidr:%s/%d", netip.AddrPortFrom(prefix.Addr(), 0), prefix.Bits())
	if w.maps.ranges == nil {
		w.maps.ranges = map[string]string{}
	}
	if verb == "rm" {
		delete(w.maps.ranges, entry)
	} else if w.maps.ranges[entry] == "" { // Ceph keeps the expiry of an existing range
		w.maps.ranges[entry] = time.Now().AddDate(10, 0, 0).Format(stampLayout)
	}
	return err
}
