package command

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images"
)

func updateStartCommand() *cobra.Command {
	var want api.Update
	var wait cli.Wait
	var selector string
	var soak time.Duration
	var push pushOptions
	c := &cobra.Command{
		Use:   "start NAME:VERSION|DIGEST|DEPOT",
		Short: "Roll out a release to the site: workers first, the active controller last",
		Long: "Roll out a release to the site: workers first, the active controller last.\n\n" +
			"The release can be in the site's depot (see roost release list) or in any other depot that this " +
			"computer can read. A release from another depot is first copied to the site's depot, so hosts need " +
			"no access to the source. If that depot contains several releases, the newest is used; use --release, or append " +
			":NAME:VERSION, to select another.\n\n" +
			"Hosts with an alarm are updated last, one at a time. The update waits while another restart could " +
			"take the last copy of some data offline, and reports the blocking alarm. Use --dry-run to see " +
			"blockers in advance. The update also waits for offline hosts; --despite host-offline leaves them for " +
			"a later update. The command first lists the defaults of the site that change with the release.\n\n" +
			"Hosts with Ceph are updated one at a time, and pods move to other nodes before each restart. If the " +
			"release has a newer minor version of Kubernetes or a newer series of Ceph or OpenStack, controllers " +
			"go first. A version that the stored data cannot change to is refused.\n\n" +
			"Hosts that run another recipe are excluded, unless --change-recipe switches them to the recipe of " +
			"the release.\n\n" +
			"If the site has an update window (updates.window), a host starts only if its expected duration fits " +
			"into it. With --canary, the other hosts wait until the first ones have run the release for the time " +
			"of --soak; a new alarm or a restart on a canary pauses the update.",
		Args: cli.Exact(1),
		Example: "  roost update start edge:2.0.0\n  roost update start out/depot --dry-run\n" +
			"  roost update start edge:2.0.0 --canary 1 --soak 2h\n" +
			"  roost update start kubernetes:1.0.0 --change-recipe --only worker-0\n" +
			"  roost update start archive:edge.roost:edge:2.0.0\n" +
			"  roost update start docker://registry.example/os/edge:2.0.0 --wait",
		ValidArgsFunction: cli.FirstArg(completeReleasesOrFiles),
	}
	format := cli.WideFlag(c)
	f := c.Flags()
	f.IntVar(&want.Parallelism, "parallelism", 1, "number of workers without Ceph to update at the same time")
	f.StringVar(&selector, "release", "", "release in DEPOT: digest, version or NAME:VERSION (default: the newest)")
	f.StringSliceVar(&want.Only, "only", nil, "hosts to update (default: all installed hosts)")
	cli.Offer(c, "only", completeHosts)
	f.BoolVar(&want.Force, "force", false,
		"allow a downgrade to an older version, or a different build of the version that a host runs")
	f.BoolVar(&want.ChangeRecipe, "change-recipe", false,
		"switch hosts that run another recipe to the recipe of the release")
	f.BoolVar(&want.NoWayBack, "no-way-back", false,
		"accept a new major version of Ceph: an outage, and no rollback after roost update finish")
	f.BoolVar(&want.Now, "now", false, "ignore the site's update window")
	f.IntVar(&want.Canary, "canary", 0, "number of hosts to update first and watch (default with --soak: 1)")
	f.Var((*cli.Duration)(&soak), "soak",
		"time for which the canaries must run without a fault (default with --canary: 1h)")
	f.BoolVarP(&want.DryRun, "dry-run", "n", false, "only show the blockers and the expected times of each host")
	despiteFlag(c, &want.Despite)
	push.define(c)
	wait.Define(c, "wait until the update is done or paused, and fail if a host was not updated")
	c.MarkFlagsMutuallyExclusive("dry-run", "wait")
	c.RunE = func(c *cobra.Command, args []string) error {
		if want.Parallelism < 0 || want.Parallelism > api.MaxParallelism {
			return cli.Usage(c, fmt.Errorf("--parallelism must be between 1 and %d", api.MaxParallelism))
		}
		if want.Canary < 0 || f.Changed("soak") && (soak < time.Second || soak > api.MaxSoak) {
			return cli.Usage(c, fmt.Errorf("--canary must not be negative, and --soak must be between 1s and %dh",
				api.MaxSoak/time.Hour))
		}
		want.SoakSeconds = int(soak / time.Second)
		if err := checkSelector(c, selector, args[0]); err != nil {
			return err
		}
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		u, err := startUpdate(c, own, site, releaseArg{args[0], selector, push}, want)
		if err != nil {
			return err
		}
		if want.DryRun {
			return blockerTable(u).Print(c.OutOrStdout(), *format)
		}
		if len(u.LeftOut) > 0 {
			fmt.Fprintf(c.ErrOrStderr(), "Excluded because they run another recipe: %s\n",
				cli.Printable(u.LeftOutNames()))
			fmt.Fprintf(c.ErrOrStderr(), "Update them after this update, as in: roost update start %s:%s%s\n",
				cli.Printable(u.LeftOut[0].Recipe), u.Release.Version, cli.SiteFlag(c))
		}
		if !wait.On {
			printWaitHint(c, site, api.OperationUpdate, "")
		}
		return showUpdate(c, &wait, site, u, *format)
	}
	return c
}

func checkSelector(c *cobra.Command, selector, ref string) error {
	if selector != "" && !isDepot(ref) {
		return cli.Usage(c, fmt.Errorf("--release selects a release in a depot, but %s is no depot", ref))
	}
	return nil
}

// startUpdate starts or plans an update. It prints the notes on its consequences before it copies the release.
func startUpdate(
	c *cobra.Command, own *client.Context, site *client.Client, arg releaseArg, want api.Update,
) (*api.Update, error) {
	ctx := c.Context()
	for _, host := range want.Only { // check the names before copying a release
		if _, err := site.Host(ctx, host); err != nil {
			return nil, err
		}
	}
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	to, err := arg.inspect(c, site, hosts)
	if err != nil {
		return nil, err
	}
	if err := checkBeforeCopy(ctx, site, hosts, to, want); err != nil {
		return nil, err
	}
	var notes []string
	if to.BuiltBy() >= images.CurrentLevel && !allCurrent(hosts) {
		notes, err = migrationNotes(c, own, site, hosts)
		if err != nil {
			return nil, err
		}
	}
	printNotes(c, notes...)
	if want.DryRun {
		want.Release, err = arg.describe(c, site, hosts, to)
	} else {
		want.Release, err = arg.provide(c, site)
	}
	if err != nil {
		return nil, err
	}
	u, err := site.StartUpdate(ctx, want)
	if err != nil {
		return nil, err
	}
	printNotes(c, u.Notes...)
	u.Notes = append(notes, u.Notes...)
	return u, nil
}

// checkBeforeCopy returns the site's refusal of a release that cannot start with the data of a component, so that it
// is not copied over a slow link in vain.
func checkBeforeCopy(
	ctx context.Context, site *client.Client, hosts []api.Host, to api.Release, want api.Update,
) error {
	refuses := func(h api.Host) bool {
		for component, series := range h.AllSeries() {
			if to.Declaration.CheckData(component, series) != nil {
				return true
			}
		}
		return false
	}
	if want.DryRun || !slices.ContainsFunc(hosts, refuses) {
		return nil
	}
	want.Release = readableBy(hosts, to)
	want.DryRun = true
	if _, err := site.StartUpdate(ctx, want); api.Conflict.In(err) {
		return err
	}
	return nil // the update itself reports any other error
}

// blockerTable lists the blockers, warnings and expected times that a dry run found for each host.
func blockerTable(u *api.Update) cli.Table {
	t := cli.Table{Head: []string{"HOST", "RELEASE", "BLOCKERS", "START", "DURATION"}, Value: u}
	for _, h := range u.Hosts {
		blockers := "none"
		if h.Note != "" {
			blockers = cli.Printable(h.Note)
		}
		t.Rows = append(t.Rows, []string{h.Name, u.Title(), blockers, startOf(h), durationOf(h)})
	}
	for _, h := range u.LeftOut {
		t.Rows = append(t.Rows, []string{h.Name, "-", "excluded: runs recipe " + h.Recipe, "-", "-"})
	}
	return t
}
