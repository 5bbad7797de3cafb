package host

import (
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/hold"
	"roost/appliance/store"
)

// PowerBlockers returns the reasons not to cut the power of a host: those of a shutdown, if it is running. off reports
// the hosts that were powered off, which may not be marked as offline yet.
func PowerBlockers(tx *store.Tx, h *api.Host, off func(*api.Host) bool) []api.Blocker {
	switch {
	case h.Availability == api.Offline || h.Phase == api.Discovered || h.InstallationFailed() || off(h):
		return nil
	case h.Phase != api.InService:
		return []api.Blocker{{Reason: "its installation is in progress"}}
	}
	all := slices.Clone(store.Hosts().Scan(tx))
	for i, other := range all {
		if off(other) {
			all[i] = new(*other)
			all[i].Operational = api.Disabled
			all[i].Availability = api.Offline
		}
	}
	return checkOutage(h, siteState{all, store.Votes().Scan(tx), hold.Of(store.Alarms().Scan(tx), all, nil)})
}

const reinstallWindow = 30 * time.Minute

// AllowReinstall lets the machine of a locked host boot from the network and replace it. An unlock revokes that.
func AllowReinstall(tx *store.Tx, by store.Actor, id string) error {
	h := store.Hosts().Get(tx, id)
	if h == nil || h.Lock == nil {
		return api.Conflict.Errorf("cannot reinstall the host: it was unlocked or forgotten meanwhile")
	}
	h.Lock.Reinstall = tx.Now().Add(reinstallWindow)
	store.Observe(tx, h, nil)
	tx.Audit(by, "reinstall host", "host/"+h.ID, "name "+h.Name+", disk "+h.Disk)
	return nil
}
