package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// writeMarkdown writes the reference of all commands below root as one Markdown page. Usage lines and preformatted
// help are in text blocks, examples in sh blocks. The page depends only on the command tree.
func writeMarkdown(w io.Writer, root *cobra.Command) error {
	p := newPage(root)
	fmt.Fprintf(p, "# Command-line reference\n\n%s.\n\n", root.Short)
	fmt.Fprintf(p, "This page is generated from the help texts. `%s COMMAND --help` prints the same information.\n\n",
		root.Name())
	topics := helpTopics(root)
	p.index(root)
	p.WriteString("See also: [Global flags](#global-flags)")
	for _, topic := range topics {
		fmt.Fprintf(p, ", [%s](#%s)", topic.Short, anchor(topic.Short))
	}
	p.WriteString(".\n\n## Global flags\n\n")
	p.flags(root.PersistentFlags())
	for _, noun := range subcommands(root) {
		p.command(noun, "##")
	}
	for _, topic := range topics {
		fmt.Fprintf(p, "## %s\n\n", topic.Short)
		p.text(topic.Long)
	}
	_, err := io.WriteString(w, strings.TrimRight(p.String(), "\n")+"\n")
	return err
}

// page is a Markdown page that is being written.
type page struct {
	strings.Builder
	markup *regexp.Regexp // matches the words to format as code, and the single characters to escape
}

func newPage(root *cobra.Command) *page {
	patterns := []string{`--[a-z][a-z0-9-]*`, `\$[A-Z_]+`, `[a-z]+://[^\s),;]*[^\s),;.]`, "[\\\\*_<\\[|~#`]"}
	for todo := subcommands(root); len(todo) > 0; todo = append(todo[1:], subcommands(todo[0])...) {
		patterns = append(patterns, regexp.QuoteMeta(todo[0].CommandPath())+`\b`)
	}
	markup := regexp.MustCompile(strings.Join(patterns, "|"))
	markup.Longest()
	return &page{markup: markup}
}

// command writes the section of a command, followed by the sections of its subcommands.
func (p *page) command(c *cobra.Command, heading string) {
	fmt.Fprintf(p, "%s %s\n\n", heading, c.CommandPath())
	if !isNoun(c) {
		fmt.Fprintf(p, "```text\n%s\n```\n\n", strings.TrimSuffix(c.UseLine(), " [flags]"))
	}
	p.text(cmp.Or(description(c), c.Short+"."))
	if len(c.Aliases) > 0 {
		fmt.Fprintf(p, "Alias: `%s`.\n\n", strings.Join(c.Aliases, "`, `"))
	}
	if !isNoun(c) {
		p.flags(ownFlags(c))
	}
	if c.Example != "" {
		fmt.Fprintf(p, "```sh\n%s\n```\n\n", dedent(c.Example))
	}
	p.index(c)
	for _, sub := range subcommands(c) {
		p.command(sub, "###")
	}
}

// index writes links to the subcommands of c, in one table for each group.
func (p *page) index(c *cobra.Command) {
	for _, g := range groups(c) {
		if g.title != "" {
			fmt.Fprintf(p, "**%s**\n\n", g.title)
		}
		p.WriteString("| Command | Description |\n|---|---|\n")
		for _, sub := range g.commands {
			path := sub.CommandPath()
			fmt.Fprintf(p, "| [%s](#%s) | %s |\n", path, anchor(path), p.inline(sub.Short))
		}
		p.WriteString("\n")
	}
}

// flags writes a table of flags, if there are any. Zero values are not shown as defaults, as in help.
func (p *page) flags(flags *pflag.FlagSet) {
	var rows []string
	flags.VisitAll(func(f *pflag.Flag) {
		if !isDocumented(f) {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		usage = p.inline(usage)
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			usage += " (default: `" + f.DefValue + "`)"
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", strings.TrimSpace(flagName(f)+" "+value), usage))
	})
	if len(rows) > 0 {
		fmt.Fprintf(p, "| Flag | Description |\n|---|---|\n%s\n", strings.Join(rows, ""))
	}
}

// text writes a help text. Runs of indented lines become code blocks, and other paragraphs one line each.
func (p *page) text(text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		lines := strings.Split(strings.Trim(paragraph, "\n"), "\n")
		for len(lines) > 0 && lines[0] != "" {
			code := isPreformatted(lines[0])
			n := 1
			for n < len(lines) && isPreformatted(lines[n]) == code {
				n++
			}
			if run := strings.Join(lines[:n], "\n"); code {
				fmt.Fprintf(p, "```text\n%s\n```\n\n", dedent(run))
			} else {
				fmt.Fprintf(p, "%s\n\n", p.inline(strings.TrimLeft(run, "# "))) // cobra's help has headings
			}
			lines = lines[n:]
		}
	}
}

// dedent removes the indentation of the first line from all lines.
func dedent(text string) string {
	indent := text[:len(text)-len(strings.TrimLeft(text, " \t"))]
	return strings.ReplaceAll(strings.TrimPrefix(text, indent), "\n"+indent, "\n")
}

// inline formats plain text as one line of Markdown.
func (p *page) inline(text string) string {
	return p.markup.ReplaceAllStringFunc(strings.Join(strings.Fields(text), " "), func(match string) string {
		if len(match) == 1 {
			return `\` + match
		}
		return "`" + match + "`"
	})
}

// anchor returns the link target of a heading that consists of letters, spaces and hyphens.
func anchor(heading string) string { return strings.ReplaceAll(strings.ToLower(heading), " ", "-") }
