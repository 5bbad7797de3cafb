package cephtest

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

	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk"
)

// The keys that Roost stores in the monitors' key-value store. The fake repeats them, because they must not change.
const (
	keyLedger    = "roost/departures"
	keyFullRatio = "roost/full-ratio"
	keyNoout     = "roost/noout"
	keySurvivor  = "roost/survivor"
)

// clusterMaps is the part of the world that concerns the placement of data, and other hosts' OSDs.
type clusterMaps struct {
	Flags, Release string // fields of the OSD map
	Broken         string // a program that does not start

	hosts   map[int]string // host of each OSD; "one" if absent
	weights map[int]int    // testWeight if absent
	Buckets []string       // hosts, including those without OSDs
	Rules   []client.Rule  // rules besides the first
	Ranges  map[string]string
	Ledger  string
	Data    float64 // bytes
	Safe    bool    // OSDs without weight have no more data
	Needed  bool    // no OSD can be stopped
	Behind  bool    // the OSDs have an old map
	Health  map[string]any

	Remapped []client.ActingSet

	FullRatio   float32 // 0.95 if zero
	NormalRatio string  // value of keyFullRatio

	Held    string             // value of keyNoout
	Classes map[int]string     // class of each OSD; ssd if absent
	Stored  map[string]float64 // bytes by pool
	Quorum  []string           // "one" if nil

	Sessions []client.Session // sessions of each monitor

	Survivor string       // value of keySurvivor
	Silent   []string     // OSDs that do not respond
	Missing  map[int]bool // OSDs that have not recovered all objects
}

// Weight is the default CRUSH weight of an OSD.
const Weight = 1 << 16 // 1 TiB

// AddOSDs adds running OSDs of another host.
func (w *World) AddOSDs(host, address string, n int) {
	for range n {
		id := 0
		for _, m := range w.OSDs {
			id = max(id, m.ID+1)
		}
		w.OSDs = append(w.OSDs, client.OSD{ID: id, UUID: disk.NewUUID(), Up: 1, In: 1, Address: address + ":6800/7"})
		w.Place(id, host)
	}
}

// Place moves an OSD to the bucket of a host.
func (w *World) Place(id int, host string) {
	if w.Maps.hosts == nil {
		w.Maps.hosts = map[int]string{}
	}
	w.Maps.hosts[id] = host
}

// HostOf returns the host of an OSD.
func (w *World) HostOf(id int) string { return cmp.Or(w.Maps.hosts[id], "one") }

// WeightOf returns the CRUSH weight of an OSD.
func (w *World) WeightOf(id int) int {
	if weight, ok := w.Maps.weights[id]; ok {
		return weight
	}
	return Weight
}

// SetWeight sets the CRUSH weight of an OSD.
func (w *World) SetWeight(id, weight int) {
	if w.Maps.weights == nil {
		w.Maps.weights = map[int]int{}
	}
	w.Maps.weights[id] = weight
}

// SetUp marks the OSDs of a host up or down.
func (w *World) SetUp(host string, up int) {
	for i, m := range w.OSDs {
		if w.HostOf(m.ID) == host {
			w.OSDs[i].Up = up
		}
	}
}

// MarkDown marks the OSD of a unit down, as it does itself when it stops.
func (w *World) MarkDown(unit string) {
	for i, m := range w.OSDs {
		if unit == fmt.Sprintf("ceph-osd@%d.service", m.ID) {
			w.OSDs[i].Up = 0
		}
	}
}

// Crush returns the CRUSH map.
func (w *World) Crush() client.CrushMap {
	out := client.CrushMap{Rules: append([]client.Rule{{ID: 0, Name: "replicated_rule"}}, w.Maps.Rules...)}
	items := map[string][]client.Item{}
	for _, m := range w.OSDs {
		out.Devices = append(out.Devices, client.CrushDevice{ID: m.ID, Class: cmp.Or(w.Maps.Classes[m.ID], "ssd")})
		if host := w.HostOf(m.ID); !slices.Contains(m.State, "new") {
			items[host] = append(items[host], client.Item{ID: m.ID, Weight: w.WeightOf(m.ID)})
			if !slices.Contains(w.Maps.Buckets, host) {
				w.Maps.Buckets = append(w.Maps.Buckets, host)
			}
		}
	}
	for _, host := range w.Maps.Buckets {
		out.Buckets = append(out.Buckets, client.Bucket{Name: host, Type: "host", Items: items[host]},
			client.Bucket{Name: host + "~ssd", Type: "host", Items: items[host]})
	}
	return out
}

// runCrushtool has a map that consists of the added rule.
func (w *World) runCrushtool(args []string) ([]byte, error) {
	if args[0] == "--decompile" {
		return nil, nil
	}
	return nil, os.Rename(args[1], args[3])
}

// runMapCommand answers the commands of ceph that concern the maps.
func (w *World) runMapCommand(input []byte, args []string) (out []byte, known bool, err error) {
	user := cephx.UserAdmin
	args = args[min(2, len(args)):]
	if len(args) > 4 && args[0] == "--name" {
		if _, err := os.Stat(args[3]); err != nil {
			return nil, true, err
		}
		user = args[1]
		args = args[4:]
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
	case user == cephx.UserBootstrap && !strings.HasPrefix(line, "osd purge "),
		strings.HasPrefix(user, "osd.") && !slices.Contains(args, user):
		return nil, true, fmt.Errorf("access denied to %s", line)
	}
	if err := w.act("ceph %s", line); err != nil {
		return nil, true, err
	}
	return nil, true, change()
}

func (w *World) queryMaps(line string) (value any, known bool) {
	fields := strings.Fields(line)
	switch {
	case strings.HasPrefix(line, "tell ") && slices.Contains(w.Maps.Silent, fields[1]):
	case strings.HasPrefix(line, "tell mon.") && fields[2] == "sessions":
		return w.Maps.Sessions, true
	case line == "status":
		var status map[string]any
		if err := json.Unmarshal(w.status(), &status); err != nil {
			w.T.Error(err)
		}
		status["pgmap"].(map[string]any)["data_bytes"] = w.Maps.Data
		if w.Maps.Health != nil {
			status["health"].(map[string]any)["checks"] = w.Maps.Health
		}
		if w.Maps.Quorum != nil {
			status["quorum_names"] = w.Maps.Quorum
		}
		return status, true
	case line == "df":
		var pools []any
		for _, p := range w.Pools {
			stats := map[string]any{"stored": w.Maps.Stored[p.Name]}
			pools = append(pools, map[string]any{"name": p.Name, "stats": stats})
		}
		return map[string]any{"pools": pools}, true
	case line == "config-key dump "+keyNoout:
		return map[string]string{keyNoout: w.Maps.Held}, true
	case line == "config-key dump "+keySurvivor:
		return map[string]string{keySurvivor: w.Maps.Survivor}, true
	case strings.HasSuffix(line, " debug dump_missing "+os.DevNull):
		id, _ := strconv.Atoi(strings.TrimPrefix(fields[1], "osd."))
		return [][]string{{}, map[bool][]string{true: {"object"}}[w.Maps.Missing[id]]}, true
	case line == "osd dump":
		return client.OSDMap{Epoch: len(w.Acts), OSDs: w.OSDs, Downs: w.Downs, Pools: w.Pools,
			Ranges: w.Maps.Ranges, Remapped: w.Maps.Remapped, Flags: w.Maps.Flags, Release: w.Maps.Release,
			FullRatio: float64(cmp.Or(w.Maps.FullRatio, 0.95))}, true
	case line == "osd crush dump":
		return w.Crush(), true
	case line == "config-key dump "+keyLedger && w.Maps.Ledger == "", strings.HasPrefix(line, "osd getcrushmap "),
		strings.HasPrefix(line, "osd ok-to-stop ") && !w.Maps.Needed, strings.HasSuffix(line, " get_latest_osdmap"):
		return map[string]string{}, true
	case line == "config-key dump "+keyFullRatio && w.Maps.NormalRatio == "":
		return map[string]string{}, true
	case line == "config-key dump "+keyFullRatio:
		return map[string]string{keyFullRatio: w.Maps.NormalRatio}, true
	case line == "config-key dump "+keyLedger:
		return map[string]string{keyLedger: w.Maps.Ledger}, true
	case strings.HasPrefix(line, "tell osd."):
		return map[string]int{"newest_map": map[bool]int{false: len(w.Acts)}[w.Maps.Behind]}, true
	case strings.HasPrefix(line, "osd safe-to-destroy "):
		safe := []int{}
		for _, text := range fields[2:] {
			if id, _ := strconv.Atoi(text); w.Maps.Safe && w.WeightOf(id) == 0 {
				safe = append(safe, id)
			}
		}
		return map[string]any{"safe_to_destroy": safe}, true
	}
	return nil, false
}

// changeMaps returns the effect of a command, or nil if it is not one that changes the maps.
func (w *World) changeMaps(input []byte, fields []string) func() error {
	line := strings.Join(fields, " ")
	is := func(prefix string) bool { return strings.HasPrefix(line, prefix+" ") }
	each := func(names []string, change func(*client.OSD)) func() error {
		return func() error {
			for i, m := range w.OSDs {
				if slices.Contains(names, client.OSDName(m.ID)) || slices.Contains(names, strconv.Itoa(m.ID)) {
					change(&w.OSDs[i])
				}
			}
			return nil
		}
	}
	switch {
	case line == "osd set noout", line == "osd unset noout":
		return func() error { w.Maps.Flags = map[string]string{"set": "sortbitwise,noout"}[fields[1]]; return nil }
	case is("osd require-osd-release"):
		return func() error { w.Maps.Release = fields[2]; return nil }
	case is("osd out"):
		return each(fields[2:], func(m *client.OSD) { m.In = 0 })
	case is("osd down"):
		return each(fields[2:], func(m *client.OSD) { m.Up = 0 })
	case is("osd set-group"):
		return each(fields[3:], func(m *client.OSD) { m.State = []string{fields[2]} })
	case is("osd destroy"):
		return each(fields[2:3], func(m *client.OSD) { m.State = append(m.State, "destroyed") })
	case is("osd crush rm-device-class"):
		return each(fields[3:], func(m *client.OSD) { w.SetClass(m.ID, "") })
	case is("osd crush set-device-class"):
		return each(fields[4:], func(m *client.OSD) { w.SetClass(m.ID, fields[3]) })
	case is("config-key set " + keyNoout), line == "config-key rm "+keyNoout:
		return func() error { w.Maps.Held = strings.Join(fields[3:], ""); return nil }
	case is("config-key set " + keySurvivor), line == "config-key rm "+keySurvivor:
		return func() error { w.Maps.Survivor = strings.Join(fields[3:], ""); return nil }
	case is("osd unset-group"):
		return each(fields[3:], func(m *client.OSD) { m.State = nil })
	case is("osd crush reweight"):
		weight, _ := strconv.ParseFloat(fields[4], 64)
		return each(fields[3:4], func(m *client.OSD) { w.SetWeight(m.ID, int(weight*(1<<16))) })
	case is("osd purge"):
		return func() error { return w.purgeOSD(strings.TrimPrefix(fields[2], "osd."), len(fields) > 3) }
	case is("osd crush rm"):
		return func() error {
			w.Maps.Buckets = slices.DeleteFunc(w.Maps.Buckets, func(host string) bool { return host == fields[3] })
			return nil
		}
	case is("osd setcrushmap"):
		return func() error {
			text, err := os.ReadFile(fields[4])
			for _, found := range regexp.MustCompile(`rule (\S+) {\nid (\d+)`).FindAllStringSubmatch(string(text), -1) {
				id, _ := strconv.Atoi(found[2])
				w.Maps.Rules = append(w.Maps.Rules, client.Rule{ID: id, Name: found[1]})
			}
			return err
		}
	case is("osd pool set") && fields[4] == "crush_rule":
		return func() error {
			for _, r := range w.Crush().Rules {
				if r.Name == fields[5] {
					w.Pools[slices.IndexFunc(w.Pools,
						func(p client.Pool) bool { return p.Name == fields[3] })].Rule = r.ID
					return nil
				}
			}
			return errors.New("no such rule")
		}
	case is("config-key set " + keyLedger):
		return func() error { w.Maps.Ledger = string(input); return nil }
	case is("config-key set " + keyFullRatio), line == "config-key rm "+keyFullRatio:
		return func() error { w.Maps.NormalRatio = strings.Join(fields[3:], ""); return nil }
	case is("osd set-full-ratio"):
		return func() error { _, err := fmt.Sscan(fields[2], &w.Maps.FullRatio); return err }
	case is("osd blocklist add"):
		return func() error { return nil }
	case is("osd blocklist range"):
		return func() error { return w.ChangeRange(fields[3], fields[4]) }
	}
	return nil
}

func (w *World) purgeOSD(text string, force bool) error {
	id, err := strconv.Atoi(text)
	i := slices.IndexFunc(w.OSDs, func(m client.OSD) bool { return m.ID == id })
	switch {
	case err != nil || i < 0:
		return err
	case w.OSDs[i].Up == 1:
		return errors.New("the OSD is not down")
	case slices.Equal(w.OSDs[i].State, []string{"noup"}): // it still runs, and boots again
		w.OSDs[i].Up = 1
		w.OSDs[i].State = nil
		return nil
	case !force && (!w.Maps.Safe || w.WeightOf(id) > 0):
		return errors.New("the OSD is not safe to destroy")
	}
	w.OSDs = slices.Delete(w.OSDs, i, i+1)
	delete(w.Maps.hosts, id)
	delete(w.Maps.weights, id)
	return nil
}

// ChangeRange adds a range to the blocklist, or with the verb rm removes it.
func (w *World) ChangeRange(verb, cidr string) error {
	prefix, err := netip.ParsePrefix(cidr)
	entry := fmt.Sprintf("cidr:%s/%d", netip.AddrPortFrom(prefix.Addr(), 0), prefix.Bits())
	if w.Maps.Ranges == nil {
		w.Maps.Ranges = map[string]string{}
	}
	if verb == "rm" {
		delete(w.Maps.Ranges, entry)
	} else if w.Maps.Ranges[entry] == "" { // Ceph keeps the expiry of an existing range
		w.Maps.Ranges[entry] = time.Now().AddDate(10, 0, 0).Format(client.StampLayout)
	}
	return err
}

// SetClass sets the device class of an OSD.
func (w *World) SetClass(id int, class string) {
	if w.Maps.Classes == nil {
		w.Maps.Classes = map[int]string{}
	}
	w.Maps.Classes[id] = class
}

// TiB is a tebibyte in bytes.
const TiB = 1 << 40
