package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// printNotes prints the notes that are not empty to stderr.
func printNotes(c *cobra.Command, notes ...string) {
	for _, note := range notes {
		if note != "" {
			fmt.Fprintf(c.ErrOrStderr(), "note: %s\n", cli.Printable(note))
		}
	}
}

// printUnchanged notes that a successful command had no effect, and why.
func printUnchanged(c *cobra.Command, why string) { printNotes(c, "nothing changed: "+why) }
