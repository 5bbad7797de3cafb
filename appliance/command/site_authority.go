package command

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/rootkey"
	"roost/appliance/trust"
)

// siteAuthorityCommand returns the roost site authority command.
func siteAuthorityCommand() *cobra.Command {
	return cli.Noun("authority", "List and renew the certificate authorities of the controllers",
		authorityListCommand(), authorityRenewCommand())
}

func authorityListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Args: cli.Exact(0),
		Short: "List the certificate authorities of the controllers and their expiry dates",
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		all, err := site.Authorities(c.Context())
		if err != nil {
			return err
		}
		t := cli.Table{Head: []string{"CONTROLLER", "KEY", "EXPIRES"}, Value: all}
		for _, a := range all {
			t.Rows = append(t.Rows, []string{a.Name, short(a.Fingerprint.Hex()), day(a.Expires)})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}

func authorityRenewCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "renew",
		Short: "Renew the certificate authorities of all controllers with the site's root key",
		Long: "Renew the certificate authorities of all controllers for ten years. The site's root key signs them " +
			"on this computer. Their keys do not change, and no service restarts. The console uses the new CA " +
			"certificate immediately. S3 and OpenStack pick it up at their next certificate renewal, before the " +
			"old one expires.",
		Example: "  roost site authority renew --root-key mysite/root.key",
		Args:    cli.Exact(0),
	}
	rootKey := c.Flags().String("root-key", "", "file with the site's root key (required)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *rootKey == "" {
			return cli.Usage(c, errors.New("want --root-key FILE: the root.key that roost site init created"))
		}
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		defer site.Close()
		root, err := rootkey.Open(c, own, *rootKey)
		if err != nil {
			return err
		}
		all, err := site.Authorities(c.Context())
		for _, a := range all {
			err = errors.Join(err, renewAuthority(c, site, root, &a))
		}
		return err
	}
	return c
}

func renewAuthority(c *cobra.Command, site *client.Client, root *trust.Authority, a *api.ControllerAuthority) error {
	if a.Certificate == "" {
		return fmt.Errorf("cannot renew authority of %s: the active controller has not reached it yet; "+
			"power it on, wait a minute, and repeat the command", a.Name)
	}
	cert, err := root.Resign(a, time.Now())
	if err != nil {
		return err
	}
	a, err = site.RenewAuthority(c.Context(), a.Fingerprint, cert)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "The authority of %s is valid until %s.\n", a.Name, day(a.Expires))
	return nil
}
