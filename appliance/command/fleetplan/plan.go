// Package fleetplan turns a directory of configurations into signed orders for the sites of a fleet.
//
// Promises: a plan trusts only signed documents, so a hub can neither choose a site's files nor hide a change; a site
// that has drifted gets no order unless the user overwrites it; passwords are sealed for their site. A plan holds the
// files and each distinct change once. It makes an order only while it signs it, from the files that it has shown.
//
// A plan that replaces a campaign describes the sites as they are after the abort. The campaign runs until then, so a
// site that would need no order gets one that applies only if it has begun meanwhile.
package fleetplan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/command/display"
	"roost/appliance/fleet/tree"
	"roost/appliance/hub/hubclient"
)

// Plan has the options of roost fleet apply, and the orders that result from them.
type Plan struct {
	Out                             string
	Yes, Overwrite, SkipChecks, Now bool
	difference
}

// difference is the difference between a directory and the sites.
type difference struct {
	Orders    []plannedOrder
	Withheld  []string          // sites whose drift prevents a change
	changes   map[string][]line // lines of the plan, by name of site
	campaigns map[string]bool   // IDs of the sites' unfinished campaigns; true if the directory contradicts it
	// Deferred is an error that must not keep a revert from pausing campaigns.
	Deferred error

	files    tree.Tree
	packages *hubPackages
	oldHub   bool // the hub runs release 0.4
}

type plannedOrder struct {
	*site
	header  api.DocumentHeader
	ifBegun bool     // see [api.UploadedOrder]
	removes []string // names of the applications whose removal the user must confirm
}

// Compute compares a directory with the selected sites, and replaces any earlier result.
func (p *Plan) Compute(c *cobra.Command, hub *hubclient.Client, dir, selector string) error {
	files, err := tree.Read(os.DirFS(dir))
	if err != nil {
		return err
	}
	p.difference = difference{changes: map[string][]line{}, campaigns: map[string]bool{}, files: files}
	p.packages = &hubPackages{hub: hub, read: map[string]readPackage{}}
	sites, groups, err := p.readSites(c.Context(), hub, selector)
	if err != nil {
		return err
	}
	if len(sites) == 0 {
		return errors.New("cannot configure sites: none is selected; see roost fleet sites")
	}
	for _, s := range sites {
		if s.Campaign != "" {
			p.campaigns[s.Campaign] = p.campaigns[s.Campaign] || s.contradicts()
		}
	}
	if err := p.planSites(hub, sites); err == nil {
		p.askSites(c.Context(), hub)
	} else if len(p.Contradicted()) > 0 {
		p.Deferred = err
	} else {
		return err
	}
	p.planCampaigns(c.Context(), hub, sites)
	if unused := files.Unused(groups); len(unused) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "warning: none of your sites uses %s\n", display.SomeNames(unused))
	}
	return c.Context().Err()
}

// planSites plans all sites, and returns the first reason why the files cannot be applied.
func (p *Plan) planSites(hub *hubclient.Client, sites []*site) (first error) {
	for _, s := range sites {
		if err := p.planSite(hub, s); err != nil && first == nil {
			first = fmt.Errorf("cannot configure site %s: %w", s.Name, err)
		}
	}
	return cmp.Or(first, p.checkOldHub(sites))
}

// planCampaigns adds what becomes of the contradicted campaigns.
func (p *Plan) planCampaigns(ctx context.Context, hub *hubclient.Client, sites []*site) {
	if len(p.Contradicted()) > 0 && p.Deferred == nil && !p.AbortsFirst() {
		_, p.Deferred = p.Delivering(ctx, hub)
	}
	verb := "aborts"
	if p.Deferred != nil {
		verb = "pauses"
	}
	for _, s := range sites {
		if s.contradicts() {
			fate := linesOf(verb + " campaign " + s.Campaign + ", which has another order")
			p.changes[s.Name] = slices.Concat(p.changes[s.Name], fate)
		}
	}
}

// readSites returns the selected sites, and the groups of all sites by name.
func (p *Plan) readSites(
	ctx context.Context, hub *hubclient.Client, selector string,
) (sites []*site, groups map[string]string, err error) {
	comparer := newComparer(hub, p.files)
	comparer.now = p.Now
	comparer.version = func(ref string) string { return new(p.packages.get(ctx, ref).version).String() }
	add := func(listed *hubclient.SiteOrders) error {
		s, err := comparer.site(listed)
		if err != nil {
			return fmt.Errorf("cannot configure site %s: %w", listed.Site.Name, err)
		}
		sites = append(sites, s)
		return nil
	}
	groups, err = hub.EachOrder(ctx, selector, add)
	if api.CodeOf(err) == api.CodeNoRoute {
		p.oldHub = true
		groups, err = p.eachOrderOfOldHub(ctx, hub, selector, add)
	}
	if groups == nil {
		groups = map[string]string{}
	}
	for _, s := range sites {
		groups[s.Name] = s.Group
	}
	return sites, groups, err
}

// contradicts reports whether a campaign is known to deliver another order than the site's files describe.
func (s *site) contradicts() bool {
	return s.Campaign != "" && len(s.last.changes) > 0 && s.sealer == ""
}

func (p *Plan) planSite(hub *hubclient.Client, s *site) error {
	running := s.Campaign // the campaign that continues to deliver its order
	compared := s.last
	ifBegun := false
	if p.campaigns[s.Campaign] {
		running = ""
		if s.previous != nil && len(s.previous.changes) > 0 {
			compared = *s.previous
		} else if s.previous != nil {
			ifBegun = true
		}
	}
	if running != "" && s.sealer != "" {
		p.Deferred = fmt.Errorf("cannot configure site %s: campaign %s has its order, with passwords that only %s can "+
			"compare; wait for it, or end it with roost campaign abort %[2]s", s.Name, running, s.sealer)
		return nil
	}
	lines := compared.changes
	switch obstacle := p.obstacle(s); {
	case len(s.Drift) > 0 && !p.Overwrite:
		if len(lines) > 0 && !ifBegun {
			p.Withheld = append(p.Withheld, s.Name)
		}
		lines = linesOf("skipped, because it has changed " + strings.Join(s.Drift, ", ") + "; see --overwrite")
	case len(s.Drift)+len(lines) == 0 && running == "":
		return nil
	case len(lines) == 0 && running != "" && p.Out == "":
		lines = linesOf("campaign " + running + " has this order")
	case obstacle != "":
		lines = linesOf("skipped, because " + obstacle)
	default:
		ifBegun = ifBegun && len(s.Drift) == 0
		err := cmp.Or(s.check(p.SkipChecks), s.last.err, compared.err, p.checkPackages(compared.applications))
		if err != nil {
			return err
		}
		notes := append(s.notes(running, compared, ifBegun), p.applicationNotes(compared.applications)...)
		lines = slices.Concat(lines, linesOf(notes...), compared.warnings)
		p.addOrder(hub, plannedOrder{site: s, ifBegun: ifBegun, removes: compared.applications.removed})
	}
	p.changes[s.Name] = lines
	return nil
}

// obstacle returns why a site can get no order, or "".
func (p *Plan) obstacle(s *site) string {
	switch a := s.admission; {
	case a.Plan != nil && a.Plan.Machine != "":
		return "its installation is incomplete; repeat roost site install"
	case a.Plan != nil:
		return "it is not installed; see roost site add --config"
	case a.Unconfirmed && s.tag != nil:
		return "it may get no passwords before roost fleet confirm"
	case s.State == api.SiteOffline && p.Out == "":
		return "it has no link; see --out"
	case s.release04 && s.hasApplications:
		return "Roost 0.4 cannot run applications; update the site and the hub first, or write null for each " +
			"application in the site's file"
	case s.tooOld:
		return "Roost 0.4 refuses a url with a password or a query; update the site and the hub first, or omit that " +
			"url from its files"
	}
	return ""
}

// notes returns what a plan shows of a site's order besides its changes.
func (s *site) notes(running string, compared comparison, ifBegun bool) (notes []string) {
	if len(compared.changes) == 0 && running != "" {
		notes = append(notes, "the order of campaign "+running+", as a file")
	}
	if len(s.Drift) > 0 {
		notes = append(notes, "discards the site's changes of "+strings.Join(s.Drift, ", "))
	}
	if ifBegun {
		notes = append(notes, "gets this order only if it begins campaign "+s.Campaign+" before the abort")
	}
	return notes
}

func (p *Plan) addOrder(hub *hubclient.Client, o plannedOrder) {
	o.header = hub.Fleet.Header(o.version, time.Now())
	p.Orders = append(p.Orders, o)
	if o.tag == nil {
		return
	}
	if _, err := o.recipient.VerifiedKey(); err != nil {
		p.Deferred = fmt.Errorf("cannot configure site %s: %w", o.Name, err)
	}
}
