package command

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"roost/appliance/lab"
	"roost/appliance/lab/emulator"
	"roost/builder"
	buildcommand "roost/builder/command"
)

// emulatorCommand is a verb of the lab that builds on what makes images.
func emulatorCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "emulator [DIR]",
		Short: "Unpack a faster QEMU for the lab where this computer's own is old",
		Long: "Unpack Debian 13's QEMU for the lab, without installing it, where this computer's own is older: machines\n" +
			"without KVM start in three quarters of the time. The lab finds it by itself. Where this computer's own is as\n" +
			"new, an unpacked one is removed.\n\n" +
			"DIR is to be a directory on your PATH, or that of roost itself; without it the lab has a place of its own.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			dir := append(args, "")[0]
			if dir == "" {
				if os.Geteuid() != 0 {
					return errors.New("cannot unpack QEMU for the lab: this needs root; run it with sudo, or name a directory")
				}
				var err error
				if dir, err = lab.EmulatorDir(); err != nil {
					return err
				}
			}
			unpacked, err := emulator.Prepare(c.Context(), dir, func(do func(*builder.Workshop) error) error {
				return buildcommand.WithWorkshop(c, do)
			})
			if err != nil {
				return err
			}
			said := "This computer's own QEMU is as fast: the lab uses that."
			if unpacked {
				said = fmt.Sprintf("Debian 13's QEMU is in %s, for the lab alone.", dir)
			}
			_, err = fmt.Fprintln(c.ErrOrStderr(), said)
			return err
		},
	}
}
