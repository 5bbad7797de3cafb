package command

import (
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/recovery"
	"roost/appliance/trust"
)

// quorumOptions are the flags of roost site recover-quorum.
type quorumOptions struct {
	recovery.Quorum
	flags      rootFlags
	controller string
}

func siteRecoverQuorumCommand() *cobra.Command {
	var r quorumOptions
	c := &cobra.Command{
		Use:   "recover-quorum",
		Short: "Continue a site with one controller after the loss of the others",
		Long: "Make a remaining controller the only one of a site that has lost quorum for good. It continues with " +
			"its copy of the site's records, in which the last changes may be missing. This needs the site's root " +
			"key. It also works through the hub, from two minutes after the loss of the quorum.\n\n" +
			"The controller refuses while a host, a BMC or the hub shows another controller alive. They cannot prove " +
			"that one is off, so name each lost controller and witness with --lost, and confirm that it is. If one " +
			"still runs behind a network fault, the site splits in two.",
		Example: "  roost site recover-quorum --root-key mysite/root.key --dry-run\n" +
			"  roost site recover-quorum --root-key mysite/root.key --lost controller-1,controller-2\n" +
			"  roost site recover-quorum --site hub:berlin-1 --recovery-key recovery.key --lost controller-0,witness-0",
		Args: cli.Exact(0),
		RunE: func(c *cobra.Command, _ []string) error { return r.run(c) },
	}
	r.flags.define(c)
	f := c.Flags()
	f.StringVar(&r.controller, "controller", "",
		"`URL` for a direct connection to the remaining controller, such as https://10.77.0.3:7443 (default: the "+
			"first that responds, or the one that the hub reaches)")
	f.StringSliceVar(&r.Lost, "lost", nil, "`names` of all other controllers and witnesses, which must be powered off")
	f.BoolVar(&r.DryRun, "dry-run", false, "only run the checks")
	f.BoolVar(&r.Yes, "yes", false, "confirm that the lost hosts are powered off, without a question")
	return c
}

func (r *quorumOptions) run(c *cobra.Command) error {
	if !r.flags.given() {
		return cli.Usage(c, errors.New("want --root-key FILE, or --recovery-key FILE if a fleet keeps the root key"))
	}
	if err := r.connect(c); err != nil {
		return err
	}
	defer r.Site.Close()
	defer r.Direct.Close()
	return r.Recover(c)
}

// connect opens the root key, and creates the clients that authenticate with it.
func (r *quorumOptions) connect(c *cobra.Command) error {
	own, err := r.flags.context(c)
	if err != nil {
		return err
	}
	key, err := r.flags.open(c, own)
	if err != nil {
		return err
	}
	r.Root, err = trust.OpenAuthority([]byte(own.Root), key)
	if err != nil {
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
	r.Direct, err = asRoot.Client(func(config *client.Config) {
		if r.controller != "" {
			config.URL = r.controller
			config.URLs = nil
			config.Tunnel = true // no failover to the controllers that a response lists
		}
	})
	r.Site = r.Direct
	if err == nil && own.Call != nil && r.controller == "" {
		asRoot.Call = own.Call
		r.Site, err = asRoot.Client()
	}
	return err
}
