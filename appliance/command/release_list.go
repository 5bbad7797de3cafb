package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images/bytesize"
	"roost/images/depot"
)

func releaseListCommand() *cobra.Command {
	list := &cobra.Command{
		Use:     "list [DEPOT]",
		Aliases: []string{"ls"},
		Short:   "List the releases in the site's depot, or in another depot",
		Args:    cobra.MaximumNArgs(1),
	}
	format := cli.WideFlag(list)
	all := cli.AllSitesFlag(list)
	list.RunE = func(c *cobra.Command, args []string) error {
		if *all && len(args) > 0 {
			return cli.Usage(c, errors.New("want a depot or --all-sites, not both"))
		}
		if *all {
			return printAllSites(c, *format,
				releaseTable, func(ctx context.Context, site *client.Client) ([]api.Release, error) {
					return site.Releases(ctx)
				})
		}
		if len(args) > 0 {
			return listDepot(c, args[0], *format)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		releases, err := site.Releases(c.Context())
		if err != nil {
			return err
		}
		return releaseTable(releases).Print(c.OutOrStdout(), *format)
	}
	return list
}

// listDepot lists the releases of a depot directly, without a site.
func listDepot(c *cobra.Command, ref, format string) error {
	d, err := depot.Open(c.Context(), ref, depot.Options{Keychain: authn.DefaultKeychain})
	if err != nil {
		return err
	}
	defer d.Close()
	entries, err := d.List(c.Context())
	if err != nil {
		return err
	}
	t := cli.Table{
		Head:  []string{"NAME", "VERSION", "ARCHITECTURE", "CREATED", "DIGEST"},
		Wide:  []string{"DIGEST"},
		Value: entries,
	}
	for _, e := range entries {
		if e.Err != nil {
			fmt.Fprintf(c.ErrOrStderr(), "warning: cannot read %s: %v\n", e.Tag, e.Err)
			continue
		}
		t.Rows = append(
			t.Rows,
			[]string{e.Name, string(e.Version), e.Architecture, e.Created.Format(time.DateOnly), string(e.Digest)},
		)
	}
	return t.Print(c.OutOrStdout(), format)
}

// addresses returns the host parts of controller URLs.
func addresses(urls []string) (out []string) {
	for _, text := range urls {
		if u, err := url.Parse(text); err == nil {
			out = append(out, u.Hostname())
		}
	}
	return out
}

func releaseTable(releases []api.Release) cli.Table {
	t := cli.Table{
		Head: []string{
			"NAME", "VERSION", "ARCHITECTURE", "KERNEL", "SIZE", "CREATED", "CURRENT", "CONTROLLERS", "DIGEST",
			"KEY",
		},
		Wide:  []string{"ARCHITECTURE", "CONTROLLERS", "DIGEST", "KEY"},
		Value: releases,
	}
	for _, r := range releases {
		current := ""
		if r.Current {
			current = "yes"
		}
		t.Rows = append(
			t.Rows,
			[]string{
				r.Name,
				string(r.Version),
				r.Architecture,
				r.Kernel,
				bytesize.Decimal(r.Size),
				r.Created.Format(time.DateOnly),
				dash(current),
				dash(strings.Join(addresses(r.Controllers), ",")),
				string(r.Digest),
				shortKeyID(cmp.Or(r.Signers, &api.ReleaseSigners{}).Release),
			},
		)
	}
	return t
}
