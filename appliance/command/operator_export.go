package command

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
)

func operatorExportCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "export DIR",
		Short: "Write your certificate, your key and the site's CA to files, for curl and other API clients",
		Long: "Write the files that a client of the REST API needs to a directory: certificate.pem and key.pem, " +
			"which authenticate you, and ca.pem, which authenticates the site. Only you can read them. Existing " +
			"files are never overwritten.\n\n" +
			"The key gives all of your access. For a script, create a separate operator with the lowest role that " +
			"it needs, and export that operator's context.",
		Example: "  roost operator export api\n" +
			"  roost operator add deploy --role operator --file deploy.json\n" +
			"  roost operator export --site ./deploy.json /etc/deploy/roost",
		Args: cli.Exact(1),
		RunE: func(c *cobra.Command, args []string) error {
			name, err := c.Flags().GetString("site")
			if err != nil {
				return err
			}
			own, _, err := client.Load(name)
			if err != nil {
				return err
			}
			dir := args[0]
			if err := exportContext(own, dir); err != nil {
				return fmt.Errorf("cannot export credentials: %w", err)
			}
			if own.Key == "" {
				fmt.Fprintln(c.ErrOrStderr(), "key.pem is your own key for all sites; keep it on this computer.")
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "Wrote ca.pem, certificate.pem and key.pem for site %s to %s. Try:\n"+
				"  curl --cacert %s --cert %s --key %s %s/v1/hosts\n", own.Site, dir, filepath.Join(dir, "ca.pem"),
				filepath.Join(dir, "certificate.pem"), filepath.Join(dir, "key.pem"), own.URL)
			return err
		},
	}
}

// exportContext writes the PEM files of a context to dir. It writes nothing if one of them exists.
func exportContext(own *client.Context, dir string) error {
	key, err := own.PrivateKey()
	if err != nil {
		return err
	}
	files := []struct{ name, text string }{
		{"ca.pem", own.Root}, {"certificate.pem", own.Certificate}, {"key.pem", string(key)},
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, f := range files {
		if path := filepath.Join(dir, f.name); !missing(path) {
			return fmt.Errorf("%s exists; remove it, or choose another directory", path)
		}
	}
	for _, f := range files {
		if err := writeNew(filepath.Join(dir, f.name), []byte(f.text), 0o600); err != nil {
			return err
		}
	}
	return nil
}
