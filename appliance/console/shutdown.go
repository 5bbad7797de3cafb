package console

import (
	"net/http"
	"strings"

	"roost/appliance/api"
)

func siteShutdownAction() action {
	return action{
		path: "/site/shutdown", title: "Shut down the site", verb: "roost site shutdown --force", back: "/hosts",
		typed: true, body: func(*page) any { return api.SiteShutdownRequest{Force: true} }, effect: siteShutdownEffect,
	}
}

func siteShutdownEffect(p *page) (*effect, error) {
	var plan api.SiteShutdown
	dry := api.SiteShutdownRequest{DryRun: true}
	err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, "/v1/site/shutdown", dry, &plan)
	if err != nil {
		return nil, err
	}
	e := &effect{
		Effects: []string{"all hosts stop their workloads; nothing moves"},
		Stops:   []string{"all pods, VMs and service groups, then Ceph, and this console"},
		Undo:    "Power the hosts on, in any order. The site starts again by itself.",
	}
	for _, stage := range []api.ShutdownStage{api.PowerOffWorkers, api.PowerOffAll} {
		var names []string
		for _, m := range plan.Hosts {
			if m.Stage == stage {
				names = append(names, m.Name)
			}
		}
		if len(names) > 0 {
			e.Effects = append(e.Effects, "then these hosts power off: "+strings.Join(names, ", "))
		}
	}
	e.addBlockers(p, "", plan.Blockers, true)
	return e, nil
}
