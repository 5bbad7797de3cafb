package command

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/durable"
)

func siteMetricsCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "metrics",
		Short: "Print the site's metrics as Prometheus reads them, or write what it needs to read them",
		Long: "Print the site's metrics as Prometheus reads them, at /metrics of each controller. With --scrape-config, write\n" +
			"to a directory what a Prometheus server needs for that: prometheus.yml to include or copy, and the\n" +
			"certificates and the key that it names. Give the server an operator of its own, who may only read. The key is\n" +
			"readable only for the user who runs this command: run it as the server's user, or give key.pem to that user.",
		Example: "  roost site metrics\n" +
			"  roost operator add prometheus --role reader --file prometheus.json\n" +
			"  roost site metrics --site ./prometheus.json --scrape-config /etc/prometheus/roost",
		Args: cli.Exact(0),
	}
	c.Flags().StringVar(&dir, "scrape-config", "", "directory to write to")
	c.RunE = func(c *cobra.Command, _ []string) error {
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		defer site.Close()
		if dir == "" {
			return site.Metrics(c.Context(), c.OutOrStdout())
		}
		urls := own.Controllers // and the site's own addresses, at which the active controller would be read twice
		if record, err := site.Site(c.Context()); err == nil {
			urls = record.Controllers
		}
		if err := writeScrapeConfig(own, urls, dir); err != nil {
			return fmt.Errorf("cannot write what Prometheus needs: %w", err)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "Prometheus can read site %s by %s.\n",
			own.Site, filepath.Join(dir, "prometheus.yml"))
		return err
	}
	return c
}

func writeScrapeConfig(own *client.Context, urls []string, dir string) error {
	if own.Key == "" {
		return errors.New("your own key should not leave this computer; make an operator for Prometheus with " +
			"roost operator add prometheus --role reader --file prometheus.json, and name that file with --site")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if len(urls) == 0 {
		urls = []string{own.URL}
	}
	var targets []string
	for _, address := range urls {
		u, err := url.Parse(address)
		if err != nil {
			return err
		}
		targets = append(targets, u.Host)
	}
	type object = map[string]any
	config, err := yaml.Marshal(object{"scrape_configs": []object{{
		"job_name": "roost-" + own.Site, "scheme": "https", "static_configs": []object{{"targets": targets}},
		"tls_config": object{
			"ca_file": filepath.Join(dir, "ca.pem"), "cert_file": filepath.Join(dir, "certificate.pem"),
			"key_file": filepath.Join(dir, "key.pem"), "server_name": client.ServerName,
		},
	}}})
	if err != nil {
		return err
	}
	for _, f := range []struct {
		name, text string
		mode       os.FileMode
	}{
		{"ca.pem", own.Root, 0o644}, {"certificate.pem", own.Certificate, 0o644}, {"key.pem", own.Key, 0o600},
		{"prometheus.yml", string(config), 0o644},
	} {
		files, err := durable.Open(dir, f.mode) // a file that it replaces may have had another mode
		if err != nil {
			return err
		}
		if err := files.Write(f.name, []byte(f.text)); err != nil {
			return err
		}
	}
	return nil
}
