package ceph

import (
	"roost/appliance/api"
	"roost/appliance/manager/service/site"
)

// stepFullRatio removes an expired request. The coordinator does not wait for that, because the site may be down.
func stepFullRatio(p *api.Placement, f *site.Facts) string {
	if p.FullRatio == nil || p.FullRatio.InForce(f.Now) {
		return ""
	}
	p.FullRatio = nil
	return "Ceph's full ratio returns to its previous value"
}
