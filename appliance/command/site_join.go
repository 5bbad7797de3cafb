package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/spec"
	"roost/images"
)

// joining holds the flags of roost site join.
type joining struct {
	name, group, rate string
	moveTo, fleet     string
	yes               bool
	allow             []string
	heartbeat         cli.Duration
	offline, force    bool
	wait              cli.Wait
}

func siteJoinCommand() *cobra.Command {
	var j joining
	c := &cobra.Command{
		Use:   "join",
		Short: "Add the site to your fleet, change its membership, or move it",
		Long: "Sign the site's admission, send it to the hub, and make the site connect. You must be an admin of the " +
			"site and of the fleet's charter. On a member, it changes only what you name. It waits up to 30 " +
			"seconds for the link, and warns if there is none.\n\n" +
			"--move-to moves a member to another fleet, also through its present hub. You must be an admin of the " +
			"site and of that fleet's charter. The site stays in its fleet until the other hub has served it, and " +
			"gives up after 10 minutes. A join without --move-to cancels the move.\n\n" +
			"The site always sends reports. --allow lists what else the hub may do:\n\n" +
			"  update     start a newer signed release of the same recipe\n" +
			"  configure  deliver orders that an operator has signed\n" +
			"  people     deliver the signed list of people, who become operators\n" +
			"  reach      connect people to the API, Kubernetes and SSH\n" +
			"  backup     store encrypted backups",
		Example: "  roost site join --site berlin-1 --group shops\n" +
			"  roost site join --site hub:berlin-1 --allow reach,people\n" +
			"  roost site join --site hub:berlin-1 --move-to https://hub.example.net --fleet KEY",
		Args: cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	f := c.Flags()
	f.StringVar(&j.group, "group", "", "group of the site, which determines who has access")
	f.StringVar(&j.name, "as", "", "name of the site in the fleet (default: its own)")
	f.StringSliceVar(&j.allow, "allow", nil, "permissions of the hub (default: all)")
	f.Var(&j.heartbeat, "heartbeat", "interval of heartbeats, from 10s to 10m (default: 1m)")
	f.StringVar(&j.rate, "limit-rate", "", "bandwidth for releases and backups, such as 2Mbit")
	f.BoolVar(&j.offline, "offline", false, "never connect; orders and reports travel as files")
	f.BoolVar(&j.force, "force", false, "through the hub, make a change that only direct access can undo")
	f.StringVar(&j.moveTo, "move-to", "", "URL of the hub of another fleet, to which the site moves")
	f.StringVar(&j.fleet, "fleet", "", "public key of that fleet, as printed by roost hub charter")
	f.BoolVar(&j.yes, "yes", false, "do not ask for confirmation")
	c.MarkFlagsRequiredTogether("move-to", "fleet")
	c.MarkFlagsMutuallyExclusive("move-to", "offline")
	j.wait.Define(c, "wait until the site has its link, and fail otherwise")
	join := withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		defer site.Close()
		m, err := j.join(c, hub, own, site)
		if err == nil && !m.Offline && own.Call == nil {
			m, err = j.awaitLink(c, site, m)
		} else if err == nil && !m.Offline {
			m.Connected = true // the request has used the link
		}
		if err != nil {
			return err
		}
		return membershipTable(m).Print(c.OutOrStdout(), *format)
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		if !c.Flags().Changed("move-to") {
			return join(c, args)
		}
		m, err := j.move(c) // with direct access, it does not need the present hub
		if err != nil {
			return err
		}
		return membershipTable(m).Print(c.OutOrStdout(), *format)
	}
	return c
}

func (j *joining) join(
	c *cobra.Command, hub *hubclient.Client, own *client.Context, site *client.Client,
) (*api.FleetMembership, error) {
	m, err := site.Membership(c.Context())
	switch {
	case api.NotFound.In(err):
		m = &api.FleetMembership{Fleet: hub.Fleet.Charter.Fleet, Allow: api.HubPermissions()}
	case err != nil:
		return nil, err
	case !hub.Fleet.HadKey(m.Fleet):
		return nil, errors.New("cannot join fleet: the site is in another one; move it with --move-to and --fleet, " +
			"or leave that with roost site leave")
	}
	lockedOut := m.ProblemCode == api.CodeControllerRetired
	before := *m
	j.change(c, m)
	if own.Call != nil && !j.force && before.ClosesPath(m) { // before the hub admits the site
		return nil, errors.New("cannot change the membership through the hub: without the link, reach and people, " +
			"only direct access to the site could undo it; keep them, or add --force")
	}
	have := charter.Content[api.Admission](m.Documents.Admission)
	name := cmp.Or(j.name, have.Name, own.Site)
	group := cmp.Or(j.group, have.Group)
	if err := cmp.Or(charter.CheckName("site", name), charter.CheckName("group", group)); err != nil {
		return nil, cli.Usage(c, fmt.Errorf("%w; see --group and --as", err))
	}
	if m.Documents.Admission != nil && announceRetirement(c, site, peopleAt(hub.Fleet, m, group)) {
		if err := confirmOnTerminal(c, j.yes); err != nil { // before the hub can deliver the admission
			return nil, err
		}
	}
	known := m.Documents
	want := api.Admission{Root: own.Root, Name: name, Group: group}
	if known.Admission != nil { // only a member has a report
		want.Retired, err = retiredAuthorities(c, site)
		if err != nil {
			return nil, err
		}
	}
	m.Documents = hub.Fleet.Documents.NewerThan(hub.Fleet.Documents.Versions(), known.Versions())
	m.Documents.Admission = known.Admission
	listed, err := hubclient.Get[api.FleetSite](c.Context(), hub, hubclient.SitePath(name))
	last, invalid := hub.Admission(&listed, name)
	if err != nil || invalid != nil || last.Site != have.Site || name != have.Name || group != have.Group ||
		!slices.Equal(want.Retired, last.Retired) {
		after := have.Version
		newest := &have
		if invalid == nil && last.Version.Compare(after) > 0 { // from an earlier attempt or membership
			after = last.Version
			if last.Root == own.Root {
				newest = last
			}
		}
		want.Escrow = newest.Escrow
		want.Unconfirmed = newest.Unconfirmed
		m.Documents.Admission, err = hub.Admit(c.Context(), want, after)
		if err != nil {
			return nil, err
		}
	}
	if lockedOut && refusesMore(listed, want) && listed.ID == have.Site {
		if err := resetRetired(c, hub, name); err != nil {
			return nil, fmt.Errorf("cannot make the hub accept the site's controllers: %w", err)
		}
	}
	if hub.Fleet.People.Fleet == "" { // its signer is no longer an admin
		m.Documents.People = nil
	}
	if j.force {
		return site.ForceJoinFleet(c.Context(), m)
	}
	return site.JoinFleet(c.Context(), m)
}

// linkTimeout is how long roost site join waits for the link, unless --wait is set.
const linkTimeout = 30 * time.Second

// waitOptions describes the wait for a link.
func (j *joining) waitOptions(c *cobra.Command, subject string) follow.Options {
	options := follow.Options{
		Subject: subject,
		Hint:    "roost site membership" + cli.SiteFlag(c) + " shows the result",
		Timeout: linkTimeout,
	}
	if j.wait.On {
		options.Timeout = j.wait.Timeout
	}
	return options
}

// timedOut returns the error of a timeout with --wait, and otherwise prints it as a warning. A site may join before its
// uplink is ready.
func (j *joining) timedOut(c *cobra.Command, err error) error {
	if j.wait.On {
		return err
	}
	fmt.Fprintln(c.ErrOrStderr(), "Warning:", cli.Printable(err.Error()))
	return nil
}

// awaitLink returns the membership once the site has its link, or after the timeout.
func (j *joining) awaitLink(
	c *cobra.Command, site *client.Client, m *api.FleetMembership,
) (*api.FleetMembership, error) {
	if m.Connected {
		return m, nil
	}
	options := j.waitOptions(c, "the attempt to connect")
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		now, err := site.Membership(ctx)
		if err != nil {
			return follow.Progress{}, err
		}
		m = now
		return follow.Progress{Done: m.Connected}, nil
	})
	switch {
	case err == nil || c.Context().Err() != nil:
		return m, err
	case !follow.TimedOut(err): // the new membership may have ended the caller's access
		return m, j.timedOut(c, fmt.Errorf("the site has joined, but its link is not confirmed: %w", err))
	}
	return m, j.timedOut(c, fmt.Errorf("the site has joined, but has no link yet: %s; it keeps trying, and roost site "+
		"membership shows the result", cmp.Or(m.Problem, "it is still connecting")))
}

// retiredAuthorities asks the site for its retired controller CAs. The hub's list may be false.
func retiredAuthorities(c *cobra.Command, site *client.Client) ([]images.Digest, error) {
	signed, err := site.SignedReport(c.Context())
	if err != nil {
		return nil, err
	}
	var report api.FleetReport
	if err := json.Unmarshal(signed.Report, &report); err != nil {
		return nil, fmt.Errorf("cannot read the site's report: %w", err)
	}
	return report.Retired, nil
}

// change applies the flags that were given.
func (j *joining) change(c *cobra.Command, m *api.FleetMembership) {
	given := c.Flags().Changed
	if given("allow") {
		m.Allow = j.allow
	}
	if given("heartbeat") {
		m.HeartbeatSeconds = int(time.Duration(j.heartbeat) / time.Second)
	}
	if given("limit-rate") {
		m.Rate = spec.Rate(j.rate)
	}
	if given("offline") {
		m.Offline = j.offline
	}
	m.Connected = false
	m.Problem = ""
	m.Trial = nil
	m.Undone = ""
	m.MovingTo = ""
	m.MoveProblem = ""
}

func membershipTable(m *api.FleetMembership) cli.Table {
	fleet := charter.Content[api.Charter](m.Documents.Charter)
	admission := charter.Content[api.Admission](m.Documents.Admission)
	state := cmp.Or(m.Problem, "connecting")
	if m.Offline {
		state = "none"
	} else if m.Connected {
		state = "connected"
	}
	t := cli.Table{Head: []string{"FIELD", "VALUE"}, Value: m, Rows: [][]string{
		{"fleet", fleet.Name}, {"hub", strings.Join(fleet.URLs, ", ")}, {"name", admission.Name},
		{"group", admission.Group}, {"the hub may", dash(strings.Join(m.Allow, ", "))},
		{"heartbeat", api.HeartbeatInterval(m.HeartbeatSeconds).String()}, {"rate limit", dash(string(m.Rate))},
		{"link", state},
	}}
	for _, row := range [][]string{
		{"former URLs", strings.Join(m.FormerURLs, ", ")}, {"on trial", strings.Join(m.Trial, ", ")},
		{"undone", m.Undone}, {"moving to", m.MovingTo}, {"move", m.MoveProblem},
	} {
		if row[1] != "" {
			t.Rows = append(t.Rows, row)
		}
	}
	return t
}

func siteMembershipCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "membership", Short: "Show the site's fleet, and the state of its link to the hub", Args: cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		m, err := site.Membership(c.Context())
		if err != nil {
			return err
		}
		return membershipTable(m).Print(c.OutOrStdout(), *format)
	}
	return c
}

func siteLeaveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "leave",
		Short: "Take the site out of its fleet",
		Long: "Close the site's link to its hub, and remove the operators who came from the fleet. Afterwards only its " +
			"own operators can reach it, and only directly, so the command cannot be undone through the hub. The " +
			"hub lists it as silent until roost fleet remove.",
		Args: cli.Exact(0),
	}
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	c.RunE = func(c *cobra.Command, _ []string) error {
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		defer site.Close()
		if own.Call != nil {
			fmt.Fprintf(c.ErrOrStderr(), "Warning: This closes the path that you are using. Only direct access to "+
				"site %s can undo it.\n", own.Site)
		}
		if m, err := site.Membership(c.Context()); err == nil {
			warnOfEscrow(c, m.Documents.Admission)
		}
		announceRetirement(c, site, nil)
		err = cli.Confirm(c, *yes, "Site "+own.Site+" will no longer be reachable through the hub. Leave the fleet?")
		if err != nil {
			return err
		}
		m, err := site.LeaveFleet(c.Context())
		if err != nil {
			return err
		}
		a := charter.Content[api.Admission](m.Documents.Admission)
		_, err = fmt.Fprintf(c.OutOrStdout(), "Site %s has left the fleet. To delete it from the hub, run roost fleet "+
			"remove %[1]s.\nTo return, run roost site join --group %s directly at the site.\n",
			cli.Printable(a.Name), cli.Printable(a.Group))
		return err
	}
	return c
}
