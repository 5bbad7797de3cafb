package cli

import (
	"github.com/spf13/cobra"
)

// SiteFlag returns the --site flag that a suggested command needs to reach the same site.
func SiteFlag(c *cobra.Command) string {
	if f := c.Flag("site"); f != nil && f.Changed {
		return " --site " + f.Value.String()
	}
	return ""
}
