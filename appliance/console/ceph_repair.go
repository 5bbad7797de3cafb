package console

import "roost/appliance/api"

func cephRepairAction() action {
	return action{
		path: "/services/ceph/repair", title: "Repair Ceph on a host", verb: "roost ceph recreate-osd HOST OSD",
		back: "/services/ceph", call: "/v1/ceph/repair", form: "ceph-repair", typed: true,
		body: func(p *page) any {
			return api.CephRepairRequest{
				Schema: 1, Action: p.Entered("repair"), Host: p.Entered("host"), OSD: p.Entered("osd"),
			}
		},
		effect: func(*page) (*effect, error) {
			return &effect{
				Effects: []string{"the host runs the repair if that is safe, and the audit log records the result"},
				Lost: []string{"with recreate-osd: the replicas on that disk, which Ceph restores from the others",
					"with prune: crash dumps, and the databases of former monitors"},
				Stays: []string{"all volumes, files and objects"},
			}, nil
		},
	}
}
