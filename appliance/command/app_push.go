package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/packer"
	"roost/appliance/component/registry/pack"
	"roost/appliance/fleet/link"
	"roost/appliance/spec"
	"roost/images/bytesize"
	"roost/images/depot"
)

const (
	toHub  = "hub"
	toSite = "site"
)

func packageDestinations() []string { return []string{toHub, toSite} }

func appPushCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "push FILE",
		Short: "Send a packed application to a site or to the hub",
		Long: "Send a file from roost app pack --out, and print the name and digest of its package. Layers that have " +
			"arrived before are skipped, and an interrupted push resumes. Nothing is installed until the " +
			"configuration names the package. A site deletes a package that it has not needed for a week, and the " +
			"hub one that no order names after 30 days. This needs the role operator.",
		Example: "  roost app push feeds.package --limit-rate 2Mbit\n  roost app push feeds.package --to hub",
		Args:    cli.Exact(1),
	}
	push := &packagePush{to: toSite}
	c.Flags().Var(cli.Choice(&push.to, packageDestinations()), "to", "send the package to the hub or to the site")
	push.defineRate(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := push.check(c); err != nil {
			return cli.Usage(c, err)
		}
		ref, err := push.sendFile(c, args[0])
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), ref)
		return err
	}
	return c
}

// packagePush sends packages to the hub or to a site.
type packagePush struct {
	to   string
	rate int64 // bytes per second; 0 is unlimited
}

func (o *packagePush) defineRate(c *cobra.Command) {
	c.Flags().Func("limit-rate", "maximum `bandwidth` of the push, such as 500kbit or 2Mbit",
		func(text string) (err error) {
			o.rate, err = spec.Rate(text).Bytes()
			return err
		})
}

func (o *packagePush) check(c *cobra.Command) error {
	if o.to != toSite && c.Flags().Changed("site") {
		return errors.New("cannot use --site unless the package is sent to the site")
	}
	return nil
}

func (o *packagePush) sendFile(c *cobra.Command, file string) (pack.Ref, error) {
	p, content, err := packer.Open(c.Context(), file)
	if err != nil {
		return pack.Ref{}, err
	}
	defer content.Close()
	err = o.send(c, p, content)
	if errors.Is(err, depot.ErrCorrupt) {
		err = fmt.Errorf("%w; copy %s again from its source", err, file)
	}
	return p.Ref(), err
}

func (o *packagePush) send(c *cobra.Command, p *pack.Package, content pack.Source) error {
	send := o.sendToSite
	if o.to == toHub {
		send = o.sendToHub
	}
	if err := send(c, p, content); err != nil {
		return fmt.Errorf("cannot send %s %s to the %s: %w", p.Chart.Name, p.Chart.Version, o.to, err)
	}
	fmt.Fprintf(c.ErrOrStderr(), "The %s has %s %s.\n", o.to, p.Chart.Name, p.Chart.Version)
	return nil
}

func (o *packagePush) sendToHub(c *cobra.Command, p *pack.Package, content pack.Source) error {
	hub, err := connectHub(c)
	if err != nil {
		return err
	}
	defer hub.Close()
	// A hub of release 0.4 would accept the package from an admin, and delete its layers a day later.
	err = hub.Do(c.Context(), http.MethodGet, hubPackagesPath+"?limit=1", nil, nil)
	if api.NotFound.In(err) {
		return errors.New("it does not support applications; upgrade the hub")
	}
	if err != nil && !api.Denied.In(err) { // the operator of one group may push, but not list
		return err
	}
	return o.copy(c, link.Host, hub.Transport(), p, content)
}

func (o *packagePush) sendToSite(c *cobra.Command, p *pack.Package, content pack.Source) error {
	site, err := connect(c)
	if err != nil {
		return err
	}
	active, status, err := openRegistry(c, site)
	switch {
	case err != nil:
		return err
	case !status.Packages:
		return errors.New("it does not support applications; update it first")
	case p.Size() > status.Limit:
		return fmt.Errorf("the package has %s, and the site's registry has space for %s in all; free disk space, or "+
			"raise kubernetes.siteRegistry.quota", bytesize.Binary(p.Size()), bytesize.Binary(status.Limit))
	}
	return o.copy(c, active.Host, site.Transport(), p, content)
}

func (o *packagePush) copy(
	c *cobra.Command, host string, through http.RoundTripper, p *pack.Package, content pack.Source,
) error {
	to, err := depot.Open(c.Context(), "docker://"+host,
		depot.Options{Transport: through, Rate: func() int64 { return o.rate }})
	if err != nil {
		return err
	}
	defer to.Close()
	repository, err := to.Repository(c.Context(), p.Ref().Repository())
	if err == nil {
		err = p.Copy(c.Context(), content, repository, packageProgress(c, p))
	}
	return explainRefusal(err, host)
}

// explainRefusal returns the message in a host's refusal. Its status would make a full registry read as a denial.
func explainRefusal(err error, host string) error {
	refusal, ok := errors.AsType[*transport.Error](err)
	if !ok || refusal.Request == nil || refusal.Request.URL.Host != host {
		return err
	}
	if refusal.Request.Method == http.MethodHead && refusal.StatusCode == http.StatusForbidden { // it has no body
		return api.Denied.Errorf("it refuses access; a push needs the role operator")
	}
	if len(refusal.Errors) > 0 {
		return errors.New(refusal.Errors[0].Message)
	}
	_, body, _ := strings.Cut(refusal.Error(), "{") // the library has no field for the body
	problem := &api.Problem{}
	if json.Unmarshal([]byte("{"+body), problem) == nil && problem.Detail != "" {
		return problem
	}
	return err
}

func packageProgress(c *cobra.Command, p *pack.Package) func(done int64) {
	show := copyProgress(c.ErrOrStderr())
	total := p.Size()
	return func(done int64) { show(depot.Progress{What: p.Chart.Name, Done: done, Total: total}) }
}
