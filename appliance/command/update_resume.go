package command

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

func updateResumeCommand() *cobra.Command {
	var despite []string
	var skip api.SkipRequest
	c := &cobra.Command{
		Use:   "resume [UPDATE]",
		Short: "Resume a paused update, or one that waits for an alarm, its window or its soak",
		Long: "Resume a paused update. With --despite, an update that an alarm blocks continues although the alarm " +
			"is still active. roost update status shows the blocking alarm.\n\n" +
			"If a canary has paused the update, its present alarms are accepted, and the soak begins again.",
		Example: "  roost update resume\n  roost update resume --despite ceph-copies-missing\n" +
			"  roost update resume --now",
		Args: cobra.MaximumNArgs(1),
	}
	despiteFlag(c, &despite)
	c.Flags().BoolVar(&skip.Window, "now", false, "ignore the site's update window for the rest of the update")
	c.Flags().BoolVar(&skip.Soak, "skip-soak", false, "end the soak of the canaries")
	c.RunE = func(c *cobra.Command, args []string) error {
		return changeUpdate(c, args,
			"table", func(site *client.Client, ctx context.Context, id string) (*api.Update, error) {
				before, err := site.Update(ctx, id)
				if err != nil {
					return nil, err
				}
				if err := checkResume(ctx, site, before); err != nil {
					return nil, err
				}
				var u *api.Update
				if len(despite) > 0 {
					u, err = site.ContinueUpdate(ctx, id, despite)
				}
				if err == nil && (skip.Window || skip.Soak) {
					u, err = site.SkipUpdateWait(ctx, id, skip)
				}
				if err != nil {
					return nil, err
				}
				if u != nil && u.State != api.Paused {
					if slices.Equal(before.Despite, u.Despite) && before.Now == u.Now && before.Soaked == u.Soaked {
						printUnchanged(c, "update "+u.ID+" is already running with these options")
					}
					dropOverriddenReason(u)
					return u, nil
				}
				return site.ResumeUpdate(ctx, id)
			})
	}
	return c
}

// checkResume refuses to continue an update that skips a release of Roost. An earlier roost can start such an update,
// and an earlier controller resumes it.
func checkResume(ctx context.Context, site *client.Client, u *api.Update) error {
	if u.State == api.Done || u.Undoes != "" {
		return nil
	}
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(hosts, func(h api.Host) bool { return h.IsOutdated() }) {
		return nil
	}
	to, err := readFromRegistry(ctx, site, string(u.Release.Digest))
	if err != nil {
		return err
	}
	if err := checkSkippedRelease(hosts, &to); err != nil {
		return fmt.Errorf("%w; before that, end update %s with roost update abort", err, u.ID)
	}
	return nil
}

// dropOverriddenReason clears the reason of a running update if it names an alarm that the update ignores. The site
// replaces the reason only at the update's next step.
func dropOverriddenReason(u *api.Update) {
	if u.State == api.Running && slices.Contains(u.Despite, u.BlockedBy) {
		u.SetReason("", "")
	}
}
