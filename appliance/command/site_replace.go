package command

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/backup/kit"
	"roost/appliance/cli"
	"roost/appliance/command/recovery"
	"roost/appliance/command/replacement"
	"roost/appliance/hub/hubclient"
)

// SiteReplace returns the roost site replace command.
func SiteReplace(reader recovery.BackupReader) *cobra.Command {
	r := &replacement.Replacement{Reader: reader}
	c := &cobra.Command{
		Use:   "replace KIT|NAME|DIR [ADDRESS]",
		Short: "Replace the dead host of a one-host site by a spare",
		Long: "Install a spare from the site's newest backup, with the release and the configuration of the old host, " +
			"and restore its VMs and volumes. The old host must be off. If the command is interrupted, repeat it on " +
			"the same computer. It ends with a list of what did not come back, and then its exit status is not 0.\n\n" +
			"KIT is the recovery kit from roost backup setup, with which the backup is read from its target. The " +
			"spare boots a medium from roost site medium, or you give the ADDRESS on its screen. DIR, the directory " +
			"from roost site init, also needs --backup.\n\n" +
			"NAME or hub:NAME is a site of the fleet; its spare boots a medium from roost fleet medium.",
		Example: "  roost site replace mysite.kit --root-key root.key --wait\n" +
			"  roost site replace berlin-1 --machine \"bag gem civ lau fin cer dic har\" --recovery-key recovery.key\n" +
			"  roost site replace mysite 192.0.2.57 --backup mysite.backup",
		Args: machineArgs(&r.Options, 1),
	}
	defineMachineFlags(c, &r.Options)
	f := c.Flags()
	f.Lookup("nic").Usage = "NICs of the spare, as OLD=NEW,... with names or MAC addresses (default: by their links)"
	f.StringVar(&r.BackupFile, "backup", "", "`file` with a backup of the site (default: from the target or the hub)")
	f.Lookup("root-key").Usage = "file with the site's root key (default: root.key next to the kit or the site file)"
	f.StringSliceVar(&r.CephDisks, "ceph", nil, "`disk` for Ceph; repeatable (default: blank ones of the former sizes)")
	f.BoolVar(&r.HostIsOff, "old-host-is-off", false, "confirm that the old host is powered off, which --yes does not")
	undo := f.Bool("undo", false, "return a site of the fleet to its old host, and retire the spare")
	recovery.DefineAsOf(c)
	c.MarkFlagsMutuallyExclusive("undo", "backup")
	c.RunE = func(c *cobra.Command, args []string) error {
		name, remote := strings.CutPrefix(args[0], "hub:")
		switch {
		case !remote && !*undo && (r.BackupFile != "" || kit.IsFile(args[0])):
			return r.Directly(c, args[0], strings.Join(args[1:], ""))
		case !recovery.AsOf(c).IsZero():
			return cli.Usage(c, errors.New("--as-of needs the site's recovery kit"))
		case len(args) > 1 || !*undo && r.Options.Fingerprint == "":
			return cli.Usage(c, errors.New("want KIT [ADDRESS], NAME with --machine, or DIR [ADDRESS] with --backup"))
		}
		return withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
			if *undo {
				return r.Undo(c, hub, name)
			}
			return r.ThroughHub(c, hub, name)
		})(c, args)
	}
	return cli.CleansUp(c)
}
