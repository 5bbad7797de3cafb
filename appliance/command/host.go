package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images"
)

// Host returns the roost host command.
func Host() *cobra.Command {
	c := cli.Noun("host", "Approve, monitor and manage the hosts of a site")
	cli.Group(c, "Monitor", hostListCommand(), hostShowCommand(), hostHealthCommand(), hostTopCommand(),
		hostFirewallCommand())
	cli.Group(c, "Diagnose", hostLogsCommand(), hostDiskUsageCommand(), hostPingCommand(), hostCaptureCommand(),
		hostShellCommand())
	cli.Group(c, "Set up and remove", hostApproveCommand(), hostConfigCommand(), hostReinstallCommand(),
		hostForgetCommand(), hostResetCommand())
	cli.Group(c, "Maintain", hostLockCommand(), hostUnlockCommand(), withFirmwareFlag(hostRestartCommand()),
		withFirmwareFlag(hostShutdownCommand()), hostRollbackCommand(), hostClearCommand())
	cli.Group(c, "Encryption", hostEncryptCommand(), hostRecoverCommand(), hostRecoveryKeyCommand())
	cli.Group(c, "Power and fencing", hostBMCCommand(), hostPowerCommand(), hostFenceCommand())
	cli.Group(c, "Hardware", hostCPUsCommand(), hostMemoryCommand(), hostDisksCommand(), hostInterfacesCommand(),
		hostLinksCommand(), hostDevicesCommand(), hostSensorsCommand())
	return c
}

// hostAction acts on one host and returns the host to print, or nil to print nothing.
type hostAction func(c *cobra.Command, site *client.Client, host string) (*api.Host, error)

// hostVerb returns a command that runs an action on one host and prints the host.
func hostVerb(use, shortHelp string, do hostAction) *cobra.Command {
	v := &cobra.Command{Use: use, Short: shortHelp, Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeHosts)}
	format := cli.WideFlag(v)
	v.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		h, err := do(c, site, args[0])
		if err != nil {
			return err
		}
		if h == nil {
			return nil
		}
		return printHost(c, h, *format)
	}
	return v
}

func printHost(c *cobra.Command, h *api.Host, format string) error {
	t := hostTable([]api.Host{*h})
	t.Value = h
	return t.Print(c.OutOrStdout(), format)
}

// printAccepted confirms an asynchronous request. The host's record has not changed yet and would mislead a user, so
// it is printed only as JSON or YAML.
func printAccepted(c *cobra.Command, h *api.Host, message, format string) error {
	if format == "json" || format == "yaml" {
		fmt.Fprintln(c.ErrOrStderr(), message)
		return printHost(c, h, format)
	}
	_, err := fmt.Fprintf(c.OutOrStdout(),
		"%s\n  roost host list --watch%s   shows its progress; add --wait to wait for completion\n",
		message, cli.SiteFlag(c))
	return err
}

func hostTable(hosts []api.Host) cli.Table {
	t := cli.Table{Value: hosts,
		Head: []string{
			"NAME", "PERSONALITY", "STATE", "RELEASE", "UPDATE", "PHASE", "ADMINISTRATIVE", "OPERATIONAL",
			"AVAILABILITY", "SLOT", "LAST SEEN", "FINGERPRINT", "MAC", "SERIAL", "ADDRESS", "REASON", "LOGS",
		},
		Wide: []string{
			"PHASE", "ADMINISTRATIVE", "OPERATIONAL", "AVAILABILITY", "SLOT", "LAST SEEN", "FINGERPRINT", "MAC",
			"SERIAL", "ADDRESS", "LOGS",
		},
	}
	byName := func(a, b api.Host) int { // version order puts worker-2 before worker-10
		return cmp.Or(images.Version(a.Name).Compare(images.Version(b.Name)), strings.Compare(a.Name, b.Name))
	}
	for _, h := range slices.SortedFunc(slices.Values(hosts), byName) {
		release := "-"
		update := "-"
		if r := h.Software.Running; r != nil {
			release = r.Name + " " + string(r.Version)
		}
		if h.Software.Phase != "" && h.Software.Phase != api.UpdateIdle {
			update = string(h.Software.Phase)
			if h.Software.Progress > 0 {
				update += fmt.Sprintf(" %d%%", h.Software.Progress)
			}
		}
		if h.Software.Trial {
			release += " (trial)"
		}
		t.Rows = append(t.Rows, []string{
			h.Name, dash(string(h.Personality)), hostState(h), release, update, string(h.Phase),
			string(h.Administrative),
			string(h.Operational), string(h.Availability), dash(h.Software.Slot), ago(h.LastSeen),
			short(h.Fingerprint.Hex()), dash(cmp.Or(h.BootMAC, cmp.Or(h.MACs...))), dash(h.Serial),
			dash(cmp.Or(h.Addresses...)), dash(h.Reason), dash(logsHint(&h)),
		})
	}
	return t
}

// hostState summarizes a host's phase and its three states as the most significant one.
func hostState(h api.Host) string {
	switch {
	case h.Availability == api.Offline, h.InstallationFailed():
		return string(h.Availability)
	case h.Phase != api.InService:
		return string(h.Phase)
	case h.Administrative == api.Locked:
		return string(h.Administrative)
	case h.Lock != nil:
		return "locking"
	}
	return string(h.Availability)
}

// logsHint returns the command that shows why a host is unhealthy. It is empty if the host is healthy or unreachable.
func logsHint(h *api.Host) string {
	if h.Phase != api.InService || h.Availability == api.Offline {
		return ""
	}
	for _, c := range h.Components {
		if c.State == api.Failed {
			return "roost host logs " + h.Name + " --component " + c.Family() + " --priority warning"
		}
	}
	if h.Availability != api.Available {
		return "roost host logs " + h.Name + " --priority warning"
	}
	return ""
}
