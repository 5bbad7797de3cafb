package console

func fullRatioAction() action {
	return action{
		path: "/services/ceph/raise-full-ratio", title: "Raise the full ratio of Ceph",
		verb: "roost ceph raise-full-ratio", back: "/services/ceph", call: "/v1/ceph/raise-full-ratio",
		effect: func(*page) (*effect, error) {
			return &effect{
				Compare: []string{"the workloads that fill Ceph have been stopped"},
				Effects: []string{"Ceph accepts writes to another 2 % of each disk, up to 97 %"},
				Undo:    "The ratio returns to its previous value after an hour.",
			}, nil
		},
	}
}
