package enroll

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/trust"
)

// admission is the decision on a claim.
type admission struct {
	host      string   // ID of the record to reuse; empty: create one
	reset     bool     // the record gets a new key and is rediscovered
	conflicts []string // IDs of other records that claim the same hardware
	evicts    string   // ID of a waiting machine to evict for this one
}

// maxConflicts is the number of conflicting claims that a record lists. One is enough to require a fingerprint
// comparison, and any client can create more.
const maxConflicts = 8

// admit matches a claim against the existing records. live reports whether a host is currently responding: a
// power-cycled machine returns with a new key while its old record is dead, whereas two machines with one identity are
// both live.
//
// Only the record of a waiting machine is transferred to the new key. That of an approved or former host never is,
// because it may just be rebooting from its new disk. The operator compares fingerprints and approves the new record.
func admit(c claim, source string, hosts []*api.Host, live func(id string) bool, limits Limits) (admission, error) {
	var out admission
	var conflicts []*api.Host
	for _, h := range hosts {
		switch {
		case h.Fingerprint == c.key && h.Phase == api.InService:
			return out, api.Conflict.Errorf("cannot enroll: the key belongs to host %s, which is in service", h.Name)
		case h.Fingerprint == c.key:
			return admission{host: h.ID, conflicts: h.Conflicts}, nil
		case sameHardware(c, h) && h.Phase == api.Discovered && !h.IsFormer() && !live(h.ID) && out.host == "":
			out.host = h.ID
			out.reset = true
		case sameHardware(c, h) || sharesIdentifier(c, h) && (h.Phase == api.InService || live(h.ID)):
			conflicts = append(conflicts, h)
		}
	}
	slices.SortStableFunc(conflicts, func(a, b *api.Host) int { return waitingRank(a) - waitingRank(b) })
	for _, other := range conflicts[:min(len(conflicts), maxConflicts)] {
		out.conflicts = append(out.conflicts, other.ID)
	}
	slices.Sort(out.conflicts)
	if out.host != "" {
		return out, nil
	}
	var err error
	out.evicts, err = chooseEviction(source, hosts, live, limits)
	return out, err
}

// waitingRank sorts approved hosts before waiting machines.
func waitingRank(h *api.Host) int {
	if h.Phase == api.Discovered {
		return 1
	}
	return 0
}

// chooseEviction checks the capacity for one more waiting machine, and returns the machine to evict for it, if any.
// Capacity is limited because each record takes space in the store and unauthenticated clients can create any number.
// Each source address has a quota. Unresponsive machines are evicted first, then the newest one of the source with the
// most.
func chooseEviction(
	source string, hosts []*api.Host, live func(id string) bool, limits Limits,
) (evicts string, err error) {
	waiting := map[string][]*api.Host{}
	total := 0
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
			"cannot enroll: %d machines from %s are already waiting for approval; approve or forget some",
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
	return "", api.Busy.Errorf("cannot enroll: %d machines are already waiting for approval; approve or forget some", total)
}

// sourceOf returns the address from which a waiting machine enrolled.
func sourceOf(h *api.Host) string { return append(h.Addresses, "")[0] }

// longestGone returns the machine that has been unresponsive longest, or nil if all are live.
func longestGone(hosts []*api.Host, live func(id string) bool) (gone *api.Host) {
	for _, h := range hosts {
		if !live(h.ID) && (gone == nil || h.LastSeen.Before(gone.LastSeen)) {
			gone = h
		}
	}
	return gone
}

// checkApprovable returns an error if h, with the hardware of claim c, cannot be approved now. conflicts are the hosts
// that claim the same hardware. An operator who compared the fingerprint may approve it regardless; an automatic
// approval waits until those hosts stop responding.
func checkApprovable(
	h *api.Host, c claim, a *api.Approval, conflicts []*api.Host, live func(id string) bool, byOperator bool,
) error {
	switch {
	case h.Phase == api.InService:
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot approve host " + h.Name + ": it is in service",
			Hint:   "to reinstall it, forget it with --keep-disks and boot it from the network",
		}
	case h.Phase != api.Discovered && !h.InstallationFailed():
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot approve host " + h.Name + ": it is " + string(h.Phase) + " already",
			Hint:   "to start over, run roost host forget " + h.Name + " --keep-disks",
		}
	case a.Fingerprint != "" && a.Fingerprint != h.Fingerprint:
		return api.Conflict.Errorf(
			"cannot approve host %s: its key is %s, not %s", h.Name, trust.Show(h.Fingerprint),
			trust.Show(a.Fingerprint),
		)
	case !live(h.ID):
		return &api.Problem{
			Kind: api.Gone,
			Detail: "cannot approve host " + h.Name + ": the machine stopped responding; last seen at " +
				h.LastSeen.Format("2006-01-02 15:04:05 MST"),
			Hint: "boot it from the network again; it will report itself within a minute or two",
		}
	case len(conflicts) > 0 && a.Fingerprint == "":
		return &api.Problem{
			Kind: api.Conflict,
			Detail: "cannot approve host " + h.Name + ": host " + conflicts[0].Name +
				" claims the same hardware with another key",
			Hint: "compare the fingerprint on the machine's console and give it with --fingerprint",
		}
	}
	for _, other := range conflicts {
		sameMAC := slices.ContainsFunc(c.macs, func(mac string) bool { return slices.Contains(other.MACs, mac) })
		if !byOperator && sameMAC && live(other.ID) {
			return &api.Problem{
				Kind: api.Conflict,
				Detail: "cannot approve host " + h.Name + ": host " + other.Name +
					" has the same MAC address and is alive",
				Hint: "compare the fingerprint on the machine's console and approve it with --fingerprint",
			}
		}
	}
	return nil
}
