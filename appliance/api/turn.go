package api

import (
	"cmp"
	"slices"

	"roost/images"
)

// StoresData reports whether the host runs daemons of Ceph. Right after a boot, only its failing health gate shows
// that.
func (h *Host) StoresData() bool {
	gate := func(f Finding) bool { return f.Kind == GateFinding && f.Name == images.Ceph }
	return h.Phase == InService && (h.Component(images.Ceph) != nil || slices.ContainsFunc(h.Findings, gate))
}

// TakesTurns reports whether the host restarts only while no other such host does.
func (h *Host) TakesTurns() bool { return h.StoresData() || h.Component("openstack-compute") != nil }

// TurnBlocker returns why it is not this host's turn to restart, or "" if it is. Hosts that store data or run VMs
// restart one at a time. The site decides that, because two hosts that query Ceph at once both get permission, and
// two hypervisors count on each other's memory.
//
// A host has the turn from the transaction that stores its update, rollback, restart or shutdown until its daemons
// are running again. The turn is derived from those records, so it survives a failover and needs no release.
func (h *Host) TurnBlocker(hosts []*Host) string {
	if !h.TakesTurns() {
		return ""
	}
	blocker := ""
	for _, other := range hosts {
		if other.ID == h.ID || !other.TakesTurns() {
			continue
		}
		why := other.interruption()
		if why == "" && other.startsCeph() && !h.startsCeph() {
			why = "is starting Ceph"
		}
		if text := other.Name + " " + why; why != "" && (blocker == "" || text < blocker) {
			blocker = text
		}
	}
	if blocker == "" {
		return ""
	}
	return h.Peers() + " restart one at a time, and " + blocker
}

// Peers names the hosts with which this one takes turns.
func (h *Host) Peers() string {
	if h.StoresData() {
		return "hosts with Ceph"
	}
	return "hypervisors and hosts with Ceph"
}

// interruption describes the planned restart or shutdown that the host has not completed, or returns "".
func (h *Host) interruption() string {
	switch {
	case h.Restart != nil && h.Restart.Off && h.Availability == Offline:
		return "" // it may stay off for days, so Ceph decides whether the others can restart
	case h.Restart != nil && h.Restart.Off:
		return "is shutting down"
	case h.Restart != nil:
		return "is restarting"
	case h.Software.Rollback != "" || h.Software.Phase.RollingBack():
		return "is rolling back"
	case h.Software.Wanted != nil || h.Software.Updating():
		return "is being updated"
	}
	return ""
}

func (h *Host) startsCeph() bool {
	c := h.Component(images.Ceph)
	return h.StoresData() && h.Availability != Offline && (c == nil || c.State == Starting && !c.Serving)
}

// DataRisk returns why a request to restart this host is refused, or "". It is either not the host's turn, or Ceph
// needs it in place of a host that has failed. A host that only has to wait for a recovery accepts the request.
func (h *Host) DataRisk(hosts []*Host) string {
	risk := ""
	for _, other := range hosts {
		c := other.Component(images.Ceph)
		down := other.ID != h.ID && c != nil && (other.Availability == Offline || c.State == Failed)
		if down && h.Stop != nil && len(h.Stop.Blockers) > 0 {
			risk = cmp.Or(risk, h.Stop.Blockers[0]+", and Ceph has failed or is offline on "+other.Name)
		}
	}
	return cmp.Or(h.TurnBlocker(hosts), risk)
}

// CheckTurn refuses a request that interrupts this host while there is a [Host.DataRisk].
func (h *Host) CheckTurn(verb string, hosts []*Host) error {
	risk := h.DataRisk(hosts)
	if risk == "" {
		return nil
	}
	return &Problem{
		Kind: Conflict, Detail: "cannot " + verb + " host " + h.Name + ": " + risk,
		Hint: "wait until roost host list shows that host as available; --force overrides this",
	}
}
