package enrol

import (
	"cmp"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/trust"
)

// admission is what to do with a claim.
type admission struct {
	host   string   // id of the record to go on with; empty: make one
	reset  bool     // the record gets a new key and is discovered anew
	rivals []string // ids of other records that claim the same hardware
	evicts string   // id of a waiting machine that gives its place to this one
}

// mostRivals is how many other claims to its hardware a record names. One is enough to make a person compare
// fingerprints, and anybody can make more.
const mostRivals = 8

// admit decides how a claim fits what is known. live tells whether a host is heard of right now: a machine that was
// power-cycled comes back with a new key while its old self is silent, two machines that claim one identity are both
// heard.
//
// Only the record of a machine that waits goes over to the new key. A record that an operator approved does not, nor
// does that of a former host, whoever asks: that it is silent may mean that it restarts from its new disk. The operator
// approves the new record, after comparing.
func admit(c claim, source string, hosts []*api.Host, live func(id string) bool, limits Limits) (admission, error) {
	var out admission
	var rivals []*api.Host
	for _, h := range hosts {
		switch {
		case h.Fingerprint == c.key && h.Phase == api.InService:
			return out, api.Conflict.Errorf("cannot enrol: the key belongs to host %s, which is in service", h.Name)
		case h.Fingerprint == c.key:
			return admission{host: h.ID, rivals: h.Rivals}, nil
		case same(c, h) && h.Phase == api.Discovered && !h.IsFormer() && !live(h.ID) && out.host == "":
			out.host, out.reset = h.ID, true
		case same(c, h) || shares(c, h) && (h.Phase == api.InService || live(h.ID)):
			rivals = append(rivals, h)
		}
	}
	slices.SortStableFunc(rivals, func(a, b *api.Host) int { return waits(a) - waits(b) })
	for _, rival := range rivals[:min(len(rivals), mostRivals)] {
		out.rivals = append(out.rivals, rival.ID)
	}
	slices.Sort(out.rivals)
	if out.host != "" {
		return out, nil
	}
	var err error
	out.evicts, err = makeRoom(source, hosts, live, limits)
	return out, err
}

// waits sorts the hosts that operators approved before those that only wait.
func waits(h *api.Host) int {
	if h.Phase == api.Discovered {
		return 1
	}
	return 0
}

// makeRoom finds a place for one more machine that waits for approval, and names the machine that is evicted for it,
// if any. Places are limited, because each takes space in the store and strangers can ask for any number. So each
// source address has a share; machines that have left are evicted first, then the newest one of the source with the
// most.
func makeRoom(source string, hosts []*api.Host, live func(id string) bool, limits Limits) (evicts string, err error) {
	waiting, total := map[string][]*api.Host{}, 0
	for _, h := range hosts {
		if h.Phase == api.Discovered {
			waiting[sourceOf(h)] = append(waiting[sourceOf(h)], h)
			total++
		}
	}
	if mine := waiting[source]; len(mine) >= limits.Share {
		if h := longestGone(mine, live); h != nil {
			return h.ID, nil
		}
		return "", api.Busy.Errorf(
			"cannot enrol: %d machines from %s wait for approval already; approve or forget some",
			len(mine),
			source,
		)
	}
	if total < limits.Waiting {
		return "", nil
	}
	var all, most []*api.Host
	for _, theirs := range waiting {
		all = append(all, theirs...)
		if len(theirs) > len(most) {
			most = theirs
		}
	}
	if h := longestGone(all, live); h != nil {
		return h.ID, nil
	}
	if len(most) > len(waiting[source])+1 {
		return slices.MaxFunc(most, func(a, b *api.Host) int { return a.FirstSeen.Compare(b.FirstSeen) }).ID, nil
	}
	return "", api.Busy.Errorf("cannot enrol: %d machines wait for approval already; approve or forget some", total)
}

// sourceOf is the address that a waiting machine reported itself from.
func sourceOf(h *api.Host) string { return append(h.Addresses, "")[0] }

// longestGone returns the machine that has been away for longest, or nil when all are there.
func longestGone(hosts []*api.Host, live func(id string) bool) (gone *api.Host) {
	for _, h := range hosts {
		if !live(h.ID) && (gone == nil || h.LastSeen.Before(gone.LastSeen)) {
			gone = h
		}
	}
	return gone
}

// approvable decides whether h, with the hardware of claim c, may be admitted now. rivals are the hosts that claim the
// same. A person who compared the fingerprint knows which machine they admit, whatever others claim; a rule does not,
// and waits until those are silent.
func approvable(
	h *api.Host, c claim, a *api.Approval, rivals []*api.Host, live func(id string) bool, person bool,
) error {
	switch {
	case h.Phase == api.InService:
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot approve host " + h.Name + ": it is in service",
			Hint:   "to install it anew, forget it and boot it from the network",
		}
	case h.Phase != api.Discovered:
		return api.Conflict.Errorf("cannot approve host %s: it is %s already", h.Name, h.Phase)
	case a.Fingerprint != "" && a.Fingerprint != h.Fingerprint:
		return api.Conflict.Errorf(
			"cannot approve host %s: its key is %s, not %s", h.Name, trust.Show(h.Fingerprint),
			trust.Show(a.Fingerprint),
		)
	case !live(h.ID):
		return &api.Problem{
			Kind: api.Gone,
			Detail: "cannot approve host " + h.Name + ": the machine has left; it was last heard of at " +
				h.LastSeen.Format("2006-01-02 15:04:05 MST"),
			Hint: "boot it from the network again; it will report itself within a minute or two",
		}
	case len(rivals) > 0 && a.Fingerprint == "":
		return &api.Problem{
			Kind: api.Conflict,
			Detail: "cannot approve host " + h.Name + ": host " + rivals[0].Name +
				" claims the same hardware with another key",
			Hint: "compare the fingerprint on the machine's console and give it with --fingerprint",
		}
	}
	for _, rival := range rivals {
		twin := slices.ContainsFunc(c.macs, func(mac string) bool { return slices.Contains(rival.MACs, mac) })
		if !person && twin && live(rival.ID) {
			return &api.Problem{
				Kind: api.Conflict,
				Detail: "cannot approve host " + h.Name + ": host " + rival.Name +
					" has the same MAC address and is alive",
				Hint: "compare the fingerprint on the machine's console and approve it with --fingerprint",
			}
		}
	}
	return nil
}

// chooseDisk picks where to install: the wanted disk, by any of its names, or the smallest that is large enough.
// Passed over are sticks, disks in a storage network and memory that keeps its contents, which no firmware starts from;
// the bus tells these. That the kernel calls a disk removable does not: drivers of RAID controllers say it of every
// disk, and so do SATA ports that are made for changing disks. Such a disk is taken where there is no other.
func chooseDisk(inventory *api.Inventory, wanted string, need int64) (string, error) {
	var best *api.Disk
	for i := range inventory.Disks {
		disk := &inventory.Disks[i]
		if wanted != "" {
			if !disk.Called(wanted) {
				continue
			}
			if disk.Size < need {
				return "", api.Invalid.Errorf("cannot install to %s: it has %d bytes, the release needs %d",
					wanted, disk.Size, need)
			}
			return stable(disk), nil
		}
		if disk.ReadOnly || disk.Remote() || disk.Bus == "usb" || disk.Bus == "pmem" || disk.Size < need {
			continue
		}
		if best == nil || preferred(disk, best) < 0 {
			best = disk
		}
	}
	switch {
	case best != nil:
		return stable(best), nil
	case wanted != "":
		return "", api.Invalid.Errorf("cannot install to %s: the machine has no such disk", wanted)
	}
	return "", api.Invalid.Errorf("cannot install: the machine has no fixed disk of %d bytes or more", need)
}

// preferred orders disks to install to, the best first.
func preferred(a, b *api.Disk) int {
	if a.Removable != b.Removable {
		return map[bool]int{false: -1, true: 1}[a.Removable]
	}
	return cmp.Or(cmp.Compare(a.Size, b.Size), strings.Compare(a.Path, b.Path))
}

// stable prefers a disk's own name, which does not depend on the order in which drivers found the disks.
func stable(disk *api.Disk) string {
	if disk.ID != "" {
		return disk.ID
	}
	return disk.Path
}
