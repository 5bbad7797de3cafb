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
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command"
	hubcommand "roost/appliance/hub/command"
	"roost/appliance/lab"
	labcommand "roost/appliance/lab/command"
	buildcommand "roost/builder/command"
	"roost/builder/recipe"
)

// environment is the text of roost help environment.
const environment = `Environment variables that roost reads. Flags take precedence.

    ROOST_SITE          site to connect to: a name or the path of a context
                        file; see --site
    ROOST_HUB_DATABASE  URL of the hub's PostgreSQL database; see --database
    ROOST_KEYS          directory of the signing key set; see --keys
    ROOST_CACHE         directory of the build cache; see --cache
    ROOST_MIRROR        Package mirrors, separated by spaces; see --mirror
    ROOST_IMAGE_MIRROR  container registry mirrors; see --image-mirror
    ROOST_SOCKET        on a host, the socket that roost alarm sends to
    VISUAL, EDITOR      editor for --edit (default: vi)
    XDG_CONFIG_HOME     contexts and keys are in its subdirectory roost
                        (default: ~/.config)
    XDG_CACHE_HOME      the build cache is in its subdirectory roost
                        (default: ~/.cache)
    XDG_STATE_HOME      labs are in its subdirectory roost
                        (default: ~/.local/state)`

func main() {
	if status, done := lab.Helper(os.Args); done {
		os.Exit(status)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run runs the command and returns its exit status; see [cli.ExitCodes].
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := commands(stdout)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetErr(stderr)
	return cli.Report(ctx, root.ExecuteContext(ctx), stderr)
}

// commands returns the command tree, which prints to stdout.
func commands(stdout io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:           "roost",
		Short:         "Build, serve, install and update the immutable operating system of an edge site",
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
	root.AddCommand(
		buildcommand.Build(), buildcommand.Lock(), buildcommand.Recipe(), buildcommand.Image(), buildcommand.Cache(),
		buildcommand.Keys(),
		command.PXE(), command.Site(), command.Operator(), command.Session(), command.Host(), command.Release(),
		command.Service(), command.Workload(), command.Hub(hubcommand.Verbs()...), command.Fleet(), command.Campaign(),
		command.Update(), command.Alarm(), command.Event(), command.Receiver(), command.Kubernetes(), command.Ceph(),
		command.OpenStack(), command.Audit(), command.Support(), command.Console(), command.Version(),
		command.Schema(recipe.Schema), labcommand.Lab(),
		cli.Manual(), cli.HelpTopic("exit-codes", "Exit codes", cli.ExitCodes),
		cli.HelpTopic("environment", "Environment variables", environment),
	)
	root.PersistentFlags().String("site", "",
		"site to connect to: a name, hub:NAME or the path of a context file (default: $ROOST_SITE, else the only "+
			"configured site)")
	cli.Offer(root, "site", command.CompleteSite)
	cli.Conform(root)
	return root
}
