package service

import "roost/appliance/api"

// stepCephStopping names the server that Ceph should do without, because it stops by plan. A restart precedes a lock,
// which can last for days. Of two equal ones, the earlier is kept.
func stepCephStopping(p *api.Placement, f *facts) string {
	name, most := "", 0
	for _, h := range f.hosts {
		urgency := 0
		switch {
		case !f.config.Ceph.MayContinueWithout(h.Name) || h.Restart != nil && h.Restart.Site:
		case h.Restart != nil || h.Software.Switching():
			urgency = 2
		case h.Lock != nil:
			urgency = 1
		}
		if urgency > most || urgency == most && urgency > 0 && h.Name == p.CephStopping {
			name, most = h.Name, urgency
		}
	}
	if name == p.CephStopping {
		return ""
	}
	if p.CephStopping = name; name == "" {
		return "no server of Ceph stops by plan"
	}
	return "Ceph may continue without " + name + ", which stops by plan"
}
