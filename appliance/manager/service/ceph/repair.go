package ceph

import (
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
)

// RefuseRepair returns why a host cannot run a repair now, and what helps.
func RefuseRepair(p *api.Placement, f *site.Facts, h *api.Host) (reason, hint string) {
	switch {
	case p.Revision == 0 || !f.RunsCeph(p):
		return "the site has no Ceph cluster", "see roost site status"
	case p.Rebuild != nil:
		return "the monitors are being rebuilt", "see roost site status"
	case p.Repair != nil:
		return DescribeRepair(p.Repair, f) + " is in progress",
			"try again when it has ended, at the latest at " + p.Repair.Until.Format(time.RFC3339)
	case !site.Online(h) || h.Component("ceph") == nil:
		return "host " + h.Name + " is offline, or does not run Ceph", "see roost host show " + h.Name
	}
	return "", ""
}

// DescribeRepair returns the action and the subject of a repair.
func DescribeRepair(r *api.CephRepair, f *site.Facts) string {
	host := r.Host
	if h := f.Host(host); h != nil {
		host = h.Name
	}
	return strings.TrimSpace(r.Action+" "+r.OSD) + " on host " + host
}

// StepRepair removes a repair that has ended.
func StepRepair(p *api.Placement, f *site.Facts) string {
	r := p.Repair
	if r == nil {
		return ""
	}
	outcome := "has expired"
	switch h := f.Host(r.Host); {
	case h == nil:
	case h.CephRepair.Ends(r) && h.CephRepair.Error != "":
		outcome = "has failed: " + h.CephRepair.Error
	case h.CephRepair.Ends(r):
		outcome = "is complete"
	case r.InForce(f.Now):
		return ""
	}
	p.Repair = nil
	return DescribeRepair(r, f) + " " + outcome
}
