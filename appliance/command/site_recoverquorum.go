package command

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

// quorumRecovery is one run of roost site recover-quorum.
type quorumRecovery struct {
	flags       rootFlags
	controller  string
	lost        []string
	dryRun, yes bool

	root *trust.Authority
	site *client.Client // authenticated with the root key
}

func siteRecoverQuorumCommand() *cobra.Command {
	var r quorumRecovery
	c := &cobra.Command{
		Use:   "recover-quorum",
		Short: "Continue a site with one controller after the loss of the others",
		Long: "Make a remaining controller the only one of a site that has lost quorum for good. It continues with " +
			"its copy of the site's records, in which the last changes may be missing. This needs the site's root " +
			"key, and a direct connection to the controller.\n\n" +
			"The controller refuses while a host, a BMC or the hub shows another controller alive. They cannot prove " +
			"that one is off, so name each lost controller and witness with --lost, and confirm that it is. If one " +
			"still runs behind a network fault, the site splits in two.",
		Example: "  roost site recover-quorum --root-key mysite/root.key --dry-run\n" +
			"  roost site recover-quorum --root-key mysite/root.key --lost controller-1,controller-2",
		Args: cli.Exact(0),
		RunE: func(c *cobra.Command, _ []string) error { return r.run(c) },
	}
	r.flags.define(c)
	f := c.Flags()
	f.StringVar(&r.controller, "controller", "",
		"`URL` of the remaining controller, such as https://10.77.0.3:7443 (default: the first that responds)")
	f.StringSliceVar(&r.lost, "lost", nil, "`names` of all other controllers and witnesses, which must be powered off")
	f.BoolVar(&r.dryRun, "dry-run", false, "only run the checks")
	f.BoolVar(&r.yes, "yes", false, "confirm that the lost hosts are powered off, without a question")
	return c
}

func (r *quorumRecovery) run(c *cobra.Command) error {
	if !r.flags.given() {
		return cli.Usage(c, errors.New("want --root-key FILE, or --recovery-key FILE if a fleet keeps the root key"))
	}
	if err := r.connect(c); err != nil {
		return err
	}
	defer r.site.Close()
	ctx, w := c.Context(), c.OutOrStdout()
	state, err := r.check(ctx, w)
	if err != nil {
		return err
	}
	if r.dryRun {
		fmt.Fprintf(w, "Nothing shows another controller alive. %s can continue the site.\n", cli.Printable(state.Name))
		return nil
	}
	if len(r.lost) == 0 {
		return errors.New("cannot recover the quorum: make sure that the other members are powered off, and name " +
			"each with --lost; nothing was changed")
	}
	question := fmt.Sprintf("If another member still runs, the site splits in two. Is each of these powered off: %s?",
		strings.Join(r.lost, ", "))
	if err := cli.Confirm(c, r.yes, question); err != nil {
		return err
	}
	request := api.QuorumRecovery{Host: state.Host, Challenge: state.Challenge, PoweredOff: r.lost}
	if err := r.root.SignQuorumRecovery(&request); err != nil {
		return err
	}
	if _, err := r.site.RecoverQuorum(ctx, request); err != nil {
		return err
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
	return cli.Printable(controller) + " is the only controller now. Power on the other members that still work, so " +
		"that they rejoin.\nForget only those that are lost for good:\n\n    roost host forget HOST" + siteFlag + "\n"
}

// connect opens the root key, and creates a client that authenticates with it.
func (r *quorumRecovery) connect(c *cobra.Command) error {
	own, err := r.flags.context(c)
	if err != nil {
		return err
	}
	if own.Call != nil && r.controller == "" {
		return cli.Usage(c, errors.New("want --controller URL: the hub reaches only an active controller"))
	}
	key, err := r.flags.open(c, own)
	if err != nil {
		return err
	}
	if r.root, err = trust.OpenAuthority([]byte(own.Root), key); err != nil {
		return err
	}
	text, err := trust.EncodeKey(key)
	if err != nil {
		return err
	}
	asRoot := &client.Context{
		Site: own.Site, URL: own.URL, Controllers: own.Controllers, Retired: own.Retired,
		Root: own.Root, Certificate: own.Root, Key: string(text),
	}
	r.site, err = asRoot.Client(func(config *client.Config) {
		if r.controller != "" {
			config.URL = r.controller
			config.URLs = nil
			config.Tunnel = true // no failover to the controllers that a response lists
		}
	})
	return err
}

// check prints what the controller and this computer can find out about the other members. It returns the state of the
// controller unless one of them is alive.
func (r *quorumRecovery) check(ctx context.Context, w io.Writer) (*api.QuorumState, error) {
	state, err := r.site.QuorumState(ctx)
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
	dryRun := api.QuorumRecovery{Host: state.Host, PoweredOff: r.lost, DryRun: true}
	var findings []string
	options := follow.Options{MinPause: time.Second}
	err = follow.Until(ctx, w, options, func(ctx context.Context) (follow.Progress, error) {
		checks, err := r.site.RecoverQuorum(ctx, dryRun)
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
		if other.URL != "" && r.site.Responds(ctx, other.URL) {
			return nil, fmt.Errorf("cannot recover the quorum: %s responds to this computer at %s; repair the network "+
				"between the controllers, or power it off", other.Name, other.URL)
		}
	}
	return state, nil
}

// await waits until the controller is active, or has restarted with a failure.
func (r *quorumRecovery) await(ctx context.Context, w io.Writer, before *api.QuorumState) error {
	options := follow.Options{
		Subject: "the recovery of " + before.Name,
		Hint:    "roost site status shows whether it has become the only controller",
		Timeout: recoveryTimeout,
	}
	return follow.Until(ctx, w, options, func(ctx context.Context) (follow.Progress, error) {
		state, err := r.site.QuorumState(ctx)
		switch {
		case err != nil || state.Host != before.Host || state.Restarting:
			return follow.Progress{}, err
		case state.Failure != "":
			return follow.Failed(errors.New(state.Failure)), nil
		}
		return follow.Progress{Done: state.HasQuorum && len(state.Others) == 0}, nil
	})
}
