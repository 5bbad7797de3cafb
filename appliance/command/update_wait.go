package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/sleep"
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

// awaitUpdate waits until an update is done or paused, printing every step of every host.
func awaitUpdate(c *cobra.Command, w *cli.Wait, site *client.Client, id string) (*api.Update, error) {
	ctx, cancel := w.WithTimeout(c.Context())
	defer cancel()
	errStopped := errors.New("update stopped")
	shown, reason := map[string]string{}, ""
	var u *api.Update
	poll := func() (err error) {
		u, err = retryUntilResponse(ctx, c, func() (*api.Update, error) { return site.Update(ctx, id) })
		if err != nil {
			return err
		}
		for _, h := range u.Hosts {
			if step := updateStep(h); shown[h.Host] != step {
				shown[h.Host] = step
				fmt.Fprintf(c.ErrOrStderr(), "%s: %s\n", h.Name, step)
			}
		}
		if u.State == api.Running && u.Reason != "" && u.Reason != reason {
			fmt.Fprintf(c.ErrOrStderr(), "update: %s\n", waitReason(u))
		}
		reason = u.Reason
		if u.State != api.Running {
			return errStopped
		}
		return nil
	}
	revision, err := retryUntilResponse(ctx, c, func() (int64, error) {
		_, revision, err := site.Updates(ctx)
		return revision, err
	})
	if err == nil {
		err = poll()
	}
	if err == nil {
		err = site.Watch(ctx, revision, []string{"update"}, func(api.Event) error { return poll() })
	}
	switch {
	case errors.Is(err, errStopped):
		return u, nil
	case c.Context().Err() != nil:
		fmt.Fprintf(c.ErrOrStderr(), "Update %s continues without this command.\n"+
			"  roost update status --wait%s   waits for it again\n"+
			"  roost update abort%[2]s           aborts it\n", id, siteFlag(c))
	case ctx.Err() != nil:
		return nil, fmt.Errorf("timed out: update %[2]s is still running after %[1]s; "+
			"roost update status --wait%[3]s waits for it again", w.Timeout, id, siteFlag(c))
	}
	return nil, err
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
		step += ", a delta saved " + cli.Size(h.Saved)
	}
	switch {
	case h.Note == "":
		return step
	case step == "starting":
		return "retrying: " + h.Note
	}
	return step + ": " + h.Note
}

// fetchUpdate fetches an update. With --wait, it retries until the site responds.
func fetchUpdate(c *cobra.Command, w *cli.Wait, site *client.Client, id string) (*api.Update, error) {
	if !w.On {
		return site.Update(c.Context(), id)
	}
	return retryUntilResponse(c.Context(), c, func() (*api.Update, error) { return site.Update(c.Context(), id) })
}

// retryUntilResponse retries a request until the site responds, even with an error. An update also restarts
// controllers, so the site can be unavailable during a failover.
func retryUntilResponse[T any](ctx context.Context, c *cobra.Command, request func() (T, error)) (T, error) {
	for warned := false; ; warned = true {
		response, err := request()
		var problem *api.Problem
		transient := api.Busy.In(err) || api.Misdirected.In(err)
		if err == nil || errors.As(err, &problem) && !transient {
			return response, err
		}
		if ctx.Err() != nil {
			return response, ctx.Err()
		}
		if !warned {
			fmt.Fprintf(c.ErrOrStderr(), "%v\nRetrying until the site responds.\n", err)
		}
		if !sleep.For(ctx, time.Second) {
			return response, ctx.Err()
		}
	}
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
