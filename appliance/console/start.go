package console

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

// rollout is an update to the release NAME:VERSION that the page's address names, of the hosts that it names, or of
// all.
func rollout(p *page, dry bool) *api.Update {
	name, version, _ := strings.Cut(p.request.PathValue("release"), ":")
	return &api.Update{
		Release: api.Release{Name: name, Version: images.Version(version)}, Only: p.request.URL.Query()["host"],
		DryRun: dry,
	}
}

func starting(p *page) (*effect, error) {
	var plan api.Update
	want := rollout(p, true)
	if p.request.URL.Query().Has("some") && len(want.Only) == 0 {
		return &effect{Against: []string{"no host is chosen"}}, nil
	}
	err := p.console.config.API.Call(p.ctx, p.who, http.MethodPost, "/v1/updates", want, &plan)
	if problem := (*api.Problem)(nil); api.Conflict.In(err) && errors.As(err, &problem) {
		return &effect{Against: slices.DeleteFunc([]string{problem.Detail, problem.Hint}, empty)}, nil // others may do
	}
	if err != nil {
		return nil, err
	}
	if len(want.Only) > 0 {
		p.place.verb = "roost update start {release} --only " + strings.Join(want.Only, ",")
	}
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Undo: "End the update at any time. Hosts that are done can be rolled back, each by itself.",
	}
	for _, planned := range plan.Hosts {
		text := planned.Name + " restarts"
		if planned.Note != "" {
			text += ": " + planned.Note
		}
		e.Happens = append(e.Happens, text)
		for _, h := range hosts {
			if h.ID != planned.Host {
				continue
			}
			stop := (&effect{}).stopping(h)
			for _, what := range stop.Stops {
				e.Stops = append(e.Stops, h.Name+": "+what)
			}
			for _, what := range stop.Lost {
				e.Lost = append(e.Lost, h.Name+": "+what)
			}
		}
	}
	if len(plan.LeftOut) > 0 {
		e.Happens = append(e.Happens, "hosts that run another recipe are left out: "+plan.LeftOutNames())
	}
	e.Happens = append(e.Happens, "a host that does not hold the release goes back by itself, and the update stops")
	if text := interruption(&plan, hosts); text != "" {
		e.Happens = append(e.Happens, text)
	}
	return e, nil
}

func empty(text string) bool { return text == "" }

// choice is a host that an update may be of.
type choice struct {
	Name, Runs string
	Chosen     bool
}

// Choices are the hosts that an update can have, with those chosen that the page's address names.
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
