package command

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
)

// checkURLs returns an error unless the hub responds at one of the next URLs that the present charter has, too. It
// warns of the others at which it does not.
func checkURLs(c *cobra.Command, present *charter.Fleet, next []string) error {
	works := false
	var failures []error
	for _, base := range next {
		if err := charter.CheckURL(base); err != nil {
			return cli.Usage(c, err)
		}
		if err := fleet.ProbeURLs(c.Context(), present, hubclient.Route(c.Context()), base); err != nil {
			failures = append(failures, err)
		} else if slices.Contains(present.Charter.URLs, base) {
			works = true
		}
	}
	if !works {
		return errors.Join(errors.New("cannot change the URLs: a mistake would cut every site off; keep a present "+
			"URL at which the hub responds, and remove it later"), errors.Join(failures...))
	}
	for _, err := range failures {
		fmt.Fprintln(c.ErrOrStderr(), "Warning:", cli.Printable(err.Error()))
	}
	return nil
}

// removesURL reports whether a charter omits a URL of the one before it.
func removesURL(present, next api.Charter) bool {
	return slices.ContainsFunc(present.URLs, func(base string) bool { return !slices.Contains(next.URLs, base) })
}

// sitesBehind returns the sites that have not reported the present charter, except those without a link.
func sitesBehind(hub *hubclient.Client, sites []api.FleetSite) (names []string) {
	for _, s := range sites {
		if s.State != api.SiteOffline && s.Charter < hub.Fleet.Charter.Version.Serial {
			names = append(names, cli.Printable(s.Name))
		}
	}
	return names
}

// checkSitesFollow returns an error if a site may have only URLs that are about to be removed.
func checkSitesFollow(c *cobra.Command, hub *hubclient.Client) error {
	sites, err := hubclient.List[api.FleetSite](c.Context(), hub, "/v1/sites", nil)
	behind := sitesBehind(hub, sites)
	if err != nil || len(behind) == 0 {
		return err
	}
	return fmt.Errorf("cannot remove a URL: the present charter has not reached %s; wait for these sites, or add "+
		"--force, after which they need a visit unless they reach the hub at a URL that they have", display.SomeNames(behind))
}

// charterState describes the charter that a site has reported.
func charterState(r *api.FleetReport, present api.Charter) string {
	if serial := r.Versions.Charter.Serial; serial != present.Version.Serial {
		return fmt.Sprintf("%d, but the fleet has %d", serial, present.Version.Serial)
	}
	return fmt.Sprintf("%d, the present one", present.Version.Serial)
}
