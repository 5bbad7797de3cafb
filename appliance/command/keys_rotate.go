package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/images/keys"
)

// KeysRotate returns the roost keys rotate command. It is in this package because it queries sites.
func KeysRotate() *cobra.Command {
	verbs := []*cobra.Command{
		keysRotateStartCommand(), keysRotateStatusCommand(), keysRotateNextCommand(), keysRotateAbortCommand(),
	}
	for _, c := range verbs {
		c.Flags().String("keys", "", "directory of the key set (default: $ROOST_KEYS, else ~/.config/roost/keys)")
	}
	return cli.Noun("rotate", "Replace the release key, the db key or the PCR policy key", verbs...)
}

func withKeySet(run func(*cobra.Command, *keys.Set, []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		dir, err := c.Flags().GetString("keys")
		if dir == "" {
			dir, err = keys.DefaultDir()
		}
		if err != nil {
			return err
		}
		set, err := keys.Open(dir)
		if err != nil {
			return err
		}
		return run(c, set, args)
	}
}

// sameFlags returns those of the named flags that the user has set, for a suggested command.
func sameFlags(c *cobra.Command, names ...string) (text string) {
	for _, name := range names {
		if f := c.Flag(name); f != nil && f.Changed {
			text += " --" + name
			if f.Value.Type() != "bool" {
				text += " " + f.Value.String()
			}
		}
	}
	return text
}

func rotationFlags(c *cobra.Command) string {
	return sameFlags(c, "keys", "site", cli.AllSites, "fleet")
}

const rotationPhases = `A rotation has three phases, each with one ordinary release:
  1. introduce  Hosts begin to trust the new keys.
  2. switch     The new keys sign. After a change of db, each host restarts once more for its boot loader.
  3. retire     Hosts refuse the old keys, and with them all earlier releases and media.`

func keysRotateStartCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "start [release] [db] [policy]",
		Short: "Create the new keys, and begin a rotation",
		Long: "Create new keys in the key set, and begin to replace the named ones. A change of db needs the private " +
			"KEK. No host changes until you roll out a release.\n\n" + rotationPhases,
		Example: "  roost keys rotate start release db policy\n  roost keys rotate start --from downloads/keys",
		Args:    cobra.OnlyValidArgs, ValidArgs: []string{keys.Release, keys.DB, keys.Policy},
	}
	command := c.Flags().String("command", "", "signing command that has the new keys, instead of files")
	from := c.Flags().String("from", "", "directory of a publisher's public keys, to replace them by this set's")
	c.MarkFlagsMutuallyExclusive("command", "from")
	c.RunE = withKeySet(func(c *cobra.Command, set *keys.Set, args []string) (err error) {
		switch {
		case (*from == "") == (len(args) == 0):
			return cli.Usage(c, errors.New("want either some of release, db and policy, or --from DIR"))
		case *from != "":
			err = set.TakeOver(*from)
		default:
			err = set.Start(args, *command)
		}
		if err == nil {
			fmt.Fprintf(c.ErrOrStderr(), "%s\nThe key set is now in the phase introduce. Update your offline copy.\n"+
				"Next: roost keys rotate status%s\n", rotationPhases, rotationFlags(c))
		}
		return err
	})
	return c
}

func keysRotateNextCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "next",
		Short: "Enter the next phase, once all hosts are ready",
		Long: "Check the hosts as roost keys rotate status does. If all are ready, move the key set to its next " +
			"phase, or end the rotation. Include every site that runs releases of this key set.\n\n" + rotationPhases,
		Args: cli.Exact(0),
	}
	scope := defineRotationScope(c)
	force := c.Flags().Bool("force", false, "check no site; hosts that are not ready may refuse the next release")
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	c.RunE = withKeySet(func(c *cobra.Command, set *keys.Set, _ []string) error {
		r := set.Rotation()
		if r.Phase == "" {
			return keys.ErrNoRotation
		}
		if !*force {
			ready, err := scope.report(c, set, "table")
			if err == nil && !ready {
				err = errors.New("cannot enter the next phase: not all hosts are ready; --force continues without them")
			}
			if err != nil {
				return err
			}
		}
		if r.Phase == keys.Switch {
			fmt.Fprintln(c.ErrOrStderr(), "From the next release on, hosts refuse all releases and media of the "+
				"old keys. The revocation of a Secure Boot certificate cannot be undone.")
			if err := cli.Confirm(c, *yes, "Retire the old keys?"); err != nil {
				return err
			}
		}
		if err := set.Advance(); err != nil {
			return err
		}
		printPhaseAfter(c, r)
		return nil
	})
	return c
}

func printPhaseAfter(c *cobra.Command, r keys.Rotation) {
	if next := map[keys.Phase]keys.Phase{keys.Introduce: keys.Switch, keys.Switch: keys.Retire}[r.Phase]; next != "" {
		fmt.Fprintf(c.ErrOrStderr(), "The key set is now in the phase %s.\nNext: roost keys rotate status%s\n",
			next, rotationFlags(c))
		return
	}
	fmt.Fprintln(c.ErrOrStderr(), "The rotation is complete. Update your offline copy, and create your media again.")
	if from, _, ok := r.Replaces(keys.Release); ok {
		fmt.Fprintf(c.ErrOrStderr(), "A host that rolls back would trust the old release key again. To prevent that, "+
			"run on each site: roost release key revoke %s\n", from)
	}
}

func keysRotateAbortCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "abort",
		Short: "End a rotation in its first phase, and delete the new keys",
		Long: "End a rotation in the phase introduce, and delete the new keys. Firmware that has received the new " +
			"certificate keeps it, so destroy all other copies of its key.",
		Args: cli.Exact(0),
		RunE: withKeySet(func(c *cobra.Command, set *keys.Set, _ []string) error {
			err := set.Abort()
			if err == nil {
				fmt.Fprintln(c.ErrOrStderr(), "Aborted the rotation; the key set keeps its keys.")
			}
			return err
		}),
	}
}
