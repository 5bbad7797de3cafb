package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
)

func operatorRenewCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "renew",
		Short: "Renew your certificate for the site",
		Long: "Renew your certificate for the site and replace the old one. Your key stays the same. The site " +
			"ignores the dates of the certificate, so only other programs that check them need this.",
		Args: cli.Exact(0),
		RunE: func(c *cobra.Command, _ []string) error {
			name, err := c.Flags().GetString("site")
			if err != nil {
				return err
			}
			own, path, err := client.Load(name)
			if err != nil {
				return err
			}
			site, err := own.Client()
			if err != nil {
				return err
			}
			defer site.Close()
			own.Certificate, err = site.RenewOperator(c.Context())
			if err != nil {
				return err
			}
			if err := own.Save(path); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "Your certificate for site %s is valid until %s.\n",
				own.Site, day(own.Expires()))
			return nil
		},
	}
}
