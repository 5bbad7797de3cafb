package command

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmConsoleCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "console VM", Short: "Print a link to the screen of a VM, or its serial log",
		Long: "Print a link that signs a browser in to the site's web console, as roost console does, and opens the " +
			"screen of a VM. With --log, print the end of the guest's output on its first serial port.",
		Example: "  roost vm console till\n  roost vm console web --log", Args: cli.Exact(1),
	}
	showLog := c.Flags().Bool("log", false, "print the serial log")
	return onVM(c, func(site *client.Client, args []string) error {
		log, err := site.VMLog(c.Context(), args[0])
		if *showLog || api.Denied.In(err) || api.NotFound.In(err) { // the screen needs the same role
			fmt.Fprint(c.OutOrStdout(), plainLog(log))
			return err
		}
		site.Close()
		return linkOptions{format: "table", query: "?screen=" + url.QueryEscape(args[0])}.run(c)
	})
}

// plainLog returns the output of a guest in a form that cannot control the terminal.
func plainLog(log *api.VMLog) string {
	text := cli.Printable(log.Plain())
	if text == "" {
		return ""
	}
	return strings.TrimSuffix(text, "\n") + "\n"
}
