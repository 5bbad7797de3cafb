package command

import (
	"context"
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
)

func updateStageCommand() *cobra.Command {
	var want api.StageRequest
	var wait cli.Wait
	var selector string
	var discard bool
	c := &cobra.Command{
		Use:   "stage [NAME:VERSION|DIGEST|DEPOT]",
		Short: "Download a release to the hosts ahead of its update, or show the progress",
		Long: "Download a release to the hosts ahead of its update. Without a release, show the progress.\n\n" +
			"Each host verifies the release and keeps it on its state partition, if enough of that remains free. " +
			"It writes no slot and does not restart. A later roost update start uses the copy, and deletes it. " +
			"A host keeps one release; staging another replaces it.",
		Args: cobra.MaximumNArgs(1),
		Example: "  roost update stage edge:2.0.0 --wait\n  roost update stage out/depot\n  roost update stage\n" +
			"  roost update stage --discard",
		ValidArgsFunction: cli.FirstArg(completeReleasesOrFiles),
	}
	format := cli.OutputFlag(c)
	f := c.Flags()
	f.StringVar(&selector, "release", "", "release in DEPOT: digest, version or NAME:VERSION (default: the newest)")
	f.StringSliceVar(&want.Only, "only", nil, "hosts to stage it on (default: all that an update would include)")
	cli.Offer(c, "only", completeHosts)
	f.BoolVar(&want.Force, "force", false, "allow an older version, or a different build of the running version")
	f.BoolVar(&want.ChangeRecipe, "change-recipe", false, "include hosts that run another recipe")
	f.BoolVar(&discard, "discard", false, "make all hosts stop staging, and delete what they have staged")
	var push pushOptions
	push.define(c)
	wait.Define(c, "wait until the downloads have ended, and fail if a host has not staged the release")
	c.MarkFlagsMutuallyExclusive("discard", "wait")
	c.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case discard && len(args) > 0:
			return cli.Usage(c, errors.New("want a release or --discard, not both"))
		case len(args) == 0 && slices.ContainsFunc([]string{"release", "only", "force", "change-recipe"}, f.Changed):
			return cli.Usage(c, errors.New("--release, --only, --force and --change-recipe need a release"))
		}
		if err := checkSelector(c, selector, append(args, "")[0]); err != nil {
			return err
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		var staging *api.Staging
		switch {
		case discard:
			staging, err = discardStaging(c, site)
		case len(args) > 0:
			staging, err = stageRelease(c, site, releaseArg{args[0], selector, push}, want)
		default:
			staging, err = site.Staging(c.Context())
		}
		if err != nil {
			return err
		}
		if len(args) > 0 && !wait.On {
			defer printWaitHint(c, site, api.OperationStageRelease, "")
		}
		return showStaging(c, &wait, site, staging, *format)
	}
	return c
}

func discardStaging(c *cobra.Command, site *client.Client) (*api.Staging, error) {
	staging, err := site.DiscardStaging(c.Context())
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(c.ErrOrStderr(), "Hosts that delete their staged release: %d\n", len(staging.Hosts))
	staging.Hosts = staging.Hosts[:0]
	return staging, nil
}

func stageRelease(c *cobra.Command, site *client.Client, arg releaseArg, want api.StageRequest) (*api.Staging, error) {
	hosts, _, err := site.Hosts(c.Context())
	if err != nil {
		return nil, err
	}
	if _, err := arg.inspect(c, site, hosts); err != nil {
		return nil, err
	}
	want.Release, err = arg.provide(c, site)
	if err != nil {
		return nil, err
	}
	return site.Stage(c.Context(), want)
}

// showStaging prints the state of hosts. With --wait, it first waits for their downloads, and returns an error if one
// has not staged its release.
func showStaging(c *cobra.Command, w *cli.Wait, site *client.Client, s *api.Staging, format string) error {
	if w.On {
		if err := awaitStaging(c, w, site, s); err != nil {
			return err
		}
	}
	t := cli.Table{Head: []string{"HOST", "RELEASE", "STATE", "DISK SPACE", "REASON"}, Value: s}
	var missing []string
	for _, h := range s.Hosts {
		size := "-"
		if h.Size > 0 {
			size = fmt.Sprintf("%d MiB", h.Size>>20)
		}
		release := h.Order.Name + " " + string(h.Order.Version)
		t.Rows = append(t.Rows, []string{h.Name, release, stagingStep(h, 1), size, dash(h.Note)})
		if h.State == api.StageFailed {
			missing = append(missing, h.Name)
		}
	}
	if err := t.Print(c.OutOrStdout(), format); err != nil || !w.On || len(missing) == 0 {
		return err
	}
	return fmt.Errorf("the release is not staged on %s; an update downloads it there", strings.Join(missing, ", "))
}

// stagingStep returns the state of a host, with the progress of a download rounded down to a multiple of step.
func stagingStep(h api.HostStaging, step int) string {
	if h.State == api.StageDownloading {
		return fmt.Sprintf("%s (%d %%)", h.State, h.Progress/step*step)
	}
	return h.State
}

// awaitStaging updates the hosts of s until none is waiting or downloading, and prints their progress.
func awaitStaging(c *cobra.Command, w *cli.Wait, site *client.Client, s *api.Staging) error {
	options := follow.Options{
		Subject:  "the staging",
		Hint:     fmt.Sprintf("roost update stage --wait%s waits for it again", cli.SiteFlag(c)),
		Timeout:  w.Timeout,
		MinPause: time.Second,
		MaxPause: listPause,
		Watch:    hostChanges(site, ""),
	}
	return follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		now, err := site.Staging(ctx)
		if err != nil {
			return follow.Progress{}, err
		}
		refreshStaging(s, now)
		progress := follow.Progress{Done: !slices.ContainsFunc(s.Hosts, isStaging)}
		for _, h := range s.Hosts {
			step := strings.TrimSuffix(stagingStep(h, 10)+": "+h.Note, ": ")
			progress.Steps = append(progress.Steps, h.Name+": "+step)
		}
		return progress, nil
	})
}

func isStaging(h api.HostStaging) bool {
	return h.State == api.StageWaiting || h.State == api.StageDownloading
}

// refreshStaging gives the hosts of s their current states. A host whose order has ended before its download has
// failed.
func refreshStaging(s, now *api.Staging) {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		at := slices.IndexFunc(now.Hosts, func(other api.HostStaging) bool { return other.Host == h.Host })
		switch {
		case at >= 0:
			*h = now.Hosts[at]
		case isStaging(*h):
			h.State = api.StageFailed
			h.Note = "the order was discarded, or the host was removed"
		}
	}
}
