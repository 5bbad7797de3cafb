package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
	"roost/appliance/trust"
)

// recoveryTimeout is how long a controller may take to restart as the only one.
const recoveryTimeout = 5 * time.Minute

// Quorum makes a remaining controller the only one of its site.
type Quorum struct {
	Lost        []string
	DryRun, Yes bool

	Root *trust.Authority
	Site *client.Client // authenticated with the root key
	// Direct probes the other members from this computer. It never uses the hub, which could fake or hide a response.
	Direct *client.Client
}

// Recover checks that no other controller is alive, asks the user, and returns when the controller is active.
func (r *Quorum) Recover(c *cobra.Command) error {
	ctx := c.Context()
	w := c.OutOrStdout()
	state, err := r.check(ctx, w)
	if err != nil {
		return err
	}
	if r.DryRun {
		fmt.Fprintf(w, "Nothing shows another controller alive. %s can continue the site.\n", cli.Printable(state.Name))
		return nil
	}
	if len(r.Lost) == 0 {
		return errors.New("cannot recover the quorum: make sure that the other members are powered off, and name " +
			"each with --lost; nothing was changed")
	}
	question := fmt.Sprintf("If another member still runs, the site splits in two. Is each of these powered off: %s?",
		strings.Join(r.Lost, ", "))
	if err := cli.Confirm(c, r.Yes, question); err != nil {
		return err
	}
	request := api.QuorumRecovery{Host: state.Host, Challenge: state.Challenge, PoweredOff: r.Lost}
	if err := r.Root.SignQuorumRecovery(&request); err != nil {
		return err
	}
	if _, err := r.Site.RecoverQuorum(ctx, request); errors.As(err, new(*api.Problem)) {
		return err
	} else if err != nil {
		return fmt.Errorf("cannot confirm the recovery: %w\nThe request may still take effect within 5 minutes. Keep "+
			"the other members off, and check roost site status", err)
	}
	fmt.Fprintf(w, "%s restarts its control plane.\n", cli.Printable(state.Name))
	if err := r.await(ctx, w, state); err != nil {
		return err
	}
	fmt.Fprint(w, afterRecovery(state.Name, cli.SiteFlag(c)))
	return nil
}

// afterRecovery returns the next steps. It names no host to forget, because --lost also has the members that work.
func afterRecovery(controller, siteFlag string) string {
	if strings.HasPrefix(siteFlag, " --site hub:") {
		siteFlag, _, _ = strings.Cut(siteFlag, "/") // only a controller without quorum can be selected
	}
	return cli.Printable(controller) + " is the only controller now. Power on the other members that still work, so " +
		"that they rejoin.\nForget only those that are lost for good:\n\n    roost host forget HOST" + siteFlag + "\n"
}

// check prints what the controller and this computer can find out about the other members. It returns the state of the
// controller unless one of them is alive.
func (r *Quorum) check(ctx context.Context, w io.Writer) (*api.QuorumState, error) {
	state, err := r.Site.QuorumState(ctx)
	if err != nil && r.Site != r.Direct {
		return nil, fmt.Errorf("%w\nWith a route to the remaining controller, --controller URL bypasses the hub", err)
	}
	if err != nil {
		return nil, err
	}
	if state.HasQuorum {
		return nil, fmt.Errorf("cannot recover the quorum: %s has quorum. If it has lost others just now, repeat "+
			"this in a minute; otherwise remove a lost controller with roost host forget", state.Name)
	}
	var names []string
	for _, other := range state.Others {
		names = append(names, other.Name)
	}
	fmt.Fprintln(w, cli.Printable(state.Name+" has no quorum. The other members are: "+strings.Join(names, ", ")+"."))
	dryRun := api.QuorumRecovery{Host: state.Host, PoweredOff: r.Lost, DryRun: true}
	var findings []string
	options := follow.Options{MinPause: time.Second}
	err = follow.Until(ctx, w, options, func(ctx context.Context) (follow.Progress, error) {
		checks, err := r.Site.RecoverQuorum(ctx, dryRun)
		if api.Busy.In(err) {
			return follow.Step("Waiting for the hosts to look for them."), nil
		}
		if err != nil {
			return follow.Failed(err), nil
		}
		findings = checks.Findings
		return follow.Progress{Done: true}, nil
	})
	if err != nil {
		return nil, err
	}
	for _, finding := range findings {
		fmt.Fprintln(w, "  "+cli.Printable(finding))
	}
	for _, other := range state.Others {
		if other.URL != "" && r.Direct.Responds(ctx, other.URL) {
			return nil, fmt.Errorf("cannot recover the quorum: %s responds to this computer at %s; repair the network "+
				"between the controllers, or power it off", other.Name, other.URL)
		}
	}
	return state, nil
}

// await waits until the controller is active, or has restarted with a failure.
func (r *Quorum) await(ctx context.Context, w io.Writer, before *api.QuorumState) error {
	options := follow.Options{
		Subject: "the recovery of " + before.Name,
		Hint:    "roost site status shows whether it has become the only controller",
		Timeout: recoveryTimeout,
	}
	return follow.Until(ctx, w, options, func(ctx context.Context) (follow.Progress, error) {
		state, err := r.Site.QuorumState(ctx)
		switch {
		case err != nil || state.Host != before.Host || state.Restarting:
			return follow.Progress{}, err
		case state.Failure != "":
			return follow.Failed(errors.New(state.Failure)), nil
		}
		return follow.Progress{Done: state.HasQuorum && len(state.Others) == 0}, nil
	})
}
