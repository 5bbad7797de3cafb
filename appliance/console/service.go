package console

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/api"
)

// service is a part of the site's cloud, such as Kubernetes, over all hosts that run it.
type service struct {
	ID, Name string
	State    sign
	Sentence string // what the state means
	Parts    []part
	Alarms   []alarmView // that stand and are about it
}

// part is what one host does for a service.
type part struct {
	Host  hostView
	Does  string
	State sign
	Note  string // where its bring-up stands, and why; empty: it is ready
	works bool
	off   bool // somebody wanted it so
}

// Services are the parts of the cloud, by name.
func (p *page) Services() ([]service, error) { return once(p, "services", p.sortServices) }

func (p *page) sortServices() ([]service, error) {
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	alarms, err := p.serviceAlarms()
	if err != nil {
		return nil, err
	}
	parts := map[string][]part{}
	for _, h := range hosts {
		for _, c := range h.Components {
			id := serviceOf(c.Name)
			parts[id] = append(parts[id], newPart(h, c))
		}
	}
	out := make([]service, 0, len(parts))
	for id, list := range parts {
		s := service{ID: id, Name: called(id), Parts: list, Alarms: alarms[called(id)]}
		s.judge()
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b service) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

// serviceOf returns the id of the service that a component is of: openstack of openstack-compute.
func serviceOf(component string) string {
	id, _, _ := strings.Cut(component, "-")
	return id
}

func newPart(h hostView, c api.Component) part {
	out := part{Host: h, Does: duty(h, c.Name), works: c.State == api.Ready || c.Serves}
	switch {
	case h.Availability == api.Offline:
		out.State, out.works, out.off = h.State(), false, h.isOff()
		return out
	case c.State == api.Ready:
		out.State = good("ready")
		return out
	case c.State == api.Failed && !c.Serves:
		out.State = severe(api.Major, "does not start")
	case c.Serves:
		out.State = severe(api.Minor, "works in part")
	default:
		out.State = busy("starts")
	}
	out.Note = fmt.Sprintf("step %d of %d, %s", min(c.Done+1, c.Steps), c.Steps, cmp.Or(c.Step, "not known"))
	if c.Reason != "" {
		out.Note += ": " + c.Reason
	}
	return out
}

// duty is what a component does on a host.
func duty(h hostView, component string) string {
	control := h.HoldsComponents()
	switch {
	case component == "kubernetes" && control:
		return "control plane and pods"
	case component == "kubernetes":
		return "pods"
	case component == "ceph" && control:
		return "monitor and manager"
	case component == "ceph":
		return "disks"
	case component == "openstack-controller":
		return "control plane"
	case component == "openstack-compute":
		return "virtual machines"
	}
	return component
}

// serviceAlarms returns what stands and nobody put aside, by the area of its kind in the catalogue.
func (p *page) serviceAlarms() (map[string][]alarmView, error) {
	alarms, err := p.Standing()
	if err != nil {
		return nil, err
	}
	out := map[string][]alarmView{}
	areas := map[string]string{}
	for _, a := range alarms {
		if a.Shelved != nil && p.now.Before(a.Shelved.Until) {
			continue
		}
		if len(areas) == 0 {
			kinds, err := list[kind](p, "/v1/alarm-kinds")
			if err != nil {
				return nil, err
			}
			for _, k := range kinds {
				areas[k.ID] = k.Area
			}
		}
		area := areas[a.Kind]
		if _, component, ok := strings.Cut(a.Entity, "/component/"); ok {
			area = called(serviceOf(component))
		}
		out[area] = append(out[area], a)
	}
	return out, nil
}

// judge sums up the parts and the alarms.
func (s *service) judge() {
	works, starts := 0, true
	var rest []string
	hosts := map[string]bool{}
	for _, p := range s.Parts {
		switch {
		case p.works:
			works++
			hosts[p.Host.ID] = true
		case !p.off:
			rest = append(rest, p.Host.Name)
			starts = starts && p.State.Class == "busy"
		}
	}
	others := some(slices.Compact(rest))
	all := plural(len(hosts), "host")
	disturbed := slices.ContainsFunc(s.Alarms, func(a alarmView) bool { return a.Service })
	switch {
	case disturbed:
		s.State, s.Sentence = severe(api.Critical, "disturbed"), "Users notice a fault of "+s.Name+"."
	case works == 0 && len(rest) > 0 && starts:
		s.State, s.Sentence = busy("starts"), s.Name+" is being started."
	case works == 0:
		s.State, s.Sentence = severe(api.Critical, "does not work"), s.Name+" works on no host."
	case len(rest) > 0 && starts:
		s.State, s.Sentence = busy("starts"), s.Name+" works, and is being started on "+others+"."
	case len(rest) > 0:
		s.State, s.Sentence = severe(api.Major, "works in part"), s.Name+" works, but not on "+others+"."
	case len(s.Alarms) > 0:
		s.State = severe(s.Alarms[0].Severity, plural(len(s.Alarms), "alarm"))
		s.Sentence = s.Name + " works on " + all + ", but something is wrong."
	default:
		s.State, s.Sentence = good("works"), s.Name+" works on "+all+"."
	}
}

// some returns names as a sentence has them, or their number if they are many.
func some(hosts []string) string {
	switch n := len(hosts); {
	case n > 4:
		return plural(n, "host")
	case n > 1:
		return join(hosts[:n-1]) + " and " + hosts[n-1]
	}
	return join(hosts)
}

// Service is the one that the page is about.
func (p *page) Service() (*service, error) {
	services, err := p.Services()
	if err != nil {
		return nil, err
	}
	id := p.request.PathValue("service")
	for i := range services {
		if services[i].ID == id {
			return &services[i], nil
		}
	}
	return nil, api.NotFound.Errorf("cannot find the service %q: no host of this site runs it", id)
}

// way is a step on the way to using a service: a command, or a page of its own.
type way struct{ What, Run, Link string }

// accesses say by service how people get to use it from their own computers.
func accesses() map[string][]way {
	return map[string][]way{
		"kubernetes": {
			{"Get a kubeconfig. It is good for a day, and may do what your role may:",
				"roost kubernetes kubeconfig {site}.kubeconfig", ""},
			{"Look at the cluster:", "kubectl --kubeconfig {site}.kubeconfig get nodes", ""},
		},
		"ceph": {
			{"Get the settings and keys for ceph, rados, rbd and S3 clients. They have no end, so keep them safe:",
				"roost ceph access {site}-ceph", ""},
		},
		"openstack": {
			{"Get clouds.yaml and openrc with the rights of your role:", "roost openstack credentials {site}", ""},
			{"Go into that directory, and look at the machines:", "openstack --os-cloud {site} server list", ""},
			{"Or open the dashboard. The user and the password are in openrc:", "", "https://{controller}/"},
		},
	}
}

// Access says how to use the service that the page is about.
func (p *page) Access() ([]way, error) {
	site, err := get[api.Site](p, "/v1/site")
	if err != nil {
		return nil, err
	}
	controller := "" // the first, which runs the control planes
	if len(site.Controllers) > 0 {
		if u, err := url.Parse(site.Controllers[0]); err == nil {
			controller = strings.TrimSuffix(u.Host, ":"+u.Port())
		}
	}
	names := strings.NewReplacer("{site}", site.Name, "{controller}", controller)
	var out []way
	for _, w := range accesses()[p.request.PathValue("service")] {
		if w.Link == "" || controller != "" {
			out = append(out, way{w.What, names.Replace(w.Run), names.Replace(w.Link)})
		}
	}
	return out, nil
}
