package enroll

import (
	"context"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// ReinstallBlockers returns the reasons not to erase the system disk of a host and install it again.
func (m *Manager) ReinstallBlockers(tx *store.Tx, h *api.Host) []api.Blocker {
	inventory := store.Inventories().Get(tx, h.ID)
	config := store.Configs().Get(tx, h.ID)
	const byHand = "; forget it with --keep-disks, boot it from the network and approve it"
	wipes := func(d spec.CephDisk) bool { return d.Wipe }
	var reason string
	switch kernelName := strings.HasPrefix(h.Disk, "/dev/") && !strings.HasPrefix(h.Disk, "/dev/disk/"); {
	case h.Phase != api.InService || inventory == nil || config == nil:
		reason = "it is not in service"
	case h.Lock != nil && h.Lock.Forget:
		reason = "it is leaving the site"
	case api.UniqueUUID(h.UUID) == "" && !h.Personality.RunsControlPlane():
		reason = "it has no UUID by which the site could recognize it" + byHand
	case h.Disk == "" || kernelName && len(inventory.Disks) > 1:
		reason = "its system disk has no stable name" + byHand
	case config.Ceph != nil && slices.ContainsFunc(config.Ceph.On(h.Name), wipes):
		reason = "ceph.disks lists a disk of it with wipe; remove that with roost site config --edit"
	default:
		return m.Blockers(tx, h, &api.ForgetRequest{KeepDisks: true})
	}
	return []api.Blocker{{Reason: reason, Final: true}}
}

// CheckReinstall returns an error if the depot does not have the host's release, or the quorum needs its vote.
func (m *Manager) CheckReinstall(ctx context.Context, h *api.Host) error {
	_, _, err := m.chooseRelease(ctx, h.ID, reinstallApproval(h))
	if err == nil && m.config.Removable != nil {
		err = m.config.Removable(ctx, h.ID)
	}
	return err
}

// MarkOff records that a host is powered off, so that its machine need not wait a minute to replace it.
func (m *Manager) MarkOff(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastSeen[id] = m.config.Now().Add(-m.config.Limits.OfflineAfter)
}

func reinstallApproval(former *api.Host) *api.Approval {
	a := &api.Approval{Personality: former.Personality, Name: former.Name, Disk: former.Disk, Wipe: true}
	if former.Software.Running != nil {
		a.Release = former.Software.Running.Digest
	}
	return a
}

// reinstalled returns the host that the machine of a claim may replace without an operator, or nil. That is never a
// controller, whose approval needs the site's root key.
func reinstalled(c claim, hosts []*api.Host, now time.Time) (former *api.Host) {
	for _, h := range hosts {
		if h.Phase == api.Discovered || !sameHardware(c, h) {
			continue
		}
		if former != nil || !h.Reinstalling(now) || c.uuid == "" || api.UniqueUUID(h.UUID) == "" ||
			h.Personality.RunsControlPlane() {
			return nil
		}
		former = h
	}
	return former
}

// automaticApproval returns the approval of a seed's selector or of a reinstallation, or nil.
func (m *Manager) automaticApproval(ctx context.Context, h *api.Host, i *api.Inventory) (a *api.Approval, err error) {
	if m.config.Auto != nil {
		return m.config.Auto(h, i), nil
	}
	if len(h.Conflicts) == 0 || i == nil {
		return nil, nil
	}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		if former := reinstalled(claimOf(h.Fingerprint, i), store.Hosts().Scan(tx), tx.Now()); former != nil {
			a = reinstallApproval(former)
			a.Fingerprint = h.Fingerprint
		}
		return nil
	})
	return a, err
}

// inherit takes over the configuration of the host that is reinstalled. It removes that host at once, because its
// addresses would otherwise count as taken.
func (c *candidate) inherit(tx *store.Tx, by store.Actor, a *api.Approval) {
	c.replaced = slices.DeleteFunc(c.replaced, func(former *api.Host) bool {
		if !former.Reinstalling(tx.Now()) || former.Name != a.Name || former.Personality != a.Personality {
			return false
		}
		c.config = store.Configs().Get(tx, former.ID)
		if c.config != nil {
			c.config.Revision = 0
			c.overrides = store.Differences().Get(tx, former.ID)
		}
		c.replace(tx, by, former)
		return true
	})
}
