package cli

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
)

// position is the annotation that orders the commands of a group, because cobra sorts all commands by name.
const position = "position"

// Group adds commands to parent under a heading. Help, the manual pages and the reference list groups and their
// commands in the order in which they were added.
func Group(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for i, c := range commands {
		if c.Annotations == nil {
			c.Annotations = map[string]string{}
		}
		c.GroupID = title
		c.Annotations[position] = fmt.Sprintf("%03d", i)
	}
	parent.AddCommand(commands...)
}

// group is a list of commands with a heading.
type group struct {
	title    string // empty for the commands that are in no group
	commands []*cobra.Command
}

// groups returns the visible subcommands of c by group. Those without a group come first, sorted by name.
func groups(c *cobra.Command) (all []group) {
	for _, g := range append([]*cobra.Group{{}}, c.Groups()...) {
		commands := slices.DeleteFunc(subcommands(c), func(sub *cobra.Command) bool { return sub.GroupID != g.ID })
		slices.SortStableFunc(commands, func(a, b *cobra.Command) int {
			return cmp.Compare(a.Annotations[position], b.Annotations[position])
		})
		if len(commands) > 0 {
			all = append(all, group{g.Title, commands})
		}
	}
	return all
}
