package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/depotarg"
	"roost/images"
	"roost/images/depot"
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
			"a later update.\n\n" +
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
		site, err := connect(c)
		if err != nil {
			return err
		}
		for _, host := range want.Only { // check the names before copying a release
			if _, err := site.Host(c.Context(), host); err != nil {
				return err
			}
		}
		printNotes(c, serverNotes(c.Context(), site)...)
		if isDepot(args[0]) && !want.DryRun {
			if err := checkBeforeCopy(c, site, args[0], selector, want); err != nil {
				return err
			}
		}
		push.dryRun = want.DryRun
		if want.Release, err = releaseFor(c, site, args[0], selector, push); err != nil {
			return err
		}
		first := spreadNote(c.Context(), site, want.Release)
		printNotes(c, first)
		u, err := startUpdate(c, site, want)
		if err != nil {
			return err
		}
		printNotes(c, slices.DeleteFunc(slices.Clone(u.Notes), func(note string) bool { return note == first })...)
		if want.DryRun {
			return blockerTable(u).Print(c.OutOrStdout(), *format)
		}
		if len(u.LeftOut) > 0 {
			fmt.Fprintf(c.ErrOrStderr(), "Excluded because they run another recipe: %s\n",
				cli.Printable(u.LeftOutNames()))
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

// startUpdate sends the request. It repeats it without the fields that an earlier release refuses and does not need.
func startUpdate(c *cobra.Command, site *client.Client, want api.Update) (*api.Update, error) {
	if err := checkCephUpgrade(c.Context(), site, want.Release); err != nil {
		return nil, err
	}
	u, err := site.StartUpdate(c.Context(), want)
	switch {
	case !api.Invalid.In(err) || !strings.Contains(err.Error(), "unknown field"):
		return u, err
	case want.Release.Signers != nil || want.Release.Declaration.LoaderDigest() != "": // release 0.3 has all the rest
		want.Release.Signers = nil
		if d := want.Release.Declaration; d != nil {
			want.Release.Declaration = &images.Declaration{Series: d.Series, Features: d.Features, Addons: d.Addons}
		}
		return startUpdate(c, site, want)
	case want.Canary > 0 || want.SoakSeconds > 0:
		return nil, errors.New("cannot start update: the release on the active controller has no canaries; " +
			"update some hosts first with --only instead")
	case want.Now: // it has no window either
		want.Now = false
		return startUpdate(c, site, want)
	}
	want.Release.Declaration = nil
	return site.StartUpdate(c.Context(), want)
}

// checkBeforeCopy returns the site's refusal of a release that changes the series of a component, so that it is not
// copied over a slow link in vain.
func checkBeforeCopy(c *cobra.Command, site *client.Client, ref, selector string, want api.Update) error {
	hosts, _, err := site.Hosts(c.Context())
	restricts := func(h api.Host) bool { return len(h.AllSeries()) > 0 || h.StoresData() }
	if err != nil || !slices.ContainsFunc(hosts, restricts) {
		return nil // the copy reports an error with the next step
	}
	if want.Release, err = releaseFor(c, site, ref, selector, pushOptions{dryRun: true}); err != nil {
		return err
	}
	for _, h := range hosts {
		if (api.SiteData{Clustered: true, Series: h.AllSeries()}).Check(&want.Release, nil) != nil {
			want.DryRun = true
			_, err = startUpdate(c, site, want)
			return err
		}
	}
	return checkCephUpgrade(c.Context(), site, want.Release)
}

// checkCephUpgrade refuses a new major version of Ceph while a host cannot take part in its upgrade. The site cannot be
// relied on for that, because its active controller may run such a release.
func checkCephUpgrade(ctx context.Context, site *client.Client, release api.Release) error {
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return nil // the update fails too
	}
	return refuseCephUpgrade(hosts, sync.OnceValue(func() images.Version {
		if release.Declaration == nil {
			release.Declaration = declarationIn(ctx, site, release)
		}
		return release.SeriesOf(images.Ceph)
	}), func(running api.Release) images.Version { return cephIn(ctx, site, running) })
}

// refuseCephUpgrade returns an error if a host without support for upgrades has an earlier Ceph than the series to.
// installed returns the series in a release that declares none, or "".
func refuseCephUpgrade(hosts []api.Host, to func() images.Version, installed func(api.Release) images.Version) error {
	undeclared := map[images.Digest]images.Version{}
	for _, h := range hosts {
		r, from := h.Software.Running, cmp.Or(h.CephSeries(), api.FirstCephSeries)
		if !h.StoresData() || r != nil && r.Declaration.Has(images.FeatureCephUpgrade) || to() == "" {
			continue
		}
		if r != nil && h.CephSeries() == "" && to().Compare(from) > 0 {
			if undeclared[r.Digest] == "" {
				undeclared[r.Digest] = cmp.Or(installed(*r), from)
			}
			from = undeclared[r.Digest]
		}
		if to().Compare(from) > 0 {
			return &api.Problem{
				Kind:   api.Conflict,
				Detail: "cannot start update: the release on host " + h.Name + " cannot upgrade Ceph",
				Hint:   "first update it to a release with Ceph " + string(from) + " built by this version of roost",
			}
		}
	}
	return nil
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

// releaseFor resolves ref to a release in the site's depot. If ref names another depot, it first copies the release,
// unless this is a dry run.
func releaseFor(
	c *cobra.Command, site *client.Client, ref, selector string, o pushOptions,
) (out api.Release, err error) {
	name, version, named := strings.Cut(ref, ":")
	switch {
	case isDepot(ref):
		if o.dryRun {
			err := depotarg.WithRelease(c, ref, selector, func(r *depot.Release) error {
				d := r.Document
				out = api.Release{
					Digest: r.Manifest.Digest, Name: d.Name, Version: d.Version, Architecture: d.Architecture,
					Declaration: d.Declaration, Signers: api.SignersOf(d.Signers),
				}
				for _, gate := range d.Gates {
					if gate.Kind == "component" {
						out.Components = append(out.Components, gate.Name)
					}
				}
				return checkDeltaArchive(c.Context(), site, r, o.full)
			})
			return out, err
		}
		r, err := pushRelease(c, site, ref, selector, o)
		if err != nil {
			return api.Release{}, err
		}
		fmt.Fprintf(c.ErrOrStderr(), "%s %s is in the site's depot\n", r.Document.Name, r.Document.Version)
		return api.Release{Digest: r.Manifest.Digest, Declaration: r.Document.Declaration}, nil
	case named && name != "sha256":
		return api.Release{Name: name, Version: images.Version(version)}, nil
	}
	return api.Release{Digest: images.Digest(ref)}, nil
}

// checkDeltaArchive returns the error that a push would end with, if r is in an archive that has only a delta.
func checkDeltaArchive(ctx context.Context, site *client.Client, r *depot.Release, full bool) error {
	delta := r.OnlyDelta(ctx)
	if delta == nil {
		return nil
	}
	releases, err := site.Releases(ctx)
	has := func(digest images.Digest) bool {
		return slices.ContainsFunc(releases, func(x api.Release) bool { return x.Digest == digest })
	}
	switch {
	case err != nil || has(r.Manifest.Digest):
		return err
	case full:
		return delta.MissingImage()
	case !has(delta.Base):
		return delta.MissingBase()
	}
	return delta.Verify(ctx)
}

// isDepot reports whether ref names a depot, and not a release in the site's depot. NAME:VERSION and digests take
// precedence over files of the same name.
func isDepot(ref string) bool {
	if isPath(ref) {
		return true
	}
	kind, _, hasColon := strings.Cut(ref, ":")
	if kind == string(depot.KindLayout) || kind == string(depot.KindArchive) {
		return true
	}
	_, err := os.Stat(ref)
	return !hasColon && err == nil
}
