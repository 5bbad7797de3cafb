package console

import (
	"cmp"
	"fmt"
	"slices"

	"roost/appliance/api"
)

// status returns the state of the site's services. It is empty after an error, so that pages still show the hosts.
func (p *page) status() *api.SiteServices {
	if status, err := get[api.SiteServices](p, "/v1/site/services"); err == nil {
		return status
	}
	return &api.SiteServices{}
}

// redundancy is the effect of a host's loss on services, and the changes that are under way.
type redundancy struct {
	Services   []serviceView
	Operations []operationView
	Steps      []api.NextStep
	Addresses  []string // addresses of the site
}

// Redundancy returns the redundancy of the page's service, or of all services.
func (p *page) Redundancy() *redundancy {
	status := p.status()
	family := p.request.PathValue("service")
	out := &redundancy{}
	services := slices.DeleteFunc(slices.Clone(status.Services), func(s api.Service) bool {
		return family != "" && s.Component != family
	})
	for _, s := range services {
		out.Services = append(out.Services, serviceView{s})
	}
	for _, o := range status.Operations {
		out.Operations = append(out.Operations, operationView{o})
	}
	out.Steps = api.NextSteps(services)
	out.Addresses = status.Addresses
	return out
}

// Verdict summarizes in one sentence which host's loss would stop services. It is empty if that is not known.
func (r *redundancy) Verdict() string {
	var down, fragile, hosts []string
	known := len(r.Services) > 0
	for _, s := range r.Services {
		known = known && s.State != api.Unknown
		if s.State == api.Down {
			down = append(down, s.Title)
		} else if len(s.StopsWithout) > 0 {
			fragile = append(fragile, s.Title)
			hosts = append(hosts, s.StopsWithout...)
		}
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	switch {
	case len(down) > 0:
		return "Down: " + join(down) + "."
	case len(hosts) == 1:
		return "The loss of " + hosts[0] + " would stop: " + join(fragile) + "."
	case len(hosts) > 1:
		return "The loss of one host can stop: " + join(fragile) + "."
	case known:
		return "All services survive the loss of any one host."
	}
	return ""
}

type serviceView struct{ api.Service }

// Badge returns the badge for its state.
func (s serviceView) Badge() badge {
	switch word := string(s.State); s.State {
	case api.Up:
		return good(word)
	case api.Degraded:
		return severe(api.Major, word)
	case api.Down:
		return severe(api.Critical, word)
	default:
		return quiet(word)
	}
}

type operationView struct{ api.Operation }

// Title returns what the operation does, and to what.
func (o operationView) Title() string {
	verb := map[string]string{
		"join": "Join", "replicate": "Replicate", "retire-disk": "Retire", "move": "Move",
		"remove-host": "Remove", "rebuild": "Rebuild", api.PendingUpgrade: "Upgrade", api.Upgrade: "Upgrade",
		api.PendingChange: "Pending",
	}[o.Kind]
	return cmp.Or(verb, o.Kind) + " " + o.Subject
}

// Badge returns the badge for its progress.
func (o operationView) Badge() badge {
	switch {
	case o.Blocker != "":
		return severe(api.Minor, "blocked")
	case o.Kind == api.PendingUpgrade:
		return severe(api.Major, "not confirmed")
	case o.Kind == api.PendingChange:
		return busy("waiting")
	case o.Progress > 0:
		return busy(fmt.Sprintf("running, %d %%", o.Progress))
	}
	return busy("running")
}
