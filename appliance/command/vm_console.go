package command

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmConsoleCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "console VM", Short: "Print a link to the screen of a VM, or its serial log",
		Long: "Print a link to the screen of a VM. It is valid for ten minutes, and the browser needs direct access " +
			"to the site. With --log, print the end of the guest's output on its first serial port.",
		Example: "  roost vm console till\n  roost vm console web --log", Args: cli.Exact(1),
	}
	log := c.Flags().Bool("log", false, "print the serial log")
	return onVM(c, func(site *client.Client, args []string) error {
		if *log {
			out, err := site.VMLog(c.Context(), args[0])
			fmt.Fprint(c.OutOrStdout(), plainLog(out.Text))
			return err
		}
		console, err := site.OpenVMConsole(c.Context(), args[0])
		if err == nil {
			fmt.Fprintln(c.OutOrStdout(), cli.Printable(console.URL))
		}
		return err
	})
}

// colors matches carriage returns and ANSI control sequences, whose escape character nova may have removed.
var colors = regexp.MustCompile(`\r|\x1b\[[0-9;?=!]*[A-Za-z]|\[[0-9;]+m`)

// plainLog returns the output of a guest in a form that cannot control the terminal.
func plainLog(text string) string {
	if text = cli.Printable(colors.ReplaceAllString(text, "")); text == "" {
		return ""
	}
	return strings.TrimSuffix(text, "\n") + "\n"
}
