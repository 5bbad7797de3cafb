package command

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
)

// knownSite is a site for which this computer has a context.
type knownSite struct {
	Name       string    `json:"name"`
	Controller string    `json:"controller"`
	Expires    time.Time `json:"expires,omitzero"` // expiry of the certificate; access does not end with it
	Context    string    `json:"context"`          // path of the context file
}

func siteListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the sites that are configured on this computer",
		Long: "List the sites for which you have a context in your configuration directory, without connecting to them.\n" +
			"Other commands select one with --site.",
		Args: cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		sites := []knownSite{}
		t := cli.Table{Head: []string{"NAME", "CONTROLLER"}}
		for _, name := range client.Known() {
			own, path, err := client.Load(name)
			if err != nil { // still list the other sites
				fmt.Fprintf(c.ErrOrStderr(), "warning: %v\n", err)
				continue
			}
			sites = append(sites, knownSite{Name: name, Controller: own.URL, Expires: own.Expires(), Context: path})
			t.Rows = append(t.Rows, []string{name, own.URL})
		}
		t.Value = sites
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
