package command

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/filesystem"
)

func operatorExportCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "export DIR",
		Short: "Write your certificate, your key and the site's CA to files, for curl and other API clients",
		Long: "Write the files that a client of the REST API needs to a directory: certificate.pem and key.pem, " +
			"which authenticate you, and ca.pem, which authenticates the site. Only you can read them. Existing " +
			"files are never overwritten. Then print a curl command for the site address or, if none is reachable, " +
			"for the active controller: a standby controller refuses changes.\n\n" +
			"The key gives all of your access. For a script, create a separate operator with the lowest role that " +
			"it needs, and export that operator's context.",
		Example: "  roost operator export api\n" +
			"  roost operator add deploy --role operator --file deploy.json\n" +
			"  roost operator export --site ./deploy.json /etc/deploy/roost",
		Args: cli.OutputArg(cli.Exact(1)),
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
			base, note := suggestURL(c.Context(), own)
			_, err = fmt.Fprintf(c.OutOrStdout(), "Wrote ca.pem, certificate.pem and key.pem for site %s to %s.\n"+
				"%s Try:\n  curl --cacert %s --cert %s --key %s %s/v1/hosts\n", own.Site, dir, note,
				filepath.Join(dir, "ca.pem"), filepath.Join(dir, "certificate.pem"), filepath.Join(dir, "key.pem"),
				base)
			return err
		},
	}
}

// Timeouts of the search for a URL. The export itself does not need the site.
const (
	activeTimeout      = 5 * time.Second
	siteAddressTimeout = 2 * time.Second
)

// suggestURL returns the best base URL for an API client, and a sentence about it: a site address that is reachable
// from this computer, else the active controller, else the URL of the context.
func suggestURL(ctx context.Context, own *client.Context) (base, note string) {
	active, addresses, err := findActive(ctx, own)
	if err != nil {
		return own.URL, "No active controller responds, so this URL may be a standby, which refuses changes."
	}
	responds := func(base string) bool {
		ctx, cancel := context.WithTimeout(ctx, siteAddressTimeout)
		defer cancel()
		site, err := own.Client(func(c *client.Config) {
			c.URL = base
			c.URLs = nil
		})
		if err != nil {
			return false
		}
		defer site.Close()
		_, err = site.Site(ctx)
		return err == nil
	}
	return chooseURL(active, addresses, responds)
}

// findActive returns the URL of the active controller and the site addresses, which have a prefix length.
func findActive(ctx context.Context, own *client.Context) (active string, addresses []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, activeTimeout)
	defer cancel()
	site, err := own.Client()
	if err != nil {
		return "", nil, err
	}
	defer site.Close()
	active, err = site.Active(ctx)
	if err != nil {
		return "", nil, err
	}
	if config, err := site.SiteConfig(ctx, 0); err == nil { // a seed has none
		addresses = config.Addresses
	}
	return active, addresses, nil
}

// chooseURL returns the URL of the first site address that responds, or else active.
func chooseURL(active string, addresses []string, responds func(base string) bool) (base, note string) {
	port := active[strings.LastIndex(active, ":")+1:]
	for _, address := range addresses {
		address, _, _ = strings.Cut(address, "/")
		if base := "https://" + net.JoinHostPort(address, port); responds(base) {
			return base, "This URL is the site address, which follows the active controller."
		}
	}
	return active, "This URL is the active controller; after a failover it refuses changes with status 421."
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
	if err := filesystem.MkdirAll(dir, 0o700); err != nil {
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
