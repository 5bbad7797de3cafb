package software

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// Rollback asks a host to roll back to the release in its other slot. Unless forced, it refuses to break the quorum
// or to make data or services unavailable. No flag overrides a release that cannot read the stored data.
func (m *Manager) Rollback(ctx context.Context, by store.Actor, ref string, force bool) (*api.Host, error) {
	return m.retarget(ctx, by, ref, "roll back host", func(tx *store.Tx, h *api.Host) (t api.Target, err error) {
		switch u := store.Updates().Last(tx); {
		case h.Phase != api.InService:
			return t, api.Conflict.Errorf("cannot roll back host %s: it is %s", h.Name, h.Phase)
		case h.Software.Fallback == nil && h.Software.Retired != "":
			return t, &api.Problem{
				Kind: api.Conflict, Detail: "cannot roll back host " + h.Name + ": " + h.Software.Retired,
				Hint: "install a later release on it with roost update start --only " + h.Name,
			}
		case h.Software.Fallback == nil:
			return t, api.Conflict.Errorf("cannot roll back host %s: its other slot has no bootable release", h.Name)
		case h.Software.Rollback != "":
			return t, api.Conflict.Errorf("cannot roll back host %s: a rollback is already requested", h.Name)
		case u != nil && u.State == api.Running:
			return t, api.Conflict.Errorf("cannot roll back host %s: update %s is running; abort it first",
				h.Name, u.ID)
		}
		to := h.Software.Fallback
		all := store.Hosts().Scan(tx)
		if why := cmp.Or(checkDatabases(tx, h, to), checkRollback(tx, h, all)); why != nil {
			why.Detail = fmt.Sprintf("cannot roll back host %s: %s", h.Name, why.Detail)
			return t, why
		}
		err = cmp.Or(h.CheckQuorum("roll back", all, store.Votes().Scan(tx)), h.CheckTurn("roll back", all))
		if err != nil && !force {
			return t, err
		}
		t = withdrawn(h)
		t.Rollback = tx.NextID()
		t.Disrupt = force
		return t, nil
	})
}

// Clear allows a host to retry a failed release, or all of them and a failed boot loader if release is empty.
func (m *Manager) Clear(ctx context.Context, by store.Actor, ref string, release images.Digest) (*api.Host, error) {
	return m.retarget(ctx, by, ref, "clear failures of host", func(_ *store.Tx, h *api.Host) (api.Target, error) {
		t := h.Software.Target
		found := false
		for _, failure := range h.Software.Failures {
			if release == "" || failure.Release == release {
				t.Cleared = append(slices.Clip(t.Cleared), failure.Release)
				found = true
			}
		}
		if loader := h.Software.RefusedLoader(); loader != "" && release == "" {
			t.Cleared = append(slices.Clip(t.Cleared), loader)
			found = true
		}
		if !found {
			return t, api.Conflict.Errorf("cannot clear failures of host %s: no such release failed on it", h.Name)
		}
		return t, nil
	})
}

func (m *Manager) retarget(
	ctx context.Context, by store.Actor, ref, action string, target func(*store.Tx, *api.Host) (api.Target, error),
) (h *api.Host, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		h, err = store.FindHost(tx, ref)
		if err != nil {
			return err
		}
		t, err := target(tx, h)
		if err != nil {
			return err
		}
		h = store.SetTarget(tx, h.ID, t)
		tx.Audit(by, action, "host/"+h.ID, "name "+h.Name)
		return nil
	})
	return h, err
}
