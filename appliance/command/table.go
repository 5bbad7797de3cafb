// Package command holds the verbs of roost that talk to a site's API, and the argument parsing, help texts and tables
// that all verbs of roost share.
//
// A verb parses its flags, calls the client, and prints the result. All decisions are the site's.
package command

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"roost/appliance/spec/document"
)

// Table is the output of a verb: rows for people, and a value for programs.
type Table struct {
	Head  []string
	Wide  []string // columns that only -o wide shows, so that the others fit into 80 characters
	Rows  [][]string
	Value any
}

// OutputFlag adds -o to a verb that prints a table.
func OutputFlag(c *cobra.Command) *string { return outputFlag(c, "table", "json", "yaml") }

// WideFlag is like [OutputFlag], for a table with wide columns.
func WideFlag(c *cobra.Command) *string { return outputFlag(c, "table", "wide", "json", "yaml") }

func outputFlag(c *cobra.Command, words ...string) *string {
	format := words[0]
	c.Flags().VarP(choice{&format, words}, "output", "o", "output format: "+either(words))
	Offer(c, "output", cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
	return &format
}

// Print writes the table in one of the formats of [OutputFlag] and [WideFlag].
func (t Table) Print(w io.Writer, format string) error {
	switch format {
	case "json":
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(t.Value)
	case "yaml":
		return document.Write(w, t.Value)
	case "table", "wide":
		tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
		oneLine := strings.NewReplacer("\n", "; ", "\t", " ") // hosts join their errors with line feeds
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
