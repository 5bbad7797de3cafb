package ceph

import (
	"cmp"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
)

// stepStopping names the server that Ceph should do without, because it stops by plan.
func stepStopping(p *api.Placement, f *site.Facts) string {
	name := ""
	if h := stoppingServer(p, f); h != nil {
		name = h.Name
	}
	if name == p.CephStopping {
		return ""
	}
	p.CephStopping = name
	if name == "" {
		return "no server of Ceph stops by plan"
	}
	return "Ceph may continue without " + name + ", which stops by plan"
}

// stoppingServer returns the server whose restart came first, or else the one that was locked last, or nil.
func stoppingServer(p *api.Placement, f *site.Facts) *api.Host {
	var restarting, locked *api.Host
	for _, h := range f.Hosts {
		switch {
		case !f.Config.Ceph.AllowsSingleCopy() || site.OSDsOf(h) == 0 || h.Restart != nil && h.Restart.Site:
		case h.Restart != nil || h.Software.Switching():
			if restarting == nil || h.Name == p.CephStopping {
				restarting = h
			}
		case h.Lock != nil && (locked == nil || h.Lock.Time.After(locked.Lock.Time)):
			locked = h
		}
	}
	return cmp.Or(restarting, locked)
}
