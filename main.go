// Command roost builds, serves, installs and updates an immutable operating system for the distributed edge.
//
// This package holds the verbs that work on this computer: build, lock, recipe, image, pxe, cache and keys. The verbs
// that talk to a site are in package command. A verb parses its flags, calls the package of its noun, and prints the
// result.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/lab"
	labcommand "roost/appliance/lab/command"
)

func main() {
	if status, done := lab.Helper(os.Args); done {
		os.Exit(status)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run runs the command and returns its exit status; see [statuses].
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := commands(stdout)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetErr(stderr)
	return report(ctx, root.ExecuteContext(ctx), stderr)
}

// commands returns roost with all its verbs, which print to stdout.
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
	virtual := labcommand.Lab()
	virtual.AddCommand(emulatorCommand())
	root.AddCommand(
		buildCommand(), lockCommand(), recipeCommand(), imageCommand(), pxeCommand(), cacheCommand(), keysCommand(),
		command.Site(), command.Operator(), command.Session(), command.Host(), command.Release(), command.Update(),
		command.Alarm(), command.Event(),
		command.Receiver(), command.Kubernetes(), command.Ceph(), command.OpenStack(), command.Audit(),
		command.Support(), command.Console(), virtual, versionCommand(), manualCommand(),
		command.Text("exit-codes", "Exit status of roost", statuses),
	)
	root.PersistentFlags().String("site", "",
		"site to connect to: a name, or the path of a context file; default $ROOST_SITE, else the only site known")
	command.Offer(root, "site", command.CompleteSite)
	command.Conform(root)
	return root
}
