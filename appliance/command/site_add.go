package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/cli"
	"roost/appliance/command/ledger"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/sitelist"
	"roost/appliance/fleet/tree"
	"roost/appliance/hub/hubclient"
	"roost/appliance/setup"
	"roost/appliance/spec/patch"
	"roost/appliance/trust"
)

// addition is one run of roost site add.
type addition struct {
	defaults      sitelist.Site
	csv, config   string
	dryRun, again bool

	files    tree.Tree
	withheld map[string]bool // sections of the configuration that have passwords
}

// addedSite is a row of the output.
type addedSite struct {
	Name    string `json:"name"`
	Group   string `json:"group"`
	Address string `json:"address,omitempty"`
	Result  string `json:"result"` // added, updated or installed

	site    *ledger.Site
	labels  map[string]string
	warning string // a sentence on its plan, or ""
}

func siteAddCommand() *cobra.Command {
	a := addition{withheld: map[string]bool{}}
	c := &cobra.Command{
		Use:   "add [NAME]",
		Short: "Plan sites that are installed through the hub",
		Long: "Create a site's root key, and add the site to the fleet with the plan of its installation. The fleet " +
			"keeps the root key, encrypted for its recovery keys.\n\n" +
			"A CSV file has the column name, and any of group, serial, address, gateway, dns, disk, wipe, personality, " +
			"comment and label.NAME. The flags apply where a cell is empty. No site is added unless all are valid.\n\n" +
			"Repeating the command replaces the plan of a site, and skips one that is installed.",
		Example: "  roost site add berlin-1 --group shops --config fleet\n  roost site add --csv shops.csv --config fleet",
		Args:    cli.AtMostOne,
	}
	format := cli.OutputFlag(c)
	f := c.Flags()
	plan := &a.defaults.Plan
	f.StringVar(&a.csv, "csv", "", "add the sites in this CSV `file`")
	f.StringVar(&a.config, "config", "", "`directory` with the sites' configuration, as for roost fleet apply")
	f.StringVar(&a.defaults.Group, "group", "", "group of the site")
	f.StringToStringVar(&a.defaults.Labels, "label", nil, "label of the site, as NAME=VALUE")
	f.StringVar(&plan.Serial, "serial", "", "serial number that the machine must report")
	f.StringVar(&plan.Address, "address", "", "address with prefix length (default: keep the one from DHCP)")
	f.StringVar(&plan.Gateway, "gateway", "", "default gateway (default: the one from DHCP)")
	f.StringSliceVar(&plan.DNS, "dns", nil,
		"name servers, unless the configuration has some (default: those from DHCP)")
	f.StringVar(&plan.Disk, "disk", "", "disk to install to (default: the smallest that is large enough)")
	f.BoolVar(&plan.Wipe, "wipe", false, "install even if the disk contains data, and erase that data")
	f.StringVar((*string)(&plan.Personality), "personality", "all-in-one",
		"personality of the host: all-in-one, or controller to run no VMs")
	f.BoolVar(&a.again, "again", false, "use the name of a site that was removed in the last 30 days for a new one")
	f.BoolVar(&a.dryRun, "dry-run", false, "only validate the sites")
	c.RunE = func(c *cobra.Command, args []string) error {
		rows, err := a.read(c, args)
		if err != nil {
			return err
		}
		return withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
			return a.run(c, hub, rows, *format)
		})(c, args)
	}
	return c
}

func (a *addition) read(c *cobra.Command, args []string) (rows []sitelist.Site, err error) {
	if (a.csv == "") == (len(args) == 0) || len(args) > 0 && strings.HasSuffix(args[0], ".csv") {
		return nil, cli.Usage(c, errors.New("want the name of a site, or --csv FILE"))
	}
	if a.config != "" {
		a.files, err = tree.Read(os.DirFS(a.config))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", a.config, err)
		}
	}
	if a.csv == "" {
		a.defaults.Name = args[0]
		if a.defaults.Validate() != nil {
			return nil, cli.Usage(c, a.defaults.Validate())
		}
		return []sitelist.Site{a.defaults}, nil
	}
	file, err := os.Open(a.csv)
	if err != nil {
		return nil, fmt.Errorf("cannot read the list of sites: %w", err)
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, sitelist.MaxBytes+1))
	var list sitelist.List
	if err == nil {
		list, err = sitelist.Parse(text, a.defaults)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", a.csv, err)
	}
	for _, warning := range list.Warnings {
		fmt.Fprintln(c.ErrOrStderr(), "Warning:", warning)
	}
	return list.Sites, nil
}

func (a *addition) run(c *cobra.Command, hub *hubclient.Client, rows []sitelist.Site, format string) error {
	listed, err := hubclient.List[api.FleetSite](c.Context(), hub, "/v1/sites", nil)
	if err = cmp.Or(ledger.CheckCharterAdmin(hub), err); err != nil {
		return err
	}
	known, err := readAdmitted(c.Context(), hub, listed, rows)
	if err != nil {
		return err
	}
	var sites []*addedSite
	for _, row := range rows {
		added, err := openOrCreate(hub, row, known)
		if err != nil {
			return err
		}
		sites = append(sites, added)
	}
	if err := a.planAll(c.Context(), sites, rows); err != nil {
		return err
	}
	a.warnOfGroups(c, listed, rows)
	t := cli.Table{Head: []string{"NAME", "GROUP", "ADDRESS", "RESULT"}, Value: sites}
	for _, s := range sites {
		t.Rows = append(t.Rows, []string{s.Name, s.Group, dash(s.Address), s.Result})
		if s.warning != "" {
			fmt.Fprintln(c.ErrOrStderr(), "Warning:", s.warning)
		}
	}
	if !a.dryRun {
		if err := saveAdded(c.Context(), sites); err != nil {
			return err
		}
	}
	err = t.Print(c.OutOrStdout(), format)
	if len(a.withheld) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "These sections have passwords, and wait for roost fleet apply after the "+
			"installation: %s.\n", strings.Join(slices.Sorted(maps.Keys(a.withheld)), ", "))
	}
	if a.dryRun {
		fmt.Fprintln(c.ErrOrStderr(), "This was a dry run; nothing was changed.")
	} else if i := slices.IndexFunc(sites, func(s *addedSite) bool { return s.Result == "added" }); i >= 0 {
		fmt.Fprintf(c.ErrOrStderr(), "Next, write each site's medium: roost site medium hub:%s ISO %[1]s.iso\n",
			sites[i].Name)
	}
	return err
}

// readAdmitted returns the listed sites that rows name, with their admissions. Those of an entire fleet are large.
func readAdmitted(
	ctx context.Context, hub *hubclient.Client, listed []api.FleetSite, rows []sitelist.Site,
) (map[string]*api.FleetSite, error) {
	named := map[string]bool{}
	for _, row := range rows {
		named[row.Name] = true
	}
	known := map[string]*api.FleetSite{}
	for _, s := range listed {
		if named[s.Name] {
			known[s.Name] = &api.FleetSite{}
		}
	}
	errs := eachConcurrently(slices.Collect(maps.Keys(known)), func(name string) error {
		return hub.Do(ctx, http.MethodGet, hubclient.SitePath(name)+"?orders=false", nil, known[name])
	})
	return known, cmp.Or(errs...)
}

// planAll plans the site of each row, and returns the first reasons why some cannot be added.
func (a *addition) planAll(ctx context.Context, sites []*addedSite, rows []sitelist.Site) error {
	removed := eachConcurrently(sites, func(s *addedSite) error { return a.checkRemoved(ctx, s) })
	var errs []error
	for i, row := range rows {
		if err := cmp.Or(removed[i], a.plan(sites[i], row)); err != nil && len(errs) < 20 {
			errs = append(errs, fmt.Errorf("cannot add site %s: %w", row.Name, err))
		}
	}
	return errors.Join(errs...)
}

// saveAdded sends the sites that are not installed to the hub. It begins no further one after a failure.
func saveAdded(ctx context.Context, sites []*addedSite) error {
	writer := ledger.NewWriter()
	var failed atomic.Bool
	return cmp.Or(eachConcurrently(sites, func(s *addedSite) error {
		if s.site.Plan == nil || failed.Load() {
			return nil
		}
		err := writer.Save(ctx, s.site)
		if err == nil && len(s.labels) > 0 {
			path := hubclient.SitePath(s.Name) + "/labels"
			err = s.site.Hub.Do(ctx, http.MethodPost, path, api.LabelChange{Set: s.labels}, nil)
		}
		if err != nil {
			failed.Store(true)
			return fmt.Errorf("cannot add site %s: %w; repeat the command to add the remaining sites", s.Name, err)
		}
		return nil
	})...)
}

// checkRemoved refuses a new site that would hide the root key and the backups of a removed one.
func (a *addition) checkRemoved(ctx context.Context, s *addedSite) error {
	if s.Result != "added" || a.again {
		return nil
	}
	former, err := hubclient.Get[api.FleetSite](ctx, s.site.Hub, hubclient.SitePath(s.Name)+removedQuery)
	if err != nil || charter.Content[api.Admission](former.Documents.Admission).Plan != nil {
		return nil
	}
	return fmt.Errorf("a removed site has this name; bring it back with roost fleet readmit %s, or export its root "+
		"key and add --again", s.Name)
}

// warnOfGroups names the new groups for which the configuration has no file, because they may be mistyped.
func (a *addition) warnOfGroups(c *cobra.Command, listed []api.FleetSite, rows []sitelist.Site) {
	known := map[string]bool{}
	for _, s := range listed {
		known[s.Group] = true
	}
	for _, row := range rows {
		if _, found := a.files["groups/"+row.Group+".yaml"]; !found && !known[row.Group] && a.files != nil {
			fmt.Fprintf(c.ErrOrStderr(), "Warning: Group %s is new, and has no file in %s.\n", row.Group, a.config)
		}
		known[row.Group] = true
	}
}

// openOrCreate returns the site of a row. A new one gets a root key.
func openOrCreate(hub *hubclient.Client, row sitelist.Site, known map[string]*api.FleetSite) (*addedSite, error) {
	out := &addedSite{Name: row.Name, Group: row.Group, Result: "added", labels: row.Labels}
	if listed, exists := known[row.Name]; exists {
		s, err := ledger.Open(hub, *listed, row.Name)
		out.site = s
		out.Result = "updated"
		if err == nil && s.Plan == nil {
			out.Group = s.Group
			out.Result = "installed"
		}
		return out, err
	}
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	root, err := trust.NewRoot(row.Name, key, time.Now())
	if err != nil {
		return nil, err
	}
	sealed, err := hub.Fleet.SealRootKey(key)
	if err != nil {
		return nil, err
	}
	text, err := trust.EncodeKey(key)
	out.site = &ledger.Site{Hub: hub, Entry: ledger.Entry{RootKey: string(text)}, Admission: &api.Admission{
		Name: row.Name, Root: root.RootPEM(), Plan: &api.SitePlan{}, Escrow: &api.SiteEscrow{RootKey: sealed},
		Unconfirmed: true,
	}}
	return out, err
}

// plan replaces the plan of a site that is not installed, and validates it. Its medium remains valid.
func (a *addition) plan(added *addedSite, row sitelist.Site) (err error) {
	s := added.site
	plan := row.Plan
	if s.Plan == nil {
		return nil
	}
	plan.Key = s.Plan.Key
	plan.Machine = s.Plan.Machine
	plan.Authority = s.Plan.Authority
	plan.Config = s.Plan.Config
	if a.files != nil {
		plan.Config, err = a.publicConfig(row)
		if err != nil {
			return err
		}
	} else if plan.Config != nil && s.Group != row.Group {
		return fmt.Errorf("it has the configuration of group %s; add --config", s.Group)
	}
	s.Group = row.Group
	s.Plan = &plan
	added.Address = plan.Address
	file, err := setup.SiteFileOf(s.Admission, s.Hub.Fleet.Charter.Admins, setup.AnyLease)
	if err == nil && plan.Address != "" {
		added.warning = setup.SettingsOf(file).HubWarning(s.Hub.Fleet.Charter.URLs)
	}
	return err
}

// publicConfig returns the configuration of a site without the sections that have passwords, because the thief of a
// medium can become its site.
func (a *addition) publicConfig(row sitelist.Site) (json.RawMessage, error) {
	config := maps.Clone(a.files.For(row.Group, row.Name))
	if err := tree.Validate(config); err != nil {
		return nil, err
	}
	for name, section := range config {
		if _, passwords := charter.Redact(patch.Object{name: section}); len(passwords) > 0 {
			a.withheld[name] = true
			delete(config, name)
		}
	}
	if len(config) == 0 {
		return nil, nil
	}
	return json.Marshal(config)
}
