package command

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/hub/hubclient"
)

// Fleet returns the roost fleet command.
func Fleet() *cobra.Command {
	c := cli.Noun("fleet", "Show and manage all sites of a fleet through its hub")
	cli.Group(c, "Monitor", fleetStatusCommand(), fleetSitesCommand(), fleetShowCommand(), fleetAppsCommand(),
		fleetFindCommand(), fleetOperationCommand())
	cli.Group(c, "Alarms", fleetAlarmsCommand(), fleetAcknowledgeCommand(), fleetShelveCommand(),
		fleetUnshelveCommand(), fleetReceiverCommand())
	cli.Group(c, "Manage sites", fleetApplyCommand(), fleetLabelCommand(), fleetReleaseCommand(), fleetPackageCommand(),
		fleetBackupsCommand(), fleetImportCommand(), fleetRemoveCommand(), fleetReadmitCommand())
	cli.Group(c, "Install", fleetMediumCommand(), fleetMachinesCommand(), fleetConfirmCommand(), fleetRootKeyCommand())
	cli.Group(c, "Access", fleetPersonCommand(), fleetSessionCommand(), fleetAuditCommand())
	return c
}

// selectFlag defines --select. If it is repeated, all selectors must match.
func selectFlag(c *cobra.Command) *string {
	var all []string
	selector := new(string)
	c.Flags().Func("select", "only sites that match a `selector`, such as group=shops,region=north,name=berlin-*",
		func(text string) error {
			if strings.TrimSpace(text) == "" { // an unset variable of a script must not select all sites
				return errors.New("want a selector")
			}
			all = append(all, text)
			*selector = strings.Join(all, ",")
			return nil
		})
	return selector
}

// countsOf formats numbers by their names, in the given order.
func countsOf[K ~string](counts map[K]int, order ...K) string {
	var parts []string
	for _, name := range order {
		if counts[name] > 0 {
			parts = append(parts, fmt.Sprint(counts[name], " ", name))
		}
	}
	return strings.Join(parts, ", ")
}

func severityCounts(counts map[api.Severity]int) string {
	return countsOf(counts, api.Critical, api.Major, api.Minor, api.Warning)
}

// alarmCounts is like [severityCounts], and adds the number of shelved alarms.
func alarmCounts(active map[api.Severity]int, shelved int) string {
	if shelved == 0 {
		return severityCounts(active)
	}
	return strings.TrimPrefix(fmt.Sprintf("%s, %d shelved", severityCounts(active), shelved), ", ")
}

func fleetStatusCommand() *cobra.Command {
	c := &cobra.Command{Use: "status", Short: "Count the fleet's sites, alarms and releases", Args: cli.Exact(0)}
	format := cli.OutputFlag(c)
	selector := selectFlag(c)
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		s, err := hubclient.Get[api.FleetStatus](c.Context(), hub, "/v1/status?select="+url.QueryEscape(*selector))
		if err != nil {
			return err
		}
		sites := countsOf(s.Sites, api.SiteConnected, api.SiteNoQuorum, api.SiteSilent, api.SiteOffline,
			api.SiteCalling, api.SitePlanned)
		t := cli.Table{Head: []string{"FLEET", s.Name}, Value: s}
		t.Rows = [][]string{{"sites", dash(sites)}, {"alarms", dash(alarmCounts(s.Active, s.Shelved))}}
		for _, k := range s.Kinds {
			name := k.Kind
			if k.IsCustom() {
				name += ": " + k.Title
			}
			counts := cmp.Or(severityCounts(k.Active), fmt.Sprint(k.Count, " ", k.Severity)) // a hub of release 0.4
			t.Rows = append(t.Rows, []string{"  " + name, counts})
		}
		if s.Unconfirmed > 0 {
			hint := fmt.Sprintf("sites: %d; roost fleet sites --select state=%s", s.Unconfirmed, api.SiteUnconfirmed)
			t.Rows = append(t.Rows, []string{api.SiteUnconfirmed, hint})
		}
		for _, r := range s.Releases {
			t.Rows = append(t.Rows, []string{r.String(), fmt.Sprint("sites: ", r.Sites)})
		}
		if s.Standby != "" {
			t.Rows = append(t.Rows, []string{"standby hub", s.Standby})
		}
		if !s.Backup.IsZero() {
			t.Rows = append(t.Rows, []string{"hub backup", ago(s.Backup)})
		}
		return t.Print(c.OutOrStdout(), *format)
	})
	return c
}

func fleetSitesCommand() *cobra.Command {
	c := &cobra.Command{Use: "sites", Short: "List the fleet's sites", Args: cli.Exact(0)}
	format := cli.WideFlag(c)
	selector := selectFlag(c)
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		sites, err := hubclient.List[api.FleetSite](c.Context(), hub, "/v1/sites", url.Values{"select": {*selector}})
		if err != nil {
			return err
		}
		if byName := api.NameSelector(*selector); len(sites) == 0 && byName != "" {
			printNotes(c, "no site has the label "+*selector+"; to search the names, use --select '"+byName+"'")
		}
		return fleetSitesTable(sites, sites...).Print(c.OutOrStdout(), *format)
	})
	return c
}

func fleetSitesTable(value any, sites ...api.FleetSite) cli.Table {
	t := cli.Table{
		Head: []string{
			"NAME", "GROUP", "STATE", "RELEASE", "ALARMS", "LAST SEEN", "DATA BACKUP", "NEWEST BACKUP", "HOSTS",
			"LABELS", "DRIFT", "NEXT STEP",
		},
		Wide: []string{"NEWEST BACKUP", "HOSTS", "LABELS", "DRIFT"}, Value: value,
	}
	if !slices.ContainsFunc(sites, func(s api.FleetSite) bool { return s.NextStep() != nil }) {
		t.Wide = append(t.Wide, "NEXT STEP")
	}
	for _, s := range sites {
		var releases, labels []string
		for _, r := range s.Releases {
			releases = append(releases, r.String())
		}
		for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
			labels = append(labels, key+"="+s.Labels[key])
		}
		state := s.State
		if s.WaitsFor == api.StepConfirmation {
			state += ", " + api.SiteUnconfirmed
		}
		next := cmp.Or(s.NextStep(), &api.SiteGuidance{})
		alarms := alarmCounts(s.Active, s.Shelved)
		if alarms == "" && s.State != api.SiteConnected {
			alarms = "unknown"
		}
		t.Rows = append(t.Rows, []string{
			s.Name, s.Group, state, dash(strings.Join(releases, ", ")), dash(alarms), ago(s.LastSeen),
			dataBackupAge(s.DataBackup), ago(s.NewestBackup), strconv.Itoa(s.Hosts), dash(strings.Join(labels, ",")),
			dash(strings.Join(s.Drift, ",")), dash(next.Command),
		})
	}
	return t
}

func fleetShowCommand() *cobra.Command {
	c := &cobra.Command{Use: "show NAME", Short: "Show the last report of a site", Args: cli.Exact(1)}
	format := cli.OutputFlag(c)
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		s, err := hubclient.Get[api.FleetSite](c.Context(), hub, hubclient.SitePath(args[0]))
		if err != nil {
			return err
		}
		summary := fleetSitesTable(s, s)
		t := cli.Table{Head: []string{"FIELD", "VALUE"}, Value: s}
		for i, name := range summary.Head {
			t.Rows = append(t.Rows, []string{strings.ToLower(name), summary.Rows[0][i]})
		}
		if next := s.NextStep(); next != nil {
			t.Rows = append(t.Rows, []string{"", next.Text + "."})
		}
		for _, l := range s.DiagnosticLinks {
			text := fmt.Sprintf("connected %s; --site hub:%s/%s reaches it", ago(l.Since), s.Name, l.Name)
			t.Rows = append(t.Rows, []string{l.Name + " without quorum", text})
		}
		if r := s.Report; r != nil {
			t.Rows = append(t.Rows, []string{"charter", charterState(r, hub.Fleet.Charter)})
			t.Rows = append(t.Rows, reportRows(r)...)
		}
		query := url.Values{"select": {"name=" + s.Name}, "all": {"true"}}
		alarms, err := hubclient.List[api.FleetAlarm](c.Context(), hub, "/v1/alarms", query)
		if err != nil {
			return err
		}
		for _, a := range alarms {
			if a.IsAbout(s.Name) {
				t.Rows = append(t.Rows, []string{string(a.Severity) + " alarm", a.Kind + ": " + fleetAlarmText(a)})
			}
		}
		return t.Print(c.OutOrStdout(), *format)
	})
	return c
}

func reportRows(r *api.FleetReport) [][]string {
	rows := [][]string{{"the hub may", dash(strings.Join(r.Allow, ", "))}}
	for i, task := range []*api.TaskStatus{r.Update, r.Configure} {
		if task != nil {
			rows = append(rows, []string{[]string{"last update", "last order"}[i],
				string(task.State) + " " + task.Reason})
		}
	}
	for _, a := range r.Applications {
		text := fmt.Sprintf("%s, %s", a.Condition(), a.Running)
		if a.Reason != "" {
			text += ": " + a.Reason
		}
		rows = append(rows, []string{"application " + a.Name, text})
	}
	for _, h := range r.Hosts {
		text := h.State
		if h.Running != nil {
			text += ", " + h.Running.String()
		}
		rows = append(rows, []string{"host " + h.Name, text})
	}
	return rows
}

func fleetLabelCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "label NAME KEY=VALUE...",
		Short: "Change the labels of a site",
		Long: "Set each KEY=VALUE, and remove each KEY-. Labels select sites and give no rights. Sites with the " +
			"label canary go first in a campaign.",
		Example: "  roost fleet label berlin-1 region=north canary=true\n  roost fleet label berlin-1 canary-",
		Args:    cli.Between(2, 65),
	}
	format := cli.OutputFlag(c)
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		change := api.LabelChange{Set: map[string]string{}}
		for _, word := range args[1:] {
			key, value, sets := strings.Cut(word, "=")
			if name, removes := strings.CutSuffix(word, "-"); removes && !sets {
				change.Remove = append(change.Remove, name)
			} else {
				change.Set[key] = value
			}
		}
		var s api.FleetSite
		if err := hub.Do(c.Context(), http.MethodPost, hubclient.SitePath(args[0])+"/labels", change, &s); err != nil {
			return err
		}
		t := fleetSitesTable(s, s)
		t.Wide = []string{
			"RELEASE", "ALARMS", "LAST SEEN", "DATA BACKUP", "NEWEST BACKUP", "HOSTS", "DRIFT", "NEXT STEP",
		}
		return t.Print(c.OutOrStdout(), *format)
	})
	return c
}

func fleetRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a site from the hub",
		Long: "Remove a site from the hub and close its link. For 30 days, roost fleet readmit undoes that, and " +
			"roost fleet backups has its backups. If the site " +
			"still exists, run roost site leave first: otherwise the fleet's people remain its operators, and it " +
			"learns of no further removals.",
		Args: cli.Exact(1),
	}
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		if s, err := hubclient.Get[api.FleetSite](c.Context(), hub, hubclient.SitePath(args[0])); err == nil {
			warnOfEscrow(c, s.Documents.Admission)
		}
		if err := cli.Confirm(c, *yes, "The hub will no longer reach site "+args[0]+". Remove it?"); err != nil {
			return err
		}
		return hub.Do(c.Context(), http.MethodDelete, hubclient.SitePath(args[0]), nil, nil)
	})
	return c
}

func fleetAuditCommand() *cobra.Command {
	c := &cobra.Command{Use: "audit", Short: "List the hub's audit log, newest first", Args: cli.Exact(0)}
	format := cli.WideFlag(c)
	limit := c.Flags().Int("limit", 100, "number of records to list")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		records := []api.Record{}
		for after := ""; len(records) < *limit; {
			page, err := hubclient.Get[api.HubPage[api.Record]](c.Context(), hub,
				fmt.Sprintf("/v1/audit?limit=%d&after=%s", *limit-len(records), url.QueryEscape(after)))
			if err != nil {
				return err
			}
			records = append(records, page.Items...)
			after = page.Next
			if after == "" {
				break
			}
		}
		t := cli.Table{
			Head: []string{"TIME", "ACTOR", "ACTION", "SUBJECT", "RESULT", "SOURCE", "DETAIL"},
			Wide: []string{"SOURCE", "DETAIL"}, Value: records,
		}
		for _, r := range records {
			t.Rows = append(t.Rows, []string{
				r.Time.Local().Format("2006-01-02 15:04"), r.Actor, r.Action, r.Subject, r.Result, dash(r.Source),
				dash(r.Detail),
			})
		}
		return t.Print(c.OutOrStdout(), *format)
	})
	return c
}
