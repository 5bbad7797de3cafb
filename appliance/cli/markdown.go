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
	var b strings.Builder
	fmt.Fprintf(&b, "# Command-line reference\n\n%s.\n\n", root.Short)
	fmt.Fprintf(&b, "This page is generated from the help texts. `%s COMMAND --help` prints the same information.\n\n",
		root.Name())
	var topics []*cobra.Command
	for _, sub := range root.Commands() {
		if sub.IsAdditionalHelpTopicCommand() {
			topics = append(topics, sub)
		}
	}
	markdownIndex(&b, root)
	b.WriteString("See also: [Global flags](#global-flags)")
	for _, topic := range topics {
		fmt.Fprintf(&b, ", [%s](#%s)", topic.Short, anchor(topic.Short))
	}
	b.WriteString(".\n\n## Global flags\n\n")
	markdownFlags(&b, root.LocalFlags())
	for _, noun := range subcommands(root) {
		markdownCommand(&b, noun, "##")
	}
	for _, topic := range topics {
		fmt.Fprintf(&b, "## %s\n\n", topic.Short)
		markdownText(&b, topic.Long)
	}
	_, err := io.WriteString(w, strings.TrimRight(b.String(), "\n")+"\n")
	return err
}

// markdownCommand writes the section of a command, followed by the sections of its subcommands.
func markdownCommand(b *strings.Builder, c *cobra.Command, heading string) {
	fmt.Fprintf(b, "%s %s\n\n", heading, c.CommandPath())
	if !isGroup(c) {
		fmt.Fprintf(b, "```text\n%s\n```\n\n", strings.TrimSuffix(c.UseLine(), " [flags]"))
	}
	markdownText(b, cmp.Or(c.Long, c.Short+"."))
	if len(c.Aliases) > 0 {
		fmt.Fprintf(b, "Alias: `%s`.\n\n", strings.Join(c.Aliases, "`, `"))
	}
	if !isGroup(c) {
		markdownFlags(b, ownFlags(c))
	}
	if c.Example != "" {
		fmt.Fprintf(b, "```sh\n%s\n```\n\n", dedent(c.Example))
	}
	markdownIndex(b, c)
	for _, sub := range subcommands(c) {
		markdownCommand(b, sub, "###")
	}
}

// markdownIndex writes a table that links to the subcommands of c, if it has any.
func markdownIndex(b *strings.Builder, c *cobra.Command) {
	var rows []string
	for _, sub := range subcommands(c) {
		path := sub.CommandPath()
		rows = append(rows, fmt.Sprintf("| [%s](#%s) | %s |\n", path, anchor(path), inline(sub.Short)))
	}
	if len(rows) > 0 {
		fmt.Fprintf(b, "| Command | Description |\n|---|---|\n%s\n", strings.Join(rows, ""))
	}
}

// markdownFlags writes a table of flags, if there are any. Zero values are not shown as defaults, as in help.
func markdownFlags(b *strings.Builder, flags *pflag.FlagSet) {
	var rows []string
	flags.VisitAll(func(f *pflag.Flag) {
		if !isDocumented(f) {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		usage = inline(usage)
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			usage += " (default: `" + f.DefValue + "`)"
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", strings.TrimSpace(flagName(f)+" "+value), usage))
	})
	if len(rows) > 0 {
		fmt.Fprintf(b, "| Flag | Description |\n|---|---|\n%s\n", strings.Join(rows, ""))
	}
}

// markdownText writes a help text. Runs of indented lines become code blocks, and other paragraphs one line each.
func markdownText(b *strings.Builder, text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		lines := strings.Split(strings.Trim(paragraph, "\n"), "\n")
		for len(lines) > 0 && lines[0] != "" {
			code, n := isPreformatted(lines[0]), 1
			for n < len(lines) && isPreformatted(lines[n]) == code {
				n++
			}
			if run := strings.Join(lines[:n], "\n"); code {
				fmt.Fprintf(b, "```text\n%s\n```\n\n", dedent(run))
			} else {
				fmt.Fprintf(b, "%s\n\n", inline(run))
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

// markup matches the flags, variables and URLs that inline formats as code, and the characters that it escapes.
var markup = regexp.MustCompile(`--[a-z][a-z0-9-]*|\$[A-Z_]+|[a-z]+://[^\s),;]*[^\s),;.]|[\\*_<\[|~#` + "`]")

// inline formats plain text as one line of Markdown.
func inline(text string) string {
	return markup.ReplaceAllStringFunc(strings.Join(strings.Fields(text), " "), func(match string) string {
		if len(match) == 1 {
			return `\` + match
		}
		return "`" + match + "`"
	})
}

// anchor returns the link target of a heading that consists of letters, spaces and hyphens.
func anchor(heading string) string { return strings.ReplaceAll(strings.ToLower(heading), " ", "-") }
