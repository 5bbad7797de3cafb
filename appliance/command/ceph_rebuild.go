package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

func cephRebuildCommand() *cobra.Command {
	want := api.RebuildRequest{Schema: 1}
	var wait cli.Wait
	c := &cobra.Command{
		Use: "rebuild", Short: "Restore Ceph's monitors after most or all of them are lost",
		Long: "Restore Ceph's monitors after so many have lost their databases that they cannot form a quorum. " +
			"All daemons of Ceph stop meanwhile. The data on the OSDs is not changed.\n\n" +
			"A surviving monitor is used if it is up to date, and nothing is lost. Otherwise the database is " +
			"rebuilt from the OSDs. Users created with ceph auth and options set with ceph config are then lost, " +
			"and all clients must connect again.\n\n" +
			"Every host with a monitor or an OSD must be online, or forgotten. The command is refused while the " +
			"monitors could recover by themselves, or a new host cannot read its disks. It needs the role admin.",
		Example: "  roost ceph rebuild --wait",
		Args:    cli.Exact(0),
	}
	c.Flags().BoolVar(&want.Force, "force", false,
		"give up the databases of monitors that do not start; start an empty cluster if no disk has an OSD")
	wait.Define(c, "wait until Ceph runs on all hosts again")
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		rebuild, err := site.RebuildCeph(c.Context(), want)
		if err != nil {
			return err
		}
		if !wait.On {
			fmt.Fprintf(c.ErrOrStderr(), "Ceph's monitors are being rebuilt; roost site status%s shows the progress.\n",
				cli.SiteFlag(c))
			printWaitHint(c, site, api.OperationRebuild, "")
		} else if err := awaitRebuild(c, &wait, site, rebuild); err != nil {
			return err
		}
		fmt.Fprint(c.ErrOrStderr(), rebuildConsequences(rebuild))
		return nil
	}
	return c
}

// rebuildConsequences returns what the operator must do after a rebuild.
func rebuildConsequences(r *api.Rebuild) string {
	const steps = "users created with ceph auth and options set with ceph config are lost. " +
		"With backups of data, roost backup restore ceph/.users --replace brings the users back. " +
		"Restart the hosts whose pods or virtual machines use Ceph, and all other clients.\n"
	switch {
	case r.Source == api.FromMonitor:
		return "A surviving monitor was used, so all users and options are kept.\n"
	case r.Source == api.FromNothing:
		return "No disk had an OSD, so the cluster is empty. Run roost backup restore --all to restore its data.\n"
	case r.Source == "" && r.Force && len(r.Survivors) == 0:
		return "If no disk has an OSD, the cluster starts empty; run roost backup restore --all to restore its data. " +
			"Otherwise, " + steps
	case r.Source == "" && len(r.Survivors) > 0:
		return "If the surviving monitor is out of date, " + steps
	}
	return "With the former monitors, " + steps
}

// awaitRebuild waits until Ceph runs again, prints each step, and keeps rebuild current.
func awaitRebuild(c *cobra.Command, w *cli.Wait, site *client.Client, rebuild *api.Rebuild) error {
	options := follow.Options{
		Subject:  "the rebuild",
		Hint:     "roost site status" + cli.SiteFlag(c) + " shows it",
		Timeout:  w.Timeout,
		MinPause: time.Second,
		MaxPause: listPause,
	}
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		step, err := pollRebuild(ctx, site, rebuild)
		return follow.Progress{Steps: []string{step}, Done: step == ""}, err
	})
	if err == nil {
		fmt.Fprintln(c.ErrOrStderr(), "Ceph runs again. Further monitors join by themselves.")
	}
	return err
}

func pollRebuild(ctx context.Context, site *client.Client, rebuild *api.Rebuild) (string, error) {
	status, err := site.Status(ctx)
	if err != nil {
		return "", err
	}
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return "", err
	}
	current := status.Placement != nil && status.Placement.Rebuild != nil
	if current {
		*rebuild = *status.Placement.Rebuild
	}
	return rebuildStep(current, hosts), nil
}

// rebuildStep describes what a rebuild waits for, or returns "" once it has ended and Ceph serves on all hosts.
func rebuildStep(current bool, hosts []api.Host) string {
	var steps []string
	for _, h := range hosts {
		c := h.Component("ceph")
		i := slices.IndexFunc(h.Operations, func(o api.Operation) bool { return o.Kind == "rebuild" })
		switch {
		case c == nil:
		case h.Availability == api.Offline:
			steps = append(steps, h.Name+" is offline")
		case i >= 0 && h.Operations[i].Blocker != "":
			steps = append(steps, h.Name+": "+h.Operations[i].Blocker)
		case i >= 0:
			steps = append(steps, h.Name+": "+h.Operations[i].Step)
		case !current && c.State != api.Ready && !c.Serving:
			steps = append(steps, h.Name+": starting "+c.Step)
		}
	}
	if current && len(steps) == 0 {
		return "waiting for the hosts"
	}
	return strings.Join(steps, "; ")
}
