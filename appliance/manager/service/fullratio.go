package service

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// RaiseFullRatio has Ceph's coordinator raise the full ratio for a period. A repeated request restarts the period.
func (m *Manager) RaiseFullRatio(ctx context.Context, by store.Actor) (out *api.RaisedFullRatio, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		p := store.Placement(tx).Clone()
		if p.Revision == 0 || !m.facts(tx).runsCeph(p) {
			return api.Conflict.Errorf("cannot raise Ceph's full ratio: the site has no Ceph cluster")
		}
		out = &api.RaisedFullRatio{Until: tx.Now().Add(api.FullRatioPeriod).UTC().Truncate(time.Second)}
		p.FullRatio = out
		store.Placements().Put(tx, p)
		tx.Audit(by, "raise full ratio", "component/ceph", "until "+out.Until.Format(time.RFC3339))
		return nil
	})
	return out, err
}

// stepFullRatio removes an expired request. The coordinator does not wait for that, because the site may be down.
func stepFullRatio(p *api.Placement, f *facts) string {
	if p.FullRatio == nil || p.FullRatio.InForce(f.now) {
		return ""
	}
	p.FullRatio = nil
	return "Ceph's full ratio returns to its previous value"
}
