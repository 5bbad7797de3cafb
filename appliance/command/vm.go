package command

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

// VM returns the roost vm command.
func VM() *cobra.Command {
	return cli.Noun("vm", "Create and manage virtual machines",
		vmCreateCommand(), vmListCommand(), vmShowCommand(), vmConsoleCommand(), vmTopCommand(), vmDeleteCommand(),
		vmStartCommand(), vmStopCommand(), vmRestartCommand(), vmResizeCommand(), vmMigrateCommand(),
		vmDiskCommand(), vmNICCommand(), vmSnapshotCommand(), vmImageCommand(), vmImportCommand(),
	)
}

// onVM makes a command call run with the site. Its first argument is a VM.
func onVM(c *cobra.Command, run func(site *client.Client, args []string) error) *cobra.Command {
	c.ValidArgsFunction = cli.FirstArg(completeVMs)
	c.RunE = func(c *cobra.Command, args []string) error {
		for _, arg := range args {
			if strings.Trim(arg, ".") == "" { // it would change the path of the request
				return cli.Usage(c, fmt.Errorf("cannot use %q as a name", arg))
			}
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		return run(site, args)
	}
	return c
}

// changeVM makes a command start an operation, wait for its end, and print the result, in which %s is the VM.
func changeVM(
	c *cobra.Command, result string, begin func(site *client.Client, args []string) (*api.VMOperation, error),
) *cobra.Command {
	return onVM(c, func(site *client.Client, args []string) error {
		op, err := begin(site, args)
		if err == nil {
			op, err = awaitVMOperation(c.Context(), c, site, op, continuingVMOperation(c, op))
		}
		if err == nil {
			fmt.Fprintln(c.ErrOrStderr(), cli.Printable(fmt.Sprintf(result, op.Name)))
		}
		return err
	})
}

// continuingVMOperation describes the wait for an operation that an interruption does not cancel.
func continuingVMOperation(c *cobra.Command, op *api.VMOperation) follow.Options {
	return follow.Options{
		Subject: "the operation",
		Hint:    "roost vm show " + op.Name + cli.SiteFlag(c) + " has its progress",
	}
}

// awaitVMOperation prints the steps of an operation until it has ended, and returns an error if it has failed.
func awaitVMOperation(
	ctx context.Context, c *cobra.Command, site *client.Client, op *api.VMOperation, options follow.Options,
) (*api.VMOperation, error) {
	err := follow.Until(ctx, c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		if op.State == api.Running {
			now, err := site.VMOperation(ctx, op.ID)
			if err != nil {
				return follow.Progress{}, err
			}
			op = now
		}
		if op.State != api.Running || op.Step == "" {
			return follow.Progress{Done: op.State != api.Running}, nil
		}
		return follow.Step(op.Name + ": " + op.Step), nil
	})
	if err != nil {
		return op, err
	}
	if op.State != api.Done {
		return op, fmt.Errorf("cannot %s %s: %s", op.Action, op.Name, op.Error)
	}
	return op, nil
}

func completeVMs(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return querySite(c, func(ctx context.Context, site *client.Client) (names []string, err error) {
		all, err := site.VMs(ctx)
		for _, vm := range all.Items {
			names = append(names, vm.Name)
		}
		return names, err
	}), cobra.ShellCompDirectiveNoFileComp
}

// vmSize is a flag for a size in bytes, with a binary unit.
type vmSize int64

var vmSizeSyntax = regexp.MustCompile(`^([1-9][0-9]{0,5})(?i:([MGT])(i?B|i)?)$`)

func (s *vmSize) Type() string { return "size" }

func (s *vmSize) String() string {
	if *s == 0 {
		return ""
	}
	return api.FormatVMSize(int64(*s))
}

func (s *vmSize) Set(text string) error {
	match := vmSizeSyntax.FindStringSubmatch(text)
	if match == nil {
		return errors.New("want a whole number and a unit, such as 512M, 4G or 2T")
	}
	n, _ := strconv.ParseInt(match[1], 10, 64) // it has only digits
	*s = vmSize(n << (20 + 10*strings.Index("MGT", strings.ToUpper(match[2]))))
	return nil
}
