package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"roost/appliance/api"
	"roost/appliance/client"
)

// waitFlag is the --wait flag of a verb: absent, without a limit (--wait), or with a timeout (--wait=20m or
// --wait 20m).
type waitFlag struct {
	on    bool
	limit time.Duration

	flags *pflag.FlagSet
	bare  bool // it was given without a value
	next  int  // index of the argument that follows it then
}

func (w *waitFlag) define(c *cobra.Command, help string) {
	w.flags = c.Flags()
	w.flags.VarPF(w, "wait", "", help+"; --wait 20m sets a timeout").NoOptDefVal = "true"
}

// takeTimeout returns the arguments without a duration that follows a bare --wait, which it takes as the timeout. The
// duration remains an argument if the verb needs it: a host may be named 2m.
func (w *waitFlag) takeTimeout(args []string, valid func([]string) bool) []string {
	if !w.bare || w.next >= len(args) {
		return args
	}
	rest := slices.Delete(slices.Clone(args), w.next, w.next+1)
	limit, err := time.ParseDuration(args[w.next])
	if err != nil || limit < 0 || !valid(rest) {
		return args
	}
	w.on, w.limit = limit > 0, limit
	return rest
}

// acceptTimeout makes a verb with a [waitFlag] accept --wait 20m, which pflag cannot parse for an optional value.
func acceptTimeout(c *cobra.Command) {
	flag := c.Flags().Lookup("wait")
	if flag == nil {
		return
	}
	w, check, run := flag.Value.(*waitFlag), c.Args, c.RunE
	valid := func(args []string) bool { return check(c, args) == nil }
	c.Args = func(c *cobra.Command, args []string) error {
		err := check(c, w.takeTimeout(args, valid))
		if err != nil && w.bare && w.next < len(args) {
			number := args[w.next]
			if n, _ := strconv.Atoi(number); n > 0 && valid(slices.Delete(slices.Clone(args), w.next, w.next+1)) {
				return fmt.Errorf("cannot use --wait %s: want a duration with a unit, such as --wait %[1]sm", number)
			}
		}
		return err
	}
	c.RunE = func(c *cobra.Command, args []string) error { return run(c, w.takeTimeout(args, valid)) }
}

// Type makes help texts show the flag without a value.
func (w *waitFlag) Type() string { return "bool" }

func (w *waitFlag) String() string {
	if w.limit > 0 {
		return w.limit.String()
	}
	return strconv.FormatBool(w.on)
}

func (w *waitFlag) Set(word string) (err error) {
	if w.bare = word == "true" && w.flags != nil; w.bare {
		w.next = w.flags.NArg()
	}
	if w.on, err = strconv.ParseBool(word); err == nil {
		return nil
	}
	if w.limit, err = time.ParseDuration(word); err != nil || w.limit < 0 {
		return errors.New("want a duration, for example --wait 20m, or --wait alone")
	}
	w.on = w.limit > 0
	return nil
}

// within returns a context that ends at the timeout, if there is one.
func (w *waitFlag) within(ctx context.Context) (context.Context, context.CancelFunc) {
	if w.limit > 0 {
		return context.WithTimeout(ctx, w.limit)
	}
	return ctx, func() {}
}

// show prints an update. With --wait, it first waits until the update has ended, and returns an error if a host was
// not updated.
func (w *waitFlag) show(c *cobra.Command, site *client.Client, u *api.Update, format string) error {
	if w.on {
		var err error
		if u, err = w.await(c, site, u.ID); err != nil {
			return err
		}
	}
	if err := printUpdate(c, u, format); err != nil {
		return err
	}
	if w.on && !everyHost(u) {
		return unfinished(u)
	}
	return nil
}

// await waits until an update is done or paused, printing every step of every host.
func (w *waitFlag) await(c *cobra.Command, site *client.Client, id string) (*api.Update, error) {
	ctx, cancel := w.within(c.Context())
	defer cancel()
	settled := errors.New("settled")
	shown, reason := map[string]string{}, ""
	var u *api.Update
	look := func() (err error) {
		if u, err = untilAnswered(ctx, c, func() (*api.Update, error) { return site.Update(ctx, id) }); err != nil {
			return err
		}
		for _, h := range u.Hosts {
			if step := updateStep(h); shown[h.Host] != step {
				shown[h.Host] = step
				fmt.Fprintf(c.ErrOrStderr(), "%s: %s\n", h.Name, step)
			}
		}
		if u.State == api.Running && u.Reason != "" && u.Reason != reason {
			fmt.Fprintf(c.ErrOrStderr(), "update: %s\n", Printable(u.Reason))
		}
		reason = u.Reason
		if u.State != api.Running {
			return settled
		}
		return nil
	}
	revision, err := untilAnswered(ctx, c, func() (int64, error) {
		_, revision, err := site.Updates(ctx)
		return revision, err
	})
	if err == nil {
		err = look()
	}
	if err == nil {
		err = site.Watch(ctx, revision, []string{"update"}, func(api.Event) error { return look() })
	}
	switch {
	case errors.Is(err, settled):
		return u, nil
	case c.Context().Err() != nil:
		fmt.Fprintf(c.ErrOrStderr(), "Update %s continues without this command.\n"+
			"  roost update status --wait%s   waits for it again\n"+
			"  roost update abort%[2]s           aborts it\n", id, ofSameSite(c))
	case ctx.Err() != nil:
		return nil, fmt.Errorf("timed out: update %[2]s is still running after %[1]s; "+
			"roost update status --wait%[3]s waits for it again", w.limit, id, ofSameSite(c))
	}
	return nil, err
}

// ofSameSite returns the --site flag that the next command needs to reach the same site.
func ofSameSite(c *cobra.Command) string {
	if f := c.Flag("site"); f != nil && f.Changed {
		return " --site " + f.Value.String()
	}
	return ""
}

func updateStep(h api.HostUpdate) string {
	switch {
	case h.Note != "" && h.Phase == "armed":
		return h.State + " " + h.Phase + ", " + h.Note
	case h.Note != "" && h.State == "skipped":
		return h.State + ": " + h.Note
	case h.Note != "":
		return h.State + ", retrying: " + h.Note
	}
	return h.State + " " + h.Phase
}

// ask fetches an update. With --wait, it retries until the site answers.
func (w *waitFlag) ask(c *cobra.Command, site *client.Client, id string) (*api.Update, error) {
	if !w.on {
		return site.Update(c.Context(), id)
	}
	return untilAnswered(c.Context(), c, func() (*api.Update, error) { return site.Update(c.Context(), id) })
}

// untilAnswered retries a request until the site answers, even with a refusal: an update also restarts controllers, and
// another one takes over.
func untilAnswered[T any](ctx context.Context, c *cobra.Command, ask func() (T, error)) (T, error) {
	for told := false; ; told = true {
		answer, err := ask()
		var refused *api.Problem
		passes := api.Busy.In(err) || api.Misdirected.In(err)
		if err == nil || errors.As(err, &refused) && !passes || ctx.Err() != nil {
			return answer, err
		}
		if !told {
			fmt.Fprintf(c.ErrOrStderr(), "%v\nRetrying until it answers.\n", err)
		}
		select {
		case <-ctx.Done():
			return answer, ctx.Err()
		case <-time.After(time.Second):
		}
	}
}
