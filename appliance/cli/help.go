package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// columns is the width of help texts. Examples are not wrapped.
const columns = 80

// helpCommand is the verb that prints the help of others.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use: "help [COMMAND]", Short: "Explain a command",
		ValidArgsFunction: completeHelp,
		RunE: func(c *cobra.Command, args []string) error {
			about, rest, err := c.Root().Find(args)
			if err == nil && about.HasSubCommands() {
				err = NoArgs(about, rest)
			}
			if err != nil {
				return err
			}
			about.InitDefaultHelpFlag()
			about.InitDefaultVersionFlag()
			return about.Help()
		},
	}
}

// completeHelp completes the arguments of roost help.
func completeHelp(c *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	if about, rest, err := c.Root().Find(args); err == nil && len(rest) == 0 {
		for _, verb := range about.Commands() {
			if verb.IsAvailableCommand() || verb.IsAdditionalHelpTopicCommand() {
				names = append(names, cobra.CompletionWithDesc(verb.Name(), verb.Short))
			}
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// writeHelp prints a command's help. Write errors are ignored: nobody could act on them.
func writeHelp(w io.Writer, c *cobra.Command) {
	fmt.Fprintf(w, "%s\n", wrap(cmp.Or(c.Long, c.Short), 0))
	if c.Runnable() || c.HasSubCommands() {
		fmt.Fprintln(w)
		_ = writeUsage(w, c)
	}
}

func writeUsage(w io.Writer, c *cobra.Command) error {
	var b strings.Builder
	part := func(title, text string) {
		if text = strings.TrimRight(text, "\n "); text != "" {
			fmt.Fprintf(&b, "%s:\n%s\n\n", title, text)
		}
	}
	line := "  " + c.UseLine()
	if c.HasAvailableSubCommands() {
		line = "  " + c.CommandPath() + " COMMAND"
	}
	part("Usage", line)
	if len(c.Aliases) > 0 {
		part("Aliases", "  "+c.NameAndAliases())
	}
	part("Examples", c.Example)
	part("Commands", listCommands(c, (*cobra.Command).IsAvailableCommand))
	part("Help topics", listCommands(c, (*cobra.Command).IsAdditionalHelpTopicCommand))
	part("Flags", c.LocalFlags().FlagUsagesWrapped(columns))
	part("Flags of all commands", c.InheritedFlags().FlagUsagesWrapped(columns))
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "%s COMMAND --help explains a command.\n", c.CommandPath())
	}
	_, err := io.WriteString(w, strings.TrimRight(b.String(), "\n")+"\n")
	return err
}

// listCommands returns the subcommands of c that kind accepts, each with its short help.
func listCommands(c *cobra.Command, kind func(*cobra.Command) bool) string {
	var b strings.Builder
	for _, below := range c.Commands() {
		if kind(below) {
			name := fmt.Sprintf("  %-*s ", below.NamePadding(), below.Name())
			fmt.Fprintf(&b, "%s%s\n", name, wrap(below.Short, len(name)))
		}
	}
	return b.String()
}

// wrap wraps paragraphs and indents all lines but the first. Lines that are already indented are left unchanged.
func wrap(text string, indent int) string {
	var b strings.Builder
	at, margin := indent, "\n"+strings.Repeat(" ", indent)
	begin := true // of a paragraph
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if line == "" || line[0] == ' ' || line[0] == '\t' {
			if b.Len() > 0 {
				b.WriteString("\n")
			}
			b.WriteString(line)
			begin = true
			continue
		}
		if begin && b.Len() > 0 {
			b.WriteString(margin)
			at = indent
		}
		for word := range strings.FieldsSeq(line) {
			size := utf8.RuneCountInString(word)
			switch {
			case begin:
			case at+1+size > columns:
				b.WriteString(margin)
				at = indent
			default:
				b.WriteString(" ")
				at++
			}
			b.WriteString(word)
			at, begin = at+size, false
		}
	}
	return b.String()
}
