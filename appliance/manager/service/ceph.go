package service

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/store"
)

// RebuildCeph starts the restoration of Ceph's monitors, or returns the one that is in progress.
func (m *Manager) RebuildCeph(ctx context.Context, by store.Actor, request api.RebuildRequest) (*api.Rebuild, error) {
	if request.Schema != 1 {
		return nil, api.Invalid.Errorf("cannot rebuild Ceph's monitors: the request must have schema 1")
	}
	var out *api.Rebuild
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		p := store.Placement(tx).Clone()
		out = p.Rebuild
		if out != nil && (out.Force || !request.Force || out.State != api.Collecting) {
			return nil
		}
		if err := ceph.BeginRebuild(p, m.facts(tx).Facts, request.Force); err != nil {
			return err
		}
		out = p.Rebuild
		store.Placements().Put(tx, p)
		detail := ""
		if request.Force {
			detail = "forced"
		}
		tx.Audit(by, "rebuild monitors", "component/ceph", detail)
		return nil
	})
	return out, err
}

// RepairCeph orders a repair, or returns the same one if it is in progress. The host verifies that it is safe.
func (m *Manager) RepairCeph(
	ctx context.Context, by store.Actor, request api.CephRepairRequest,
) (out *api.CephRepair, err error) {
	if err := request.Validate(); err != nil {
		return nil, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		h, err := store.FindHost(tx, request.Host)
		if err != nil {
			return err
		}
		p := store.Placement(tx).Clone()
		f := m.facts(tx).Facts
		if ended := ceph.StepRepair(p, f); ended != "" {
			tx.Audit(actor(), "change placement", "placement/site", ended)
		}
		out = p.Repair
		if out != nil && out.Host == h.ID && out.Action == request.Action && out.OSD == request.OSD {
			return nil
		}
		if reason, hint := ceph.RefuseRepair(p, f, h); reason != "" {
			return &api.Problem{Kind: api.Conflict, Detail: "cannot repair Ceph: " + reason, Hint: hint}
		}
		out = &api.CephRepair{ID: f.Now.UnixMicro(), Action: request.Action, Host: h.ID, OSD: request.OSD,
			Until: f.Now.Add(api.CephRepairPeriod).UTC().Truncate(time.Second)}
		p.Repair = out
		store.Placements().Put(tx, p)
		tx.Audit(by, "repair Ceph", "component/ceph", ceph.DescribeRepair(out, f))
		return nil
	})
	return out, err
}

// UpgradeCeph lets the series of Ceph that the monitors' and managers' hosts have committed open the data. A repeated
// request returns the upgrade in progress.
func (m *Manager) UpgradeCeph(
	ctx context.Context, by store.Actor, request api.CephUpgradeRequest,
) (*api.CephVersion, error) {
	if request.Schema != 1 {
		return nil, api.Invalid.Errorf("cannot upgrade Ceph: the request must have schema 1")
	}
	var out api.CephVersion
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		p := store.Placement(tx).Clone()
		f := m.facts(tx).Facts
		out = p.Ceph
		if out.Stage != "" {
			return nil
		}
		series, why := ceph.NextSeries(p, f)
		if why != nil {
			why.Kind = api.Conflict
			why.Detail = "cannot upgrade Ceph: " + why.Detail
			return why
		}
		out = (api.CephVersion{Series: series})
		if request.DryRun {
			return nil
		}
		tx.Audit(by, "upgrade Ceph", "component/ceph",
			fmt.Sprintf("from %s to %s, no way back", p.CephSeries(), series))
		out.Stage = api.CephMonitors
		out.Since = f.Now
		p.Ceph = out
		store.Placements().Put(tx, p)
		return nil
	})
	return &out, err
}

// RaiseFullRatio has Ceph's coordinator raise the full ratio for a period. A repeated request restarts the period.
func (m *Manager) RaiseFullRatio(ctx context.Context, by store.Actor) (out *api.RaisedFullRatio, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		p := store.Placement(tx).Clone()
		if p.Revision == 0 || !m.facts(tx).RunsCeph(p) {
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
