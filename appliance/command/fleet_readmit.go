package command

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/images"
)

const removedQuery = "?removed=true"

// findSite returns a site of the fleet. If there is none, or with removed, it returns the last removed one.
func findSite(c *cobra.Command, hub *hubclient.Client, name string, removed bool) (api.FleetSite, error) {
	s, err := hubclient.Get[api.FleetSite](c.Context(), hub, hubclient.SitePath(name))
	if !removed && !api.NotFound.In(err) {
		return s, err
	}
	former, missing := hubclient.Get[api.FleetSite](c.Context(), hub, hubclient.SitePath(name)+removedQuery)
	if missing != nil && !removed {
		return s, err
	}
	return former, missing
}

func fleetReadmitCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "readmit NAME",
		Short: "Let a removed or refused site connect again",
		Long: "Sign the admission of a site that was removed in the last 30 days again. It gets its labels and backups " +
			"back, and connects within 5 minutes unless it has left the fleet.\n\n" +
			"For a site that is in the fleet, accept the controllers again that were reported as retired, except " +
			"those in its admission. Use this after a restored copy of the site has connected, and turn the copy " +
			"off first.\n\nFor both, you must be an admin of the charter.",
		Args: cli.Exact(1),
	}
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		s, err := findSite(c, hub, args[0], false)
		if err != nil {
			return err
		}
		if s.State != api.SiteRemoved {
			return acceptControllers(c, hub, s, *yes)
		}
		a, err := hub.Admission(&s, args[0])
		if err != nil {
			return fmt.Errorf("%w; run roost site join directly at the site", err)
		}
		if _, err := hub.Admit(c.Context(), *a, a.Version); err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "Readmitted site %s to group %s.\n", a.Name, a.Group)
		return err
	})
	return c
}

// acceptControllers resets the hub's list of a site's retired controllers to that of its admission.
func acceptControllers(c *cobra.Command, hub *hubclient.Client, s api.FleetSite, yes bool) error {
	if !refusesMore(s, charter.Content[api.Admission](s.Documents.Admission)) {
		_, err := fmt.Fprintf(c.OutOrStdout(), "Nothing was changed: site %s is in the fleet, and the hub refuses "+
			"only the controllers that its admission retires.\n", cli.Printable(s.Name))
		if err == nil && s.State == api.SiteSilent {
			_, err = fmt.Fprintf(c.OutOrStdout(), "The site is silent. If it has left the fleet, run roost site join "+
				"--group %s directly at the site.\n", cli.Printable(s.Group))
		}
		return err
	}
	err := cli.Confirm(c, yes,
		"The hub will accept controllers that were reported as retired, including any stolen one, "+
			"until the site reports them again. Continue?")
	if err == nil {
		err = resetRetired(c, hub, s.Name)
	}
	if err == nil {
		_, err = fmt.Fprintf(c.OutOrStdout(), "Site %s can connect again.\n", cli.Printable(s.Name))
	}
	return err
}

// refusesMore reports whether the hub refuses a controller that an admission does not retire.
func refusesMore(s api.FleetSite, a api.Admission) bool {
	return slices.ContainsFunc(s.Retired, func(ca images.Digest) bool { return !slices.Contains(a.Retired, ca) })
}

func resetRetired(c *cobra.Command, hub *hubclient.Client, name string) error {
	return hub.Do(c.Context(), http.MethodDelete, hubclient.SitePath(name)+"/retired", nil, nil)
}
