package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
)

// OutputArg extends the check of a command whose first argument is a path that it writes. It refuses a word that is
// probably meant as a verb, as in "roost site backup list".
func OutputArg(check cobra.PositionalArgs) cobra.PositionalArgs {
	verbs := []string{
		"add", "cancel", "check", "create", "delete", "download", "get", "help", "list", "ls", "now", "remove",
		"restore", "rm", "run", "save", "show", "start", "status", "stop", "verify",
	}
	return func(c *cobra.Command, args []string) error {
		if len(args) > 0 && slices.Contains(verbs, args[0]) {
			return &UsageError{c, fmt.Errorf("%s has no verb %[2]q; to write to a path of that name, use ./%[2]s",
				c.CommandPath(), args[0])}
		}
		return check(c, args)
	}
}
