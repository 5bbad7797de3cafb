package command

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

func serviceRequestCommands() []*cobra.Command {
	return []*cobra.Command{
		serviceRequestCommand("move", "Move an instance to another host",
			"It stops before it starts there. The move leaves no constraint behind."),
		serviceRequestCommand("restart", "Stop a group's instances and start them again",
			"All restart at the same time, unless --host selects one."),
		serviceRequestCommand("stop", "Stop all instances and standby units of a group",
			"The group raises no alarms until it is started again."),
		serviceRequestCommand("start", "Start a stopped group", "Instances prefer the hosts that they last ran on."),
		serviceRequestCommand("clear", "Clear the failures of a group",
			"Its hosts are eligible again, and failed instances are tried at once."),
		serviceRequestCommand("pause", "Suspend the checks, restarts and moves of a group",
			"Its instances keep running, and do not fail over."),
		serviceRequestCommand("resume", "Resume a paused group", "Units that have failed meanwhile are restarted."),
	}
}

func serviceRequestCommand(verb, short, more string) *cobra.Command {
	c := &cobra.Command{
		Use: verb + " NAME", Short: short, Long: short + ". " + more, Example: "  roost service " + verb + " db",
		Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeGroups),
	}
	format := cli.WideFlag(c)
	request := api.ServiceRequest{}
	wait := &cli.Wait{}
	if verb == "move" || verb == "restart" {
		c.Flags().StringVar(&request.Host, "host", "", "select the instance on the host with this name")
	}
	if verb == "move" {
		c.Flags().StringVar(&request.To, "to", "", "name of the destination host; by default the site chooses")
	}
	if verb != "pause" {
		wait.Define(c, "wait until the instances have started or stopped")
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		g, err := site.RequestService(c.Context(), args[0], verb, request)
		if err == nil && wait.On {
			g, err = awaitGroup(c, wait, site, g, request.To)
		}
		if err != nil {
			return err
		}
		return printGroup(c.OutOrStdout(), g, *format)
	}
	return c
}

// awaitGroup waits until no instance is in transition. It fails if one cannot run, or none runs on the host to.
func awaitGroup(
	c *cobra.Command, w *cli.Wait, site *client.Client, g *api.ServiceGroup, to string,
) (*api.ServiceGroup, error) {
	has := func(states ...api.State) bool {
		return slices.ContainsFunc(g.Instances, func(in api.ServiceInstance) bool {
			return slices.Contains(states, in.State)
		})
	}
	options := follow.Options{
		Subject: "the change of service group " + g.Name,
		Hint:    "roost service show " + g.Name + cli.SiteFlag(c) + " shows it",
		Timeout: w.Timeout,
	}
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		now, err := site.ServiceGroup(ctx, g.Name)
		if err != nil {
			return follow.Progress{}, err
		}
		g = now
		if has(api.Starting, api.InstanceStopping, api.InstanceWaiting) {
			return follow.Step(g.Reason), nil
		}
		return follow.Progress{Done: true}, nil
	})
	switch {
	case err != nil:
		return nil, err
	case has(api.Failed, api.InstanceUnplaced):
		return nil, fmt.Errorf("cannot start service group %s: %s; see roost service show %[1]s", g.Name, g.Reason)
	case to != "" && !slices.Contains(g.ActiveHosts(), to):
		return nil, fmt.Errorf("cannot move service group %s: it did not start on %s; see roost service show %[1]s",
			g.Name, to)
	}
	return g, nil
}
