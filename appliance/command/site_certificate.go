package command

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// siteCertificateCommand returns the verbs for the certificate of the web console.
func siteCertificateCommand() *cobra.Command {
	return cli.Noun(
		"certificate", "Give the web console a certificate that browsers know",
		certificateInstallCommand(),
		certificateVerb(
			"show", "Show the certificate that was installed for the web console", "",
			(*client.Client).ConsoleCertificate,
		),
		certificateVerb("remove", "Remove the certificate that was installed for the web console",
			"Remove the certificate that was installed for the web console. Browsers then see that of the site's authority\n"+
				"again, and warn of it.", (*client.Client).RemoveCertificate),
	)
}

func certificateInstallCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "install CERTIFICATE KEY",
		Short: "Install a certificate for the web console, in place of an earlier one",
		Long: "Install a certificate for the web console, in place of an earlier one. CERTIFICATE is a PEM file with the\n" +
			"console's own certificate first and then those of its issuers, and KEY has the private key. Every controller\n" +
			"shows it to browsers that ask for a DNS name in it, and roost console prints links with that name: let it\n" +
			"lead to your controllers. Hosts and roost do not depend on it.\n\n" +
			"The site cannot renew it. An alarm tells you three weeks before its end.",
		Example: "  roost site certificate install fullchain.pem privkey.pem",
		Args:    cli.Exact(2),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		chain, err := os.ReadFile(args[0])
		if err != nil {
			return fmt.Errorf("cannot read certificate: %w", err)
		}
		key, err := os.ReadFile(args[1])
		if err != nil {
			return fmt.Errorf("cannot read key: %w", err)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		out, err := site.InstallCertificate(c.Context(), api.ConsoleCertificate{Chain: string(chain), Key: string(key)})
		if err != nil {
			return err
		}
		return certificateTable(out).Print(c.OutOrStdout(), *format)
	}
	return c
}

// certificateVerb returns a verb that does one thing with the certificate and prints it.
func certificateVerb(
	use, short, long string,
	do func(*client.Client, context.Context) (*api.ConsoleCertificate, error),
) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Long: long, Args: cli.Exact(0)}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		out, err := do(site, c.Context())
		if err != nil {
			return err
		}
		return certificateTable(out).Print(c.OutOrStdout(), *format)
	}
	return c
}

func certificateTable(c *api.ConsoleCertificate) cli.Table {
	return cli.Table{
		Value: c, Head: []string{"FOR", "ISSUED BY", "ENDS", "INSTALLED", "BY"},
		Rows: [][]string{{
			cli.Printable(strings.Join(c.Names, ", ")), cli.Printable(c.Issuer), day(c.Expires), day(c.Installed), dash(c.By),
		}},
	}
}
