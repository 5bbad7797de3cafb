package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/lab"
)

func firmware(open opener) *cobra.Command {
	return &cobra.Command{
		Use: "firmware MACHINE CHANGE", Short: "Change the firmware settings of a VM that is off", Args: cli.Exact(2),
		Long: "Change the firmware settings of a VM that is off, to practice the recovery of an encrypted host. CHANGE " +
			"is clear-tpm, secure-boot-off, secure-boot-on or update-dbx.",
		Example: "  roost lab firmware m1 clear-tpm",
		ValidArgsFunction: open.complete(
			string(lab.ClearTPM), string(lab.SecureBootOff), string(lab.SecureBootOn), string(lab.UpdateDBX)),
		RunE: func(_ *cobra.Command, args []string) error {
			m, err := open.machine(args[0])
			if err != nil {
				return err
			}
			return m.ChangeFirmware(lab.FirmwareChange(args[1]))
		},
	}
}
