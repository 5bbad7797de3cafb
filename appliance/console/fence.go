package console

import "roost/appliance/api"

// Fencing returns the heartbeats and the fence of the page's host.
func (p *page) Fencing() (*api.HostFencing, error) {
	return get[api.HostFencing](p, p.pathFor("/v1/hosts/%s/fence", "host"))
}

func fenceAction() action {
	return action{
		path: "/hosts/{host}/fence", title: "Confirm that {host} is off", verb: "roost host fence {host} --is-off",
		back: "/hosts/{host}", typed: true, body: func(*page) any { return api.FenceRequest{IsOff: true} },
		effect: func(p *page) (*effect, error) {
			h, err := p.Host()
			if err != nil {
				return nil, err
			}
			return &effect{
				Effects:  []string{"the exclusive services and the pods of " + h.Name + " start on other hosts"},
				Warnings: []string{"if " + h.Name + " is still running, they may run twice"},
				Undo:     "Power it on. It rejoins automatically, and its workloads stay where they are.",
			}, nil
		},
	}
}

func forceFenceAction() action {
	return action{
		path: "/hosts/{host}/fence/force", title: "Fence {host}", verb: "roost host fence {host} --force",
		back: "/hosts/{host}", call: "/v1/hosts/{host}/fence", typed: true,
		body: func(*page) any { return api.FenceRequest{Force: true} },
		effect: func(p *page) (*effect, error) {
			h, err := p.Host()
			if err != nil {
				return nil, err
			}
			return &effect{
				Stops:   []string{"all workloads of " + h.Name + ", without a shutdown"},
				Effects: []string{"its guarded workloads start on other hosts once it is proven to have stopped them"},
				Undo:    "It restarts and rejoins automatically, and its workloads stay where they are.",
			}, nil
		},
	}
}
