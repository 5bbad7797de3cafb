//go:build linux

package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/backup/kit"
	"roost/appliance/cli"
	"roost/appliance/command/recovery"
)

func defineNetworkRestore(c *cobra.Command, r *recovery.NetworkRestore) {
	f := c.Flags()
	f.StringVar(&r.File, "restore", "", "recovery kit of the site to restore, or with --seed a backup `file`")
	f.BoolVar(&r.Drill, "drill", false,
		"with --restore, omit the site's hub, backup target, receivers and BMCs (default without a terminal)")
	f.BoolVar(&r.HostIsOff, "old-host-is-off", false,
		"with --restore, confirm that all controllers of the site are off for good, and replace them")
	f.StringVar(&r.MAC, "mac", "", "with --restore, MAC `address` of the NIC from which the new machine boots")
	f.StringVar(&r.NIC, "nic", "", "with --mac, its other NICs, as OLD=NEW,... (default: by their links)")
	f.StringVar(&r.Disk, "disk", "", "with --mac, disk to install to (default: one like the former, or the smallest)")
	f.BoolVar(&r.Wipe, "wipe", false, "with --mac, install even if the disk contains data, and erase that data")
	recovery.DefineAsOf(c)
	c.MarkFlagsMutuallyExclusive("drill", "old-host-is-off")
}

// checkRestoreFlags returns the file that describes the site: that of --seed, or else a recovery kit, or "".
func checkRestoreFlags(c *cobra.Command, r *recovery.NetworkRestore, seedFile string) (string, error) {
	for _, needs := range [][2]string{
		{"drill", "restore"}, {"old-host-is-off", "restore"}, {"mac", "restore"},
		{"nic", "mac"}, {"disk", "mac"}, {"wipe", "mac"},
	} {
		if c.Flags().Changed(needs[0]) && c.Flag(needs[1]).Value.String() == "" {
			return "", cli.Usage(c, fmt.Errorf("--%s needs --%s", needs[0], needs[1]))
		}
	}
	switch restoresKit := kit.IsFile(r.File); {
	case !restoresKit && !recovery.AsOf(c).IsZero():
		return "", cli.Usage(c, errors.New("--as-of needs --restore with a recovery kit"))
	case restoresKit && seedFile != "":
		return "", cli.Usage(c, errors.New("a recovery kit describes its site; omit --seed"))
	case r.File != "" && !restoresKit && seedFile == "":
		return "", cli.Usage(c, errors.New("--restore needs --seed, unless it names a recovery kit"))
	case r.File == "" && kit.IsFile(seedFile):
		return "", cli.Usage(c, errors.New("a recovery kit is for a restore; give it to --restore"))
	case r.MAC == "" && (restoresKit || kit.IsFile(seedFile)):
		return "", cli.Usage(c, errors.New("a recovery kit needs --mac, with the MAC address of the new machine"))
	case restoresKit:
		return r.File, nil
	}
	return seedFile, nil
}
