package console

import (
	"roost/appliance/api"
	"roost/appliance/spec"
)

// HostRevisions returns the history of the configuration of the page's host, the newest first.
func (p *page) HostRevisions() ([]spec.HostRevision, error) {
	revisions, err := get[api.List[spec.HostRevision]](p, p.pathFor("/v1/hosts/%s/config/revisions", "host"))
	if err != nil {
		return nil, err
	}
	return revisions.Items, nil
}

func hostRestoreAction() action {
	const revision = "/v1/hosts/{host}/config/revisions/{revision}"
	return action{
		path: "/hosts/{host}/configuration/{revision}/restore", title: "Restore revision {revision} of {host}",
		verb: "roost host config restore {host} {revision}", back: "/hosts/{host}/configuration",
		call: revision + "/restore",
		effect: func(p *page) (*effect, error) {
			var plan api.ConfigPlan
			if err := p.post(p.fill(revision+"/plan", escape), nil, &plan); err != nil {
				return nil, err
			}
			p.route.call = revision + "/restore" + plan.Query()
			e := planEffect(&plan)
			e.Effects = orElse(e.Effects, "nothing changes")
			e.Undo = "Restore the revision that is current now."
			return e, nil
		},
	}
}
