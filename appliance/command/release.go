package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// Release returns the roost release command.
func Release() *cobra.Command {
	return cli.Noun("release", "Publish, list, compare and delete releases",
		releaseListCommand(), releasePushCommand(), releaseCopyCommand(), releaseUseCommand(), releasePruneCommand(),
		releaseDeltaCommand(), releaseDiffCommand(), releasePackagesCommand(), releaseVulnerabilitiesCommand(),
		releaseKeyCommand())
}
