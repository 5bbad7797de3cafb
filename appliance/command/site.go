package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// Site returns the roost site command.
func Site() *cobra.Command {
	return cli.Noun(
		"site",
		"Create, configure, show and list sites",
		siteInitCommand(),
		siteListCommand(),
		siteShowCommand(),
		siteStatusCommand(),
		siteMetricsCommand(),
		siteConfigCommand(),
		siteCertificateCommand(),
		siteAuthorityCommand(),
		siteHandoverCommand(),
		siteShutdownCommand(),
		siteBackupCommand(),
		siteRestoreCommand(),
		siteForgetCommand(),
		siteJoinCommand(), siteMembershipCommand(), siteLeaveCommand(), siteForwardCommand(), siteOrderCommand(),
		siteReportCommand(),
	)
}
