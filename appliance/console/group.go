package console

import (
	"slices"
	"strings"

	"roost/appliance/api"
)

type groupView struct{ *api.ServiceGroup }

// Badge returns the badge for its state.
func (g groupView) Badge() badge { return serviceView{api.Service{State: g.State}}.Badge() }

// Groups returns the service groups, unless the site has only the built-in one.
func (p *page) Groups() (out []groupView, err error) {
	groups, err := get[api.List[*api.ServiceGroup]](p, "/v1/services")
	if err != nil || len(groups.Items) < 2 {
		return nil, err
	}
	p.seen(groups.Revision)
	for _, g := range groups.Items {
		out = append(out, groupView{g})
	}
	return out, nil
}

// Group returns the page's service group.
func (p *page) Group() (groupView, error) {
	g, err := get[api.ServiceGroup](p, p.pathFor("/v1/services/%s", "service"))
	return groupView{g}, err
}

func groupActions() (list []action) {
	for _, verb := range []string{"move", "restart", "stop", "pause", "start", "resume", "clear"} {
		a := action{
			path: "/services/groups/{service}/" + verb, title: strings.ToUpper(verb[:1]) + verb[1:] + " {service}",
			verb: "roost service " + verb + " {service}", back: "/services/groups/{service}",
			call: "/v1/services/{service}/" + verb,
			body: func(p *page) any { return api.ServiceRequest{Host: p.request.URL.Query().Get("host")} },
		}
		if !slices.Contains([]string{"start", "resume", "clear"}, verb) {
			a.effect = func(p *page) (*effect, error) { return groupEffect(p, verb) }
		}
		list = append(list, a)
	}
	return list
}

func groupEffect(p *page, verb string) (*effect, error) {
	g, err := p.Group()
	if err != nil {
		return nil, err
	}
	e := &effect{Undo: map[string]string{"stop": "Start the group again.", "pause": "Resume the group."}[verb]}
	host := p.request.URL.Query().Get("host")
	for _, in := range g.Instances {
		switch name := "the instance on " + in.HostName; {
		case in.Host == "" || host != "" && host != in.HostName:
		case verb == "pause":
			e.Effects = append(e.Effects, name+" keeps running, but is not checked, restarted or moved")
		case verb == "stop":
			e.Stops = append(e.Stops, name)
		case verb == "restart":
			e.Stops = append(e.Stops, name+", until it has started again")
		case in.Successor == "":
			e.Blockers = append(e.Blockers, "no other host can take "+name)
		default:
			e.Stops = append(e.Stops, name+", until it has started on "+in.Successor)
		}
	}
	return e, nil
}
