package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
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
	"roost/images/filesystem"
)

// application is one run of roost fleet apply.
type application struct {
	out                                string
	dryRun, yes, overwrite, skipChecks bool
	fleetPlan
}

// fleetPlan is the difference between a directory and the sites.
type fleetPlan struct {
	orders    []plannedOrder
	withheld  []string            // sites whose drift prevents a change
	changes   map[string][]string // lines of the plan, by name of site
	campaigns map[string]bool     // IDs of the sites' unfinished campaigns; true if the directory contradicts it
	// deferred is an error that must not keep a revert from aborting campaigns.
	deferred error
}

type plannedOrder struct {
	api.SiteOrder
	site api.FleetSite
	want patch.Object // with passwords
}

func fleetApplyCommand() *cobra.Command {
	var a application
	c := &cobra.Command{
		Use:   "apply DIR",
		Short: "Configure the sites from a directory",
		Long: "Merge fleet.yaml, groups/GROUP.yaml and sites/NAME.yaml for each site, show how the result differs " +
			"from the site's last order, sign an order for each site that changes, and start a campaign. " +
			"Each connected site validates its order, and adds the values that it would lose and its warnings. " +
			"An unfinished campaign that has another order for one of these sites is aborted first.\n\n" +
			"An order owns the fields that it names, and the site keeps the others. A site that has changed an " +
			"owned field is skipped, unless you use --overwrite; the command fails if that withholds a change.",
		Example: "  roost fleet apply fleet --dry-run\n  roost fleet apply fleet --select group=shops --wait",
		Args:    cli.Exact(1),
	}
	f, options, selector := c.Flags(), defineCampaign(c), selectFlag(c)
	f.BoolVar(&a.dryRun, "dry-run", false, "only show the changes")
	f.BoolVar(&a.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&a.overwrite, "overwrite", false, "also configure sites that have drifted, and discard their changes")
	f.BoolVar(&a.skipChecks, "skip-validation", false,
		"leave validation to the sites when they get their orders, as for files that refer to settings which they "+
			"do not own")
	f.StringVar(&a.out, "out", "", "write the orders to this directory for roost site order, and start no campaign")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		if err := a.plan(c, hub, args[0], *selector); err != nil {
			return err
		}
		if a.dryRun {
			return errors.Join(a.print(c.OutOrStdout(), *options.format), a.deferred)
		}
		for aborted := a.contradicted(); len(aborted) > 0; aborted = a.contradicted() {
			if err := a.abort(c, hub, aborted, options); err != nil {
				return err
			}
			if err := a.plan(c, hub, args[0], *selector); err != nil { // only the sites that have begun have its order
				return err
			}
		}
		if a.deferred != nil {
			return a.deferred
		}
		if err := a.run(c, hub, *selector, options); err != nil || len(a.withheld) == 0 {
			return err
		}
		return fmt.Errorf("cannot configure %s, because of drift; undo it, or use --overwrite", display.SomeNames(a.withheld))
	})
	return c
}

func (p *fleetPlan) contradicted() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.campaigns)), func(id string) bool { return !p.campaigns[id] })
}

// planWriter returns where the plan goes. With another format than the table, the output is the campaign.
func planWriter(c *cobra.Command, options *campaignFlags) io.Writer {
	if *options.format != "table" {
		return c.ErrOrStderr()
	}
	return c.OutOrStdout()
}

// abort ends the campaigns that would deliver what the directory no longer has.
func (a *application) abort(c *cobra.Command, hub *hubclient.Client, ids []string, options *campaignFlags) error {
	w := planWriter(c, options)
	if err := a.print(w, "table"); err != nil {
		return err
	}
	if err := cli.Confirm(c, a.yes, "Abort campaign "+cli.Printable(display.SomeNames(ids))+"?"); err != nil {
		return err
	}
	for _, id := range ids {
		err := hub.Do(c.Context(), http.MethodPost, hubclient.CampaignPath(id)+"/abort", nil, nil)
		if api.NotFound.In(err) {
			err = errors.New("it also has sites of other groups; ask an operator of all its groups to abort it")
		}
		if err != nil {
			return fmt.Errorf("cannot abort campaign %s, which still delivers other orders: %w", id, err)
		}
		fmt.Fprintf(w, "Aborted campaign %s.\n", cli.Printable(id))
	}
	return nil
}

func (a *application) run(c *cobra.Command, hub *hubclient.Client, selector string, options *campaignFlags) error {
	if err := a.print(planWriter(c, options), "table"); err != nil {
		return err
	}
	running, err := a.delivering(c, hub)
	if err != nil {
		return err
	}
	if len(a.orders) == 0 {
		for _, campaign := range running {
			err = errors.Join(err, awaitCampaign(c, hub, &campaign, options.wait, *options.format))
		}
		return err
	}
	if err := cli.Confirm(c, a.yes, fmt.Sprintf("Sign orders for %d sites?", len(a.orders))); err != nil {
		return err
	}
	request, err := a.sign(hub)
	if err != nil || a.out != "" {
		return err
	}
	request.Select = selector
	return options.start(c, hub, request)
}

// delivering returns the campaigns that already have some of the orders. It fails if one of them does not proceed.
func (a *application) delivering(c *cobra.Command, hub *hubclient.Client) (running []api.Campaign, err error) {
	if a.out != "" {
		return nil, nil
	}
	for _, id := range slices.Sorted(maps.Keys(a.campaigns)) {
		campaign, err := hubclient.Get[api.Campaign](c.Context(), hub, hubclient.CampaignPath(id))
		if err != nil {
			return nil, fmt.Errorf("cannot configure sites: some wait in campaign %s: %w", id, err)
		}
		if campaign.State == api.Paused || campaign.State == api.Stopped {
			return nil, fmt.Errorf("cannot configure sites: campaign %s has these orders, and is %s; continue it with "+
				"roost campaign resume %[1]s, or end it with roost campaign abort %[1]s", id, campaign.State)
		}
		running = append(running, campaign)
	}
	return running, nil
}

func (a *application) plan(c *cobra.Command, hub *hubclient.Client, dir, selector string) error {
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
	a.fleetPlan = fleetPlan{changes: map[string][]string{}, campaigns: map[string]bool{}}
	for _, s := range sites {
		admission, err := hub.Admission(&s, s.Name) // otherwise the hub could choose the files
		if err == nil {
			err = a.planSite(c.Context(), hub, s, admission, files)
		}
		if err != nil {
			return fmt.Errorf("cannot configure site %s: %w", s.Name, err)
		}
	}
	a.askSites(c.Context(), hub)
	if sites, err = hubclient.List[api.FleetSite](c.Context(), hub, "/v1/sites", nil); err != nil {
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

func (a *application) planSite(ctx context.Context, hub *hubclient.Client, s api.FleetSite, admission *api.Admission,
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
		a.deferred = fmt.Errorf("cannot configure site %s: campaign %s has its order, with passwords that only %s can "+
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
		a.campaigns[s.Campaign] = a.campaigns[s.Campaign] || contradicts
	}
	switch {
	case len(s.Drift) > 0 && !a.overwrite:
		if len(lines) > 0 {
			a.withheld = append(a.withheld, s.Name)
		}
		lines = []string{"skipped, because it has changed " + strings.Join(s.Drift, ", ") + "; see --overwrite"}
	case len(s.Drift)+len(lines) == 0 && s.Campaign == "":
		return nil
	case len(lines) == 0 && s.Campaign != "" && a.out == "":
		lines = []string{"campaign " + s.Campaign + " has this order"}
	case admission.Plan != nil && admission.Plan.Machine != "":
		lines = []string{"skipped, because its installation is incomplete; repeat roost site install"}
	case admission.Plan != nil:
		lines = []string{"skipped, because it is not installed; see roost site add --config"}
	case admission.Unconfirmed && tag != nil:
		lines = []string{"skipped, because it may get no passwords before roost fleet confirm"}
	case s.State == api.SiteOffline && a.out == "":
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
		if err := tree.Validate(want); err != nil && !a.skipChecks {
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
		a.orders = append(a.orders, plannedOrder{api.SiteOrder{
			DocumentHeader: hub.Fleet.Header(last.Version, time.Now()), Site: admission.Site, Config: config,
			Name: admission.Name, Group: admission.Group, Overwrite: a.overwrite, PasswordTag: tag,
		}, s, want})
		if err := sealPasswords(ctx, hub, &a.orders[len(a.orders)-1].SiteOrder, admission, want); err != nil {
			a.deferred = fmt.Errorf("cannot configure site %s: %w", s.Name, err)
		}
	}
	if contradicts {
		lines = append(lines, "aborts campaign "+s.Campaign+", which has another order")
	}
	a.changes[s.Name] = lines
	return nil
}

// print shows sites with equal changes together.
func (a *application) print(w io.Writer, format string) error {
	type entry struct {
		Sites   []string `json:"sites"`
		Changes []string `json:"changes"`
	}
	plan, sites := []entry{}, map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(a.changes)) {
		text := strings.Join(display.Lines(a.changes[name], cli.Printable), "\n")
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

// sign signs the orders, and writes them to files if that was requested.
func (a *application) sign(hub *hubclient.Client) (request api.CampaignRequest, err error) {
	for _, o := range a.orders {
		signed, err := charter.Sign(&o.SiteOrder, hub.Key)
		if err != nil {
			return request, err
		}
		if request.Orders = append(request.Orders, *signed); a.out == "" {
			continue
		}
		documents := hub.Fleet.Documents
		documents.Admission, documents.Order = o.site.Documents.Admission, signed
		text, err := json.Marshal(documents)
		if err = errors.Join(err, filesystem.MkdirAll(a.out, 0o700)); err == nil {
			err = filesystem.WriteFile(filepath.Join(a.out, o.site.Name+".order"), text, 0o600)
		}
		if err != nil {
			return request, fmt.Errorf("cannot write order: %w", err)
		}
	}
	return request, nil
}
