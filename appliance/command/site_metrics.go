package command

import (
	_ "embed"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/filesystem"
	"roost/images/output"
)

//go:embed grafana.json
var grafanaDashboard string

func siteMetricsCommand() *cobra.Command {
	var dir string
	var dashboard bool
	c := &cobra.Command{
		Use:   "metrics",
		Short: "Print the site's Prometheus metrics, or write a scrape configuration",
		Long: "Print the site's Prometheus metrics, which each controller serves at /metrics.\n\n" +
			"With --scrape-config, write a scrape configuration to a directory instead: prometheus.yml, to " +
			"include or copy, and the certificates and key that it refers to. Create a separate operator with the " +
			"reader role for Prometheus. Only the user who runs this command can read the key, so run it as the " +
			"Prometheus user or change the owner of key.pem.",
		Example: "  roost site metrics\n" +
			"  roost operator add prometheus --role reader --file prometheus.json\n" +
			"  roost site metrics --site ./prometheus.json --scrape-config /etc/prometheus/roost\n" +
			"  roost site metrics --dashboard > roost.json",
		Args: cli.Exact(0),
	}
	c.Flags().StringVar(&dir, "scrape-config", "", "write a Prometheus scrape configuration to this directory")
	c.Flags().BoolVar(&dashboard, "dashboard", false, "print a Grafana dashboard of the metrics; needs no site")
	c.MarkFlagsMutuallyExclusive("dashboard", "scrape-config")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if dashboard {
			_, err := fmt.Fprint(c.OutOrStdout(), grafanaDashboard)
			return err
		}
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		defer site.Close()
		if dir == "" {
			return site.Metrics(c.Context(), c.OutOrStdout())
		}
		urls := own.Controllers // fallback; includes the site addresses, so the active controller is scraped twice
		if record, err := site.Site(c.Context()); err == nil {
			urls = record.Controllers
		}
		if err := writeScrapeConfig(own, urls, dir); err != nil {
			return fmt.Errorf("cannot write scrape configuration: %w", err)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "Wrote the scrape configuration for site %s to %s.\n",
			own.Site, filepath.Join(dir, "prometheus.yml"))
		return err
	}
	return c
}

func writeScrapeConfig(own *client.Context, urls []string, dir string) error {
	if own.Key == "" {
		return errors.New("your own key should not leave this computer; create an operator for Prometheus with " +
			"roost operator add prometheus --role reader --file prometheus.json, and select that file with --site")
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
	if err := filesystem.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return scrapeOutput().WriteDir(dir, []output.File{
		{Name: "prometheus.yml", Data: config, Perm: 0o644},
		{Name: "ca.pem", Data: []byte(own.Root), Perm: 0o644},
		{Name: "certificate.pem", Data: []byte(own.Certificate), Perm: 0o644},
		{Name: "key.pem", Data: []byte(own.Key), Perm: 0o600},
	})
}
