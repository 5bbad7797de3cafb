// Package fleetplan turns a directory of configurations into signed orders for the sites of a fleet.
//
// Promises: a plan trusts only signed documents, so a hub can neither choose a site's files nor hide a change; a site
// that has drifted gets no order unless the user overwrites it; passwords are sealed for their site.
package fleetplan

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/tree"
	"roost/appliance/hub/hubclient"
	"roost/appliance/spec/patch"
	"roost/appliance/trust"
)

// Plan has the options of roost fleet apply, and the orders that result from them.
type Plan struct {
	Out                        string
	Yes, Overwrite, SkipChecks bool
	difference
}

// difference is the difference between a directory and the sites.
type difference struct {
	Orders    []plannedOrder
	Withheld  []string            // sites whose drift prevents a change
	changes   map[string][]string // lines of the plan, by name of site
	campaigns map[string]bool     // IDs of the sites' unfinished campaigns; true if the directory contradicts it
	// Deferred is an error that must not keep a revert from aborting campaigns.
	Deferred error
}

type plannedOrder struct {
	api.SiteOrder
	site api.FleetSite
	want patch.Object // configuration with passwords
}

// Compute compares a directory with the selected sites, and replaces any earlier result.
func (p *Plan) Compute(c *cobra.Command, hub *hubclient.Client, dir, selector string) error {
	files, err := tree.Read(os.DirFS(dir))
	if err != nil {
		return err
	}
	sites, err := hubclient.ListWithDocuments(c.Context(), hub, selector)
	if err != nil {
		return err
	}
	if len(sites) == 0 {
		return errors.New("cannot configure sites: none is selected; see roost fleet sites")
	}
	p.difference = difference{changes: map[string][]string{}, campaigns: map[string]bool{}}
	for _, s := range sites {
		admission, err := hub.Admission(&s, s.Name) // otherwise the hub could choose the files
		if err == nil {
			err = p.planSite(c.Context(), hub, s, admission, files)
		}
		if err != nil {
			return fmt.Errorf("cannot configure site %s: %w", s.Name, err)
		}
	}
	p.askSites(c.Context(), hub)
	sites, err = hubclient.List[api.FleetSite](c.Context(), hub, "/v1/sites", nil)
	if err != nil {
		return err
	}
	groups := map[string]string{}
	for _, s := range sites {
		groups[s.Name] = s.Group
	}
	if unused := files.Unused(groups); len(unused) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "warning: none of your sites uses %s\n", display.SomeNames(unused))
	}
	return nil
}

func (p *Plan) planSite(ctx context.Context, hub *hubclient.Client, s api.FleetSite, admission *api.Admission,
	files tree.Tree) error {
	want := files.For(admission.Group, s.Name)
	last, signer, err := hub.Fleet.Order(s.Documents.Order, admission, api.DocumentVersion{})
	if err != nil { // a forged one could hide changes, or choose the next serial
		last = &api.SiteOrder{}
	}
	before, _ := patch.Parse(charter.Readable(last)) // empty without an order
	before, _ = charter.Redact(before)               // release 0.4 has left the credentials in URLs readable
	public, passwords := charter.Redact(want)
	tag, err := charter.PasswordTag(hub.Key, admission.Site, passwords)
	if err != nil {
		return err
	}
	lines := tree.Changes(before, public)
	if s.Campaign != "" && len(lines) == 0 && tag != nil && last.PasswordTag != nil &&
		s.Documents.Order.Key != trust.ShowKey(&hub.Key.PublicKey) {
		p.Deferred = fmt.Errorf("cannot configure site %s: campaign %s has its order, with passwords that only %s can "+
			"compare; wait for it, or end it with roost campaign abort %[2]s", s.Name, s.Campaign, signer.Name)
		return nil
	}
	lines = append(lines, passwordChanges(last, tag)...)
	tooOld, err := refusesURLs(ctx, hub, admission.Name, want)
	if err != nil {
		return err
	}
	contradicts := s.Campaign != "" && len(lines) > 0
	if s.Campaign != "" {
		p.campaigns[s.Campaign] = p.campaigns[s.Campaign] || contradicts
	}
	switch {
	case len(s.Drift) > 0 && !p.Overwrite:
		if len(lines) > 0 {
			p.Withheld = append(p.Withheld, s.Name)
		}
		lines = []string{"skipped, because it has changed " + strings.Join(s.Drift, ", ") + "; see --overwrite"}
	case len(s.Drift)+len(lines) == 0 && s.Campaign == "":
		return nil
	case len(lines) == 0 && s.Campaign != "" && p.Out == "":
		lines = []string{"campaign " + s.Campaign + " has this order"}
	case admission.Plan != nil && admission.Plan.Machine != "":
		lines = []string{"skipped, because its installation is incomplete; repeat roost site install"}
	case admission.Plan != nil:
		lines = []string{"skipped, because it is not installed; see roost site add --config"}
	case admission.Unconfirmed && tag != nil:
		lines = []string{"skipped, because it may get no passwords before roost fleet confirm"}
	case s.State == api.SiteOffline && p.Out == "":
		lines = []string{"skipped, because it has no link; see --out"}
	case tooOld:
		lines = []string{"skipped, because Roost 0.4 refuses a url with a password or a query; update the site and " +
			"the hub first, or omit that url from its files"}
	default:
		if len(lines) == 0 && s.Campaign != "" {
			lines = []string{"the order of campaign " + s.Campaign + ", as a file"}
		}
		if len(s.Drift) > 0 {
			lines = append(lines, "discards the site's changes of "+strings.Join(s.Drift, ", "))
		}
		if err := tree.Validate(want); err != nil && !p.SkipChecks {
			return err
		}
		warnings, err := files.CheckBareKeys(admission.Group, s.Name, before)
		if err != nil {
			return err
		}
		lines = append(lines, display.Lines(warnings, display.Warning)...)
		config, err := json.Marshal(public)
		if err != nil {
			return err
		}
		p.Orders = append(p.Orders, plannedOrder{api.SiteOrder{
			DocumentHeader: hub.Fleet.Header(last.Version, time.Now()), Site: admission.Site, Config: config,
			Name: admission.Name, Group: admission.Group, Overwrite: p.Overwrite, PasswordTag: tag,
		}, s, want})
		if err := sealPasswords(ctx, hub, &p.Orders[len(p.Orders)-1].SiteOrder, admission, want); err != nil {
			p.Deferred = fmt.Errorf("cannot configure site %s: %w", s.Name, err)
		}
	}
	if contradicts {
		lines = append(lines, "aborts campaign "+s.Campaign+", which has another order")
	}
	p.changes[s.Name] = lines
	return nil
}

// Print shows sites with equal changes together.
func (p *Plan) Print(w io.Writer, format string) error {
	type entry struct {
		Sites   []string `json:"sites"`
		Changes []string `json:"changes"`
	}
	plan := []entry{}
	sites := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(p.changes)) {
		text := strings.Join(display.Lines(p.changes[name], cli.Printable), "\n")
		sites[text] = append(sites[text], name)
	}
	for _, text := range slices.Sorted(maps.Keys(sites)) {
		plan = append(plan, entry{sites[text], strings.Split(text, "\n")})
	}
	if format != "table" {
		return cli.Table{Value: plan}.Print(w, format)
	}
	for _, e := range plan {
		fmt.Fprintf(w, "%s:\n  %s\n", display.SomeNames(e.Sites), strings.Join(e.Changes, "\n  "))
	}
	if len(plan) == 0 {
		fmt.Fprintln(w, "No site needs an order.")
	}
	return nil
}
