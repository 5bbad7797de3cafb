package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func fleetOperationCommand() *cobra.Command {
	noun := operationNoun{
		path:     "roost fleet operation",
		covers:   "Those of a hub are its campaigns; roost operation list shows those of a site.",
		kinds:    []string{api.OperationCampaign},
		connect:  func(c *cobra.Command) (operationAPI, error) { return connectHub(c) },
		complete: func(func(api.Operation) bool) cobra.CompletionFunc { return cobra.NoFileCompletions },
	}
	return cli.Noun("operation", "List, follow and cancel the operations of the hub", noun.verbs()...)
}
