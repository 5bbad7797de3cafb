package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
	"roost/images/bytesize"
)

// showUpdate prints an update. With --wait, it first waits until the update is done or paused, and returns an error if
// a host was not updated.
func showUpdate(c *cobra.Command, w *cli.Wait, site *client.Client, u *api.Update, format string) error {
	if w.On {
		ended, err := awaitUpdate(c, w, site, u.ID)
		if err != nil {
			return err
		}
		ended.Notes = u.Notes // with those that this program has added
		u = ended
	}
	if err := printUpdate(c, u, format); err != nil {
		return err
	}
	if w.On && !allHostsDone(u) {
		return unfinishedError(u)
	}
	if u.State == api.Paused && u.PausedBy == "" {
		fmt.Fprintln(c.ErrOrStderr(), cli.Printable(unfinishedError(u).Error()))
	}
	return nil
}

// awaitUpdate waits until an update is done or paused, printing the steps of every host.
func awaitUpdate(c *cobra.Command, w *cli.Wait, site *client.Client, id string) (*api.Update, error) {
	start := func(ctx context.Context) (int64, error) {
		_, revision, err := site.Updates(ctx)
		return revision, err
	}
	options := follow.Options{
		Subject: "update " + id,
		Hint: fmt.Sprintf("roost update status --wait%s   waits for it again\n"+
			"roost update abort%[1]s           aborts it", cli.SiteFlag(c)),
		Timeout:  w.Timeout,
		MaxPause: 2 * time.Second,
		Watch:    &follow.Watch{Site: site, Kind: "update", Start: start},
	}
	var u *api.Update
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		now, err := site.Update(ctx, id)
		if err != nil {
			return follow.Progress{}, err
		}
		u = now
		return updateProgress(u), nil
	})
	return u, err
}

func updateProgress(u *api.Update) follow.Progress {
	progress := follow.Progress{Done: u.State != api.Running}
	for _, h := range u.Hosts {
		progress.Steps = append(progress.Steps, h.Name+": "+updateStep(h))
	}
	if u.State == api.Running && u.Reason != "" {
		progress.Steps = append(progress.Steps, "update: "+waitReason(u))
	}
	return progress
}

// updateStep describes the progress of one host.
func updateStep(h api.HostUpdate) string {
	step := h.State
	if h.State == "running" {
		step = cmp.Or(map[api.UpdatePhase]string{
			api.UpdateFetched: "writing the slot", api.UpdateWritten: "verifying the slot",
			api.UpdateVerified: "preparing the restart", api.UpdateArmed: "restarting",
			api.UpdateTrial: "on trial", api.UpdateHealthy: "committing", api.UpdateCommitted: "committed",
			api.UpdateRollingBack: "rolling back", api.UpdateReturned: "rolling back",
		}[h.Phase], "starting")
	}
	if h.State == "done" && h.Saved > 0 {
		step += ", a delta saved " + bytesize.Decimal(h.Saved)
	}
	switch {
	case h.Note == "":
		return step
	case step == "starting":
		return "retrying: " + h.Note
	}
	return step + ": " + h.Note
}

// fetchUpdate fetches an update. With --wait, it outlasts an outage, because an update also restarts controllers.
func fetchUpdate(c *cobra.Command, w *cli.Wait, site *client.Client, id string) (*api.Update, error) {
	if !w.On {
		return site.Update(c.Context(), id)
	}
	var u *api.Update
	options := follow.Options{Timeout: w.Timeout}
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		var err error
		u, err = site.Update(ctx, id)
		return follow.Progress{Done: true}, err
	})
	return u, err
}

// allHostsDone reports whether an update is done on all its hosts.
func allHostsDone(u *api.Update) bool {
	return u.State == api.Done && !slices.ContainsFunc(u.Hosts, func(h api.HostUpdate) bool {
		return h.State != "done"
	})
}

// unfinishedError returns the error of an update that is not done on all its hosts, with the next commands.
func unfinishedError(u *api.Update) error {
	if u.State != api.Paused {
		return fmt.Errorf("update %s is %s: %s", u.ID, u.State, u.Reason)
	}
	if u.PausedBy != "" {
		return fmt.Errorf("update %s was paused by %s; roost update resume continues it", u.ID, u.PausedBy)
	}
	i := slices.IndexFunc(u.Hosts, func(h api.HostUpdate) bool { return h.State == "failed" })
	if i < 0 && u.Canary > 0 && !u.Soaked {
		return fmt.Errorf("update %s is paused: %s\n"+
			"  roost update resume   accepts that, and repeats the soak\n"+
			"  roost update undo     rolls the canaries back", u.ID, u.Reason)
	}
	if i < 0 {
		return fmt.Errorf("update %s is paused: %s; roost update resume retries", u.ID, u.Reason)
	}
	name := u.Hosts[i].Name
	return fmt.Errorf("update %s is paused: %s\n"+
		"  roost host show %s       shows the details\n"+
		"  roost update resume %s   retries, or skips a host that rejects the release\n"+
		"  roost update abort %s    aborts; hosts that are done stay updated", u.ID, u.Reason, name, u.ID, u.ID)
}
