package console

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"roost/appliance/api"
)

func stageActions() []action {
	return []action{
		{
			path: "/releases/{release}/stage", title: "Stage {release}", verb: "roost update stage {release}",
			back: "/updates", call: "/v1/staging", effect: stageEffect,
			body: func(p *page) any { return api.StageRequest{Release: selectedRelease(p)} },
		},
		{
			path: "/staging/discard", title: "Discard staged releases", verb: "roost update stage --discard",
			back: "/updates", call: "/v1/staging", method: http.MethodDelete, effect: discardEffect,
		},
	}
}

// Staging returns the hosts that stage a release.
func (p *page) Staging() ([]api.HostStaging, error) {
	hosts, err := list[*api.Host](p, "/v1/hosts")
	return api.StagingOf(hosts).Hosts, err
}

func stagingBadge(h api.HostStaging) badge {
	switch h.State {
	case api.StageComplete:
		return good(h.State)
	case api.StageDownloading:
		return busy(fmt.Sprintf("%s, %d %%", h.State, h.Progress))
	case api.StageFailed:
		return severe(api.Warning, h.State)
	}
	return quiet(h.State)
}

func stageEffect(p *page) (*effect, error) {
	var plan api.Staging
	err := p.post("/v1/staging", api.StageRequest{Release: selectedRelease(p), DryRun: true}, &plan)
	if problem := (*api.Problem)(nil); api.Conflict.In(err) && errors.As(err, &problem) {
		return &effect{Blockers: slices.DeleteFunc([]string{problem.Detail, problem.Hint}, empty)}, nil
	}
	if err != nil {
		return nil, err
	}
	e := &effect{
		Stays: []string{"the running and the fallback release of each host; nothing restarts"},
		Undo:  "Discard the staged releases at any time.",
	}
	for _, h := range plan.Hosts {
		e.Effects = append(e.Effects, h.Name+" downloads and verifies the release, if it has room")
	}
	return e, nil
}

func discardEffect(p *page) (*effect, error) {
	hosts, err := p.Staging()
	if err != nil {
		return nil, err
	}
	e := &effect{Undo: "Stage the release again."}
	for _, h := range hosts {
		e.Lost = append(e.Lost, fmt.Sprintf("the copy of %s %s on %s", h.Order.Name, h.Order.Version, h.Name))
	}
	if len(hosts) == 0 {
		e.Blockers = []string{"no release is staged"}
	}
	return e, nil
}
