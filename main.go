// Command roost builds, serves, installs and updates an immutable operating system for the distributed edge.
//
// This package only assembles the command tree. The commands are in builder/command, appliance/command,
// appliance/hub/command and appliance/lab/command.
package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"roost/appliance/backup/export"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command"
	hubcommand "roost/appliance/hub/command"
	"roost/builder/recipe"
)

// introduction begins roost --help and the manual page.
const introduction = `Roost is an immutable operating system and cloud for edge sites. This command
builds signed releases, installs them over the network, and manages the sites.

To start, create a site in a lab on this computer:

  roost lab create

Then follow start/quickstart.md, or start/first-site.md for real machines. The
manual is in /usr/share/doc/roost/docs, or in /usr/local/share/doc/roost/docs
after make install.`

// environment is the text of roost help environment.
const environment = `Environment variables that roost reads. Flags take precedence.

    ROOST_SITE          site to connect to: a name or the path of a context
                        file; see --site
    ROOST_HUB_DATABASE  URL of the hub's PostgreSQL database; see --database
    ROOST_KEYS          directory of the signing key set; see --keys
    ROOST_CACHE         directory of the build cache; see --cache
    ROOST_MIRROR        package mirrors, separated by spaces; see --mirror
    ROOST_IMAGE_MIRROR  container registry mirrors; see --image-mirror
    ROOST_SOCKET        on a host, the socket that roost alarm sends to
    VISUAL, EDITOR      editor for --edit (default: vi; on Windows, notepad)
    XDG_CONFIG_HOME     contexts and keys are in its subdirectory roost
                        (default: ~/.config; on Windows, %LocalAppData%)
    XDG_CACHE_HOME      the build cache is in its subdirectory roost
                        (default: ~/.cache)
    XDG_STATE_HOME      labs are in its subdirectory roost
                        (default: ~/.local/state)`

func main() {
	if status, done := runLabProcess(os.Args); done {
		os.Exit(status)
	}
	os.Exit(run(cli.SignalContext(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run runs the command and returns its exit status; see [cli.ExitCodes].
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := commands(stdout)
	root.SetIn(stdin)
	root.SetErr(stderr)
	return cli.Execute(ctx, root, args)
}

// commands returns the command tree, which prints to stdout.
func commands(stdout io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:           "roost",
		Short:         "Build, serve, install and update the immutable operating system of an edge site",
		Long:          introduction + systemNote,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	version := root.Flags().Bool("version", false, "print the version of this program")
	root.RunE = func(c *cobra.Command, _ []string) error {
		if *version {
			_, err := fmt.Fprintln(stdout, client.ThisProgram())
			return err
		}
		return c.Help()
	}
	root.SetOut(stdout)
	cli.Group(root, "Build", buildCommands()...)
	cli.Group(root, "Site", command.Site(command.SiteReplace(export.Reader{})), pxeCommand(), command.Host(),
		command.Release(), command.Update())
	cli.Group(root, "Monitor", command.Console(), command.Alarm(), command.Event(), command.Operation(),
		command.Receiver(), command.Support())
	cli.Group(root, "Workloads", command.Workload(), command.App(), command.VM(), command.Kubernetes(),
		command.OpenStack(), command.Ceph(), command.Service(), command.Volume(), command.Registry(),
		command.Backup(export.Reader{}))
	cli.Group(root, "Access", command.Operator(), command.Session(), command.Audit())
	cli.Group(root, "Fleet", command.Hub(hubcommand.Verbs()...), command.Fleet(), command.Campaign())
	cli.Group(root, "Lab", labCommand())
	cli.Group(root, "Other", command.Schema(recipe.Schema), command.Version())
	root.SetCompletionCommandGroupID("Other")
	root.AddCommand(
		cli.Manual(), cli.HelpTopic("exit-codes", "Exit codes", cli.ExitCodes),
		cli.HelpTopic("environment", "Environment variables", environment),
	)
	root.PersistentFlags().String("site", "",
		"site to connect to: a name, hub:NAME or the path of a context file (default: $ROOST_SITE, else the only "+
			"configured site; a lab counts only if there is no other site)")
	cli.Offer(root, "site", command.CompleteSite)
	cli.Conform(root)
	return root
}
