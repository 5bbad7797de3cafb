package console

import (
	"slices"
	"strings"

	"roost/appliance/api"
)

// workloadKeys are the filter keys of the workload list.
var workloadKeys = []string{"host", "kind", "project", "state"}

// workloadPage is one page of the workloads.
type workloadPage struct {
	pagination
	Enabled    bool           // the site runs Kubernetes or OpenStack
	Warnings   []string       // about lists that are stale or incomplete
	Migrations []api.Workload // migrations of all pages, up to perPage
	Hosts      []hostWorkloads
}

// hostWorkloads is the workloads of one host on a page.
type hostWorkloads struct {
	Name  string // empty for workloads that are not scheduled
	Items []api.Workload
}

func (p *page) workloads() (*api.Workloads, error) { return get[api.Workloads](p, "/v1/workloads") }

// WorkloadPage returns the page that the URL selects.
func (p *page) WorkloadPage() (*workloadPage, error) {
	filter, err := api.ParseFilter(p.Search(), p.now, workloadKeys)
	if err != nil {
		return nil, err
	}
	all, err := p.workloads()
	if err != nil {
		return nil, err
	}
	out := &workloadPage{Enabled: len(all.Sources) > 0}
	for _, source := range all.Sources {
		if warning := source.Warning(p.now); warning != "" {
			out.Warnings = append(out.Warnings, warning)
		}
	}
	var found []api.Workload
	for _, w := range all.Items {
		matchesOn := func(host string) bool {
			return filter.Matches(func(key string) string { return workloadValue(w, host, key) })
		}
		if matchesOn(w.Host) {
			found = append(found, w)
		}
		if m := w.Migration; m != nil && len(out.Migrations) < perPage && (matchesOn(m.Source) || matchesOn(m.Target)) {
			out.Migrations = append(out.Migrations, w)
		}
	}
	from, shown := api.Paginate(found, p.from(), perPage)
	out.pagination = p.paginate(from, len(shown), len(found))
	for _, w := range shown {
		if n := len(out.Hosts); n == 0 || out.Hosts[n-1].Name != w.Host {
			out.Hosts = append(out.Hosts, hostWorkloads{Name: w.Host})
		}
		last := &out.Hosts[len(out.Hosts)-1]
		last.Items = append(last.Items, w)
	}
	return out, nil
}

// workloadValue returns the text that a filter key matches against, for a workload on the given host.
func workloadValue(w api.Workload, host, key string) string {
	switch key {
	case "host":
		return host
	case "kind":
		return w.Kind
	case "project":
		return w.Project
	case "state":
		return w.State
	}
	return strings.Join([]string{w.Name, w.Entity, w.Project, host, w.Status()}, " ")
}

// HasWorkloads reports whether the host has a component that runs VMs or pods.
func (h hostView) HasWorkloads() bool {
	return slices.ContainsFunc(h.Components, func(c api.Component) bool { return api.Describe(c.Name).Workloads })
}
