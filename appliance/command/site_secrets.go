package command

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

const rotationWaitUsage = "wait until the rotation is done"

func siteRotateSecretsCommand() *cobra.Command {
	var want api.SecretRotationRequest
	var wait cli.Wait
	c := &cobra.Command{
		Use: "rotate-secrets", Short: "Replace the secrets of Kubernetes, Ceph and OpenStack",
		Long: "Replace the keys, passwords and CAs of Kubernetes, Ceph and OpenStack, and list the secrets that you " +
			"must replace yourself. After a theft, first remove the host with roost host forget.\n\n" +
			"All hosts restart, one at a time, and operators need new credentials for these components. The rotation " +
			"continues after a failover or a power cut, and cannot be canceled. The command needs the role admin.",
		Example: "  roost site rotate-secrets --dry-run\n  roost site rotate-secrets --wait\n" +
			"  roost site rotate-secrets --component ceph",
		Args: cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	f := c.Flags()
	f.StringSliceVar(&want.Components, "component", nil, "only ceph, kubernetes or openstack; may be repeated")
	f.BoolVar(&want.DryRun, "dry-run", false, "only show the plan")
	yes := f.BoolP("yes", "y", false, "do not ask for confirmation")
	wait.Define(c, rotationWaitUsage)
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		status, err := site.RotateSecrets(c.Context(),
			api.SecretRotationRequest{Components: want.Components, DryRun: true})
		switch {
		case err != nil:
			return err
		case want.DryRun:
			return printSecrets(c, *format, status, describeRotationPlan)
		case len(status.Blockers) > 0:
			return fmt.Errorf("cannot rotate secrets: %s", strings.Join(status.Blockers, "\n"))
		}
		describeRotationPlan(c.ErrOrStderr(), status)
		if err := cli.Confirm(c, *yes, "The rotation cannot be canceled. Start it?"); err != nil {
			return err
		}
		status, err = site.RotateSecrets(c.Context(), want)
		if err != nil {
			return err
		}
		return followRotation(c, &wait, site, *format, status)
	}
	return c
}

func siteSecretsCommand() *cobra.Command {
	var wait cli.Wait
	c := &cobra.Command{
		Use: "secrets", Short: "Show the progress of a rotation of secrets, and lost hosts",
		Long: "Show the progress of roost site rotate-secrets, the secrets that it cannot replace, and the lost " +
			"hosts whose secrets are still valid. It prints no secret.",
		Example: "  roost site secrets\n  roost site secrets --wait\n  roost site secrets --dismiss",
		Args:    cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	dismiss := c.Flags().Bool("dismiss", false, "record that the lost hosts were not stolen; needs the role admin")
	wait.Define(c, rotationWaitUsage)
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		request := site.SecretsStatus
		if *dismiss {
			request = site.DismissSecretExposures
		}
		status, err := request(c.Context())
		if err != nil {
			return err
		}
		return followRotation(c, &wait, site, *format, status)
	}
	return c
}

// followRotation prints the status, after it has waited for the end of a rotation if that is requested.
func followRotation(c *cobra.Command, w *cli.Wait, site *client.Client, format string, s *api.SecretsStatus) error {
	if w.On && s.Rotation.Active() {
		options := follow.Options{
			Subject:  "the rotation",
			Hint:     "roost site secrets" + cli.SiteFlag(c) + " shows it",
			Timeout:  w.Timeout,
			MinPause: 2 * time.Second,
		}
		err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
			now, err := site.SecretsStatus(ctx)
			if err != nil {
				return follow.Progress{}, err
			}
			s = now
			return follow.Progress{Steps: []string{rotationStep(s)}, Done: !s.Rotation.Active()}, nil
		})
		if err != nil {
			return err
		}
	}
	return printSecrets(c, format, s, describeSecrets)
}

func rotationStep(s *api.SecretsStatus) string {
	return cli.Printable(strings.TrimSuffix(string(s.Rotation.Stage)+": "+s.Waiting, ": "))
}

func printSecrets(
	c *cobra.Command, format string, s *api.SecretsStatus, describe func(io.Writer, *api.SecretsStatus),
) error {
	if format != "table" {
		return cli.Table{Value: s}.Print(c.OutOrStdout(), format)
	}
	describe(c.OutOrStdout(), s)
	return nil
}

func describeRotationPlan(w io.Writer, s *api.SecretsStatus) {
	printSecretsSection(w, "Replaces", s.Replaces)
	printSecretsSection(w, "Effects", s.Effects)
	printSecretsSection(w, "Cannot replace", remainingSecrets(s))
	printSecretsSection(w, "Blockers", s.Blockers)
}

func describeSecrets(w io.Writer, s *api.SecretsStatus) {
	switch r := s.Rotation; {
	case r.Active():
		fmt.Fprintf(w, "The secrets of %s are being rotated. Stage %s\n", strings.Join(r.Components, ", "),
			rotationStep(s))
	case s.Rotated():
		fmt.Fprintf(w, "The secrets of %s were rotated on %s.\n", strings.Join(r.Components, ", "),
			r.Since.Local().Format(time.DateOnly))
		printSecretsSection(w, "Not replaced", remainingSecrets(s))
	default:
		fmt.Fprintln(w, "The secrets have never been rotated.")
	}
	var lost []string
	for _, e := range s.Exposures {
		lost = append(lost, e.Name+": "+strings.Join(e.Components, ", "))
	}
	printSecretsSection(w, "Lost hosts with valid secrets", lost)
}

func remainingSecrets(s *api.SecretsStatus) (list []string) {
	for _, secret := range s.Remaining {
		list = append(list, secret.Name+": "+secret.Next)
	}
	return list
}

func printSecretsSection(w io.Writer, title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintln(w, title+":")
	}
	for _, item := range items {
		fmt.Fprintln(w, "  -", cli.Printable(item))
	}
}
