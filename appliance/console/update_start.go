package console

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

// rollout returns the request for an update to the release NAME:VERSION in the URL, on the hosts in the URL or on all.
func rollout(p *page, dry bool) *api.Update {
	name, version, _ := strings.Cut(p.request.PathValue("release"), ":")
	return &api.Update{
		Release: api.Release{Name: name, Version: images.Version(version)}, Only: p.request.URL.Query()["host"],
		DryRun: dry,
	}
}

func startEffect(p *page) (*effect, error) {
	var plan api.Update
	want := rollout(p, true)
	if p.request.URL.Query().Has("some") && len(want.Only) == 0 {
		return &effect{Blockers: []string{"no host is selected"}}, nil
	}
	err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, "/v1/updates", want, &plan)
	if problem := (*api.Problem)(nil); api.Conflict.In(err) && errors.As(err, &problem) {
		// other hosts may be eligible
		return &effect{Blockers: slices.DeleteFunc([]string{problem.Detail, problem.Hint}, empty)}, nil
	}
	if err != nil {
		return nil, err
	}
	if len(want.Only) > 0 {
		p.route.verb = "roost update start {release} --only " + strings.Join(want.Only, ",")
	}
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Warnings: plan.Notes,
		Undo:     "Abort the update at any time. Updated hosts can be rolled back individually.",
	}
	for _, planned := range plan.Hosts {
		text := planned.Name + " restarts"
		if planned.Note != "" {
			text += ": " + planned.Note
		}
		e.Effects = append(e.Effects, text)
		for _, h := range hosts {
			if h.ID != planned.Host {
				continue
			}
			stop := (&effect{}).addRestartImpact(h)
			for _, what := range stop.Stops {
				e.Stops = append(e.Stops, h.Name+": "+what)
			}
			for _, what := range stop.Lost {
				e.Lost = append(e.Lost, h.Name+": "+what)
			}
		}
	}
	if len(plan.LeftOut) > 0 {
		e.Effects = append(e.Effects, "hosts that run another recipe are skipped: "+plan.LeftOutNames())
	}
	e.Effects = append(e.Effects, "a host that fails its health checks rolls back automatically, and the update stops")
	if text := interruption(&plan, hosts); text != "" {
		e.Effects = append(e.Effects, text)
	}
	return e, nil
}

func empty(text string) bool { return text == "" }

// choice is a host that can be selected for an update.
type choice struct {
	Name, Runs string
	Chosen     bool
}

// Choices returns the hosts that can be updated, with those in the URL selected.
func (p *page) Choices() ([]choice, error) {
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	only := p.request.URL.Query()["host"]
	var out []choice
	for _, h := range hosts {
		if h.Phase == api.InService {
			out = append(out, choice{h.Name, h.Running(), slices.Contains(only, h.Name)})
		}
	}
	return out, nil
}
