package command

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func cephRaiseFullRatioCommand() *cobra.Command {
	return &cobra.Command{
		Use: "raise-full-ratio", Short: "Let a full Ceph accept writes for an hour, so that data can be deleted",
		Long: "Raise Ceph's full ratio by 2 % of each disk, to at most 97 %, for an hour. A full Ceph blocks all " +
			"writes, including those that OpenStack needs to delete a VM or a volume. Stop the workloads that fill " +
			"it first, because they can use the additional space too.\n\n" +
			"The ratio returns to its previous value by itself. Repeating the command restarts the hour, and does " +
			"not raise the ratio further. It needs the role operator.",
		Example: "  roost ceph raise-full-ratio",
		Args:    cli.Exact(0),
		RunE: func(c *cobra.Command, _ []string) error {
			site, err := connect(c)
			if err != nil {
				return err
			}
			defer site.Close()
			raised, err := site.RaiseFullRatio(c.Context())
			if err != nil {
				return err
			}
			fmt.Fprintf(c.ErrOrStderr(), "Ceph's full ratio is being raised until %s. Delete data or add a disk now.\n",
				raised.Until.Local().Format(time.TimeOnly+" MST"))
			return nil
		},
	}
}
