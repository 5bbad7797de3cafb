package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"roost/images/userfile"
)

// Table is the output of a command: rows for the table formats, and a value for JSON and YAML.
type Table struct {
	Head  []string
	Wide  []string // columns that only -o wide shows, so that the others fit in 80 columns
	Rows  [][]string
	Value any
}

// Print writes the table in one of the formats of [OutputFlag] and [WideFlag].
func (t Table) Print(w io.Writer, format string) error {
	switch format {
	case "json":
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(t.Value)
	case "yaml":
		return userfile.WriteYAML(w, t.Value)
	case "table", "wide":
		tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
		oneLine := strings.NewReplacer("\n", "; ", "\t", " ") // hosts join their errors with newlines
		for _, r := range append([][]string{t.Head}, t.Rows...) {
			var shown []string
			for i, cell := range r {
				if format == "wide" || !slices.Contains(t.Wide, t.Head[i]) {
					shown = append(shown, Printable(oneLine.Replace(cell)))
				}
			}
			fmt.Fprintln(tw, strings.Join(shown, "\t"))
		}
		return tw.Flush()
	}
	return fmt.Errorf("cannot print as %q: want table, json or yaml", format)
}

// OutputFlag defines -o with the formats table, json and yaml.
func OutputFlag(c *cobra.Command) *string { return FormatFlag(c, "table", "json", "yaml") }

// WideFlag is like [OutputFlag], for a table with wide columns.
func WideFlag(c *cobra.Command) *string { return FormatFlag(c, "table", "wide", "json", "yaml") }

// FormatFlag defines -o with the given formats. The first is the default.
func FormatFlag(c *cobra.Command, words ...string) *string {
	format := words[0]
	c.Flags().VarP(choice{&format, words}, "output", "o", "output format: "+Either(words))
	Offer(c, "output", cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
	return &format
}
