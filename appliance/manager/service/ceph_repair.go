package service

import (
	"context"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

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
		p, f := store.Placement(tx).Clone(), m.facts(tx)
		if ended := stepCephRepair(p, f); ended != "" {
			tx.Audit(actor(), "change placement", "placement/site", ended)
		}
		if out = p.Repair; out != nil && out.Host == h.ID && out.Action == request.Action && out.OSD == request.OSD {
			return nil
		}
		if reason, hint := refuseRepair(p, f, h); reason != "" {
			return &api.Problem{Kind: api.Conflict, Detail: "cannot repair Ceph: " + reason, Hint: hint}
		}
		out = &api.CephRepair{ID: f.now.UnixMicro(), Action: request.Action, Host: h.ID, OSD: request.OSD,
			Until: f.now.Add(api.CephRepairPeriod).UTC().Truncate(time.Second)}
		p.Repair = out
		store.Placements().Put(tx, p)
		tx.Audit(by, "repair Ceph", "component/ceph", f.describeRepair(out))
		return nil
	})
	return out, err
}

// refuseRepair returns why a host cannot run a repair now, and what helps.
func refuseRepair(p *api.Placement, f *facts, h *api.Host) (reason, hint string) {
	switch {
	case p.Revision == 0 || !f.runsCeph(p):
		return "the site has no Ceph cluster", "see roost site status"
	case p.Rebuild != nil:
		return "the monitors are being rebuilt", "see roost site status"
	case p.Repair != nil:
		return f.describeRepair(p.Repair) + " is in progress",
			"try again when it has ended, at the latest at " + p.Repair.Until.Format(time.RFC3339)
	case !online(h) || h.Component("ceph") == nil:
		return "host " + h.Name + " is offline, or does not run Ceph", "see roost host show " + h.Name
	}
	return "", ""
}

func (f *facts) describeRepair(r *api.CephRepair) string {
	host := r.Host
	if h := f.host(host); h != nil {
		host = h.Name
	}
	return strings.TrimSpace(r.Action+" "+r.OSD) + " on host " + host
}

// stepCephRepair removes a repair that has ended.
func stepCephRepair(p *api.Placement, f *facts) string {
	r := p.Repair
	if r == nil {
		return ""
	}
	outcome := "has expired"
	switch h := f.host(r.Host); {
	case h == nil:
	case h.CephRepair.Ends(r) && h.CephRepair.Error != "":
		outcome = "has failed: " + h.CephRepair.Error
	case h.CephRepair.Ends(r):
		outcome = "is complete"
	case r.InForce(f.now):
		return ""
	}
	p.Repair = nil
	return f.describeRepair(r) + " " + outcome
}
