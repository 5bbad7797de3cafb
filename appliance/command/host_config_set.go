package command

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/spec"
)

func hostConfigSetCommand() *cobra.Command {
	return editHostSettings(&settingEdit{}, &cobra.Command{
		Use:   "set HOST [PATH=VALUE...]",
		Short: "Change single settings of a host",
		Long: "Change single settings of a host. A value that differs from the site's becomes an override. " +
			sameAsFile + "\n\n" + setHelp,
		Example: "  roost host config set worker-0 timeZone=Europe/Lisbon\n" +
			"  roost host config set worker-0 network.bonds.bond0.mtu=9000 --dry-run",
	})
}

func hostConfigUnsetCommand() *cobra.Command {
	return editHostSettings(&settingEdit{unset: true}, &cobra.Command{
		Use:   "unset HOST PATH...",
		Short: "Remove single settings of a host",
		Long: "Remove single settings of a host, even if the site has them. To use the site's value instead, run " +
			"roost host config HOST --follow PATH. " + sameAsFile + "\n\n" + pathHelp,
		Example: "  roost host config unset worker-0 proxy",
	})
}

func editHostSettings(edit *settingEdit, c *cobra.Command) *cobra.Command {
	change := hostChange{partial: true}
	change.define(c)
	edit.define(c)
	c.Args = cobra.ArbitraryArgs
	c.ValidArgsFunction = cli.FirstArg(completeHosts)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if len(args) == 0 {
			return cli.Usage(c, errors.New("want a host, and then its settings"))
		}
		if err := edit.parse(c, args[1:]); err != nil {
			return err
		}
		if err := change.connect(args[0]); err != nil {
			return err
		}
		defer change.site.Close()
		return change.modify(func(want *spec.Config) error {
			if err := edit.apply(want); err != nil {
				return err
			}
			if edit.setsMode {
				want.Firewall.NameMode()
			}
			if i := slices.IndexFunc(want.Interfaces, func(i spec.Interface) bool { return i.MAC == "" }); i >= 0 {
				return fmt.Errorf("cannot use interfaces.%d: it names no NIC; also set interfaces.%[1]d.mac=MAC, and "+
					"interfaces.%[1]d.dhcp=true or its addresses; roost host show %s%s lists the NICs",
					i, args[0], cli.SiteFlag(c))
			}
			return nil
		})
	}
	return c
}
