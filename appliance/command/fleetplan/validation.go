package fleetplan

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/fleet"
	"roost/appliance/fleet/tree"
	"roost/appliance/hub/hubclient"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

const (
	parallelPlans = 64 // sites that are asked at once
	// planTimeout limits the requests to one site. They share the user's uplink, and carry two entire configurations.
	planTimeout = 3 * time.Minute
)

// siteRefusal is a site's reason for refusing the configuration of an order.
type siteRefusal struct{ error }

// askSites adds the sites' own plans of their orders. The hub has neither their configurations nor their hosts'
// addresses. A site that cannot be asked does not keep the others from their orders.
func (p *Plan) askSites(ctx context.Context, hub *hubclient.Client) {
	lines := make([][]line, len(p.Orders))
	errs := make([]error, len(p.Orders))
	var group errgroup.Group
	group.SetLimit(parallelPlans)
	for i, o := range p.Orders {
		group.Go(func() error {
			texts, err := o.ask(ctx, hub, o.patch(p.files))
			lines[i] = linesOf(texts...)
			errs[i] = err
			return nil
		})
	}
	group.Wait() // the errors are in errs
	var refused []string
	var first error
	explained := false
	for i, o := range p.Orders {
		name := o.Name
		_, refuses := errs[i].(siteRefusal)
		if refuses {
			refused = append(refused, name)
			if first == nil {
				first = errs[i]
			}
			lines[i] = append(lines[i], linesOf("refused: "+errs[i].Error())...)
		}
		p.changes[name] = slices.Concat(p.changes[name], lines[i])
		if errs[i] != nil && !refuses {
			p.warnUnasked(name)
			if o.State == api.SiteConnected && !explained { // each error names its site, and would get its own group
				p.changes[name] = slices.Concat(p.changes[name], linesOf("the request failed: "+errs[i].Error()))
				explained = true
			}
		}
	}
	if first != nil && !p.SkipChecks && p.Deferred == nil {
		p.Deferred = fmt.Errorf("cannot configure %s; %s refuses its order: %s; correct the files, or leave these "+
			"sites out with --select", display.SomeNames(refused), refused[0], cli.Printable(first.Error()))
	}
}

// warnUnasked adds what the plan cannot show without a site.
func (p *Plan) warnUnasked(name string) {
	lines := []string{display.Warning("The site cannot be asked for its plan, so lost values, removed components " +
		"and restarts are not shown. It validates the order when that arrives.")}
	if slices.ContainsFunc(p.changes[name], func(l line) bool {
		return strings.HasPrefix(l.Value(), "updates: null") || strings.HasPrefix(l.Value(), "updates.window")
	}) {
		lines = append(lines, display.Warning("An update that waits for the site's window may start at once."))
	}
	p.changes[name] = slices.Concat(p.changes[name], linesOf(lines...))
}

// ask returns the values that the site would lose, and its restarts and warnings.
func (s *site) ask(ctx context.Context, hub *hubclient.Client, files patch.Object) ([]string, error) {
	if s.State != api.SiteConnected {
		return nil, fmt.Errorf("the site is %s", s.State)
	}
	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	site, err := hub.SiteClient(&s.FleetSite)
	if err != nil {
		return nil, err
	}
	defer site.Close()
	have, err := site.SiteConfig(ctx, 0)
	if err != nil {
		return nil, err
	}
	want, err := patched(have, files)
	if err != nil {
		return nil, err
	}
	plan, err := site.PlanSite(ctx, want)
	lines := tree.Removals(have, files)
	if api.Invalid.In(err) {
		return lines, siteRefusal{err}
	} else if err != nil {
		return lines, err
	}
	ofHosts, _ := plan.ByHosts(func(h *api.HostConfigPlan) []string {
		restarts := display.Lines(h.Restarts, api.ConfigRestart.String)
		return append(restarts, display.Lines(h.Warnings, display.Warning)...)
	})
	return slices.Concat(lines, ofHosts, display.Lines(plan.Warnings, display.Warning)), nil
}

// patched is [fleet.Patched]. The CAs are by far the largest setting, so they bypass its conversions to and from JSON.
func patched(have *spec.SiteConfig, files patch.Object) (*spec.SiteConfig, error) {
	const field = "certificateAuthorities"
	authorities := have.CertificateAuthorities
	if value, named := files[field]; named {
		authorities, _ = value.(string)
	}
	rest := *have
	rest.CertificateAuthorities = ""
	files = maps.Clone(files)
	delete(files, field)
	changes, _ := json.Marshal(files) // it was decoded from JSON
	want, err := fleet.Patched(&rest, changes)
	if err != nil {
		return nil, err
	}
	want.CertificateAuthorities = authorities
	return want, nil
}
