package command

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"roost/appliance/cli"
)

// sectionRows is the number of rows of a section that the format table shows.
const sectionRows = 25

// sections is a text report: headings with indented, aligned rows.
type sections struct {
	strings.Builder
	wide bool
}

// add appends a section, unless it has no rows.
func (s *sections) add(heading string, rows [][]string) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(s, "\n%s\n", heading)
	var aligned strings.Builder
	t := tabwriter.NewWriter(&aligned, 0, 0, 2, ' ', 0)
	oneLine := strings.NewReplacer("\n", " ", "\t", " ")
	for i, row := range rows {
		if i == sectionRows && !s.wide {
			fmt.Fprintf(t, "and %d more; -o wide lists all\n", len(rows)-i)
			break
		}
		for _, cell := range row {
			fmt.Fprint(t, cli.Printable(oneLine.Replace(cell)), "\t")
		}
		fmt.Fprintln(t)
	}
	_ = t.Flush() // a Builder does not fail
	for line := range strings.Lines(aligned.String()) {
		fmt.Fprintf(s, "  %s\n", strings.TrimRight(line, " \n"))
	}
}

// list appends a section of sentences.
func (s *sections) list(heading string, lines []string) {
	var rows [][]string
	for _, line := range lines {
		rows = append(rows, []string{line})
	}
	s.add(heading, rows)
}

// printReport prints value as JSON or YAML, or else the text that write produces.
func printReport(w io.Writer, format string, value any, write func(*sections)) error {
	if format == "json" || format == "yaml" {
		return cli.Table{Value: value}.Print(w, format)
	}
	s := &sections{wide: format == "wide"}
	write(s)
	_, err := io.WriteString(w, cli.Printable(s.String()))
	return err
}

// groupBy groups items by a key, in the order of their first appearance.
func groupBy[T any](items []T, key func(T) string) (groups [][]T) {
	index := map[string]int{}
	for _, item := range items {
		i, ok := index[key(item)]
		if !ok {
			i = len(groups)
			index[key(item)] = len(groups)
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], item)
	}
	return groups
}

// andMore returns the first name of a group of n.
func andMore(first string, n int) string {
	if n > 1 {
		return fmt.Sprintf("%s and %d more", first, n-1)
	}
	return first
}
