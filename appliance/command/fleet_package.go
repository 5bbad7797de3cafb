package command

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/hub/hubclient"
	"roost/images/bytesize"
)

const hubPackagesPath = "/v1/application-packages"

func fleetPackageCommand() *cobra.Command {
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the packages of applications that the hub has",
		Long: "List the packages that roost app pack or roost app push has sent to the hub. The hub removes a package " +
			"30 days after its push, unless the order of a site or of a listed campaign names it.",
		Args: cli.Exact(0),
	}
	format := cli.OutputFlag(list)
	list.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		packages, err := hubclient.List[api.HubPackage](c.Context(), hub, hubPackagesPath, nil)
		if err != nil {
			return err
		}
		t := cli.Table{Head: []string{"PACKAGE", "VERSION", "SIZE", "PUSHED"}, Value: packages}
		for _, p := range packages {
			t.Rows = append(t.Rows, []string{p.Package, dash(p.Version), bytesize.Decimal(p.Size), day(p.Pushed)})
		}
		return t.Print(c.OutOrStdout(), *format)
	})
	remove := &cobra.Command{
		Use: "remove NAME@DIGEST", Short: "Remove the package of an application from the hub", Args: cli.Exact(1),
		Long: "Remove a package from the hub's depot, unless the order of a site or of an unfinished campaign names " +
			"it. Its space is free within a day. Sites keep their copies.",
		RunE: withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
			return hub.Do(c.Context(), http.MethodDelete, hubPackagesPath+"/"+url.PathEscape(args[0]), nil, nil)
		}),
	}
	return cli.Noun("package", "Manage the packages of applications in the hub's depot", list, remove)
}
