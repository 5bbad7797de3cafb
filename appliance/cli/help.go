package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// columns is the width of help texts. Examples are not wrapped.
const columns = 80

// helpCommand returns the roost help command.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use: "help [COMMAND]", Short: "Show help for a command",
		ValidArgsFunction: completeHelp,
		RunE: func(c *cobra.Command, args []string) error {
			target, rest, err := c.Root().Find(args)
			if err == nil && target.HasSubCommands() {
				err = NoArgs(target, rest)
			}
			if err != nil {
				return err
			}
			target.InitDefaultHelpFlag()
			target.InitDefaultVersionFlag()
			return target.Help()
		},
	}
}

// completeHelp completes the arguments of roost help.
func completeHelp(c *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	if target, rest, err := c.Root().Find(args); err == nil && len(rest) == 0 {
		for _, verb := range target.Commands() {
			if verb.IsAvailableCommand() || verb.IsAdditionalHelpTopicCommand() {
				names = append(names, cobra.CompletionWithDesc(verb.Name(), verb.Short))
			}
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// appendices maps the description of a command to the function that returns its end. With commands as keys, it would
// retain every command tree that a test has built.
var appendices sync.Map

// Appendix ends the description of c with a text that is too slow to compute at each start of the program.
func Appendix(c *cobra.Command, text func() string) { appendices.Store(c.Long, text) }

// description returns the long description of c, with its appendix.
func description(c *cobra.Command) string {
	if text, ok := appendices.Load(c.Long); ok {
		return c.Long + "\n\n" + text.(func() string)()
	}
	return c.Long
}

// writeHelp prints a command's help. It ignores write errors, which the caller could not handle.
func writeHelp(w io.Writer, c *cobra.Command) {
	fmt.Fprintf(w, "%s\n", wrap(cmp.Or(description(c), c.Short), 0))
	if c.Runnable() || c.HasSubCommands() {
		fmt.Fprintln(w)
		_ = writeUsage(w, c)
	}
}

func writeUsage(w io.Writer, c *cobra.Command) error {
	var b strings.Builder
	section := func(title, text string) {
		text = strings.TrimRight(text, "\n ")
		if text != "" {
			fmt.Fprintf(&b, "%s:\n%s\n\n", title, text)
		}
	}
	line := "  " + c.UseLine()
	if c.HasAvailableSubCommands() {
		line = "  " + c.CommandPath() + " COMMAND"
	}
	section("Usage", line)
	if len(c.Aliases) > 0 {
		section("Aliases", "  "+c.NameAndAliases())
	}
	section("Examples", c.Example)
	for _, g := range groups(c) {
		section(cmp.Or(g.title, "Commands"), listCommands(g.commands))
	}
	section("Help topics", listCommands(helpTopics(c)))
	section("Flags", c.LocalFlags().FlagUsagesWrapped(columns))
	section("Global flags", c.InheritedFlags().FlagUsagesWrapped(columns))
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "Run %s COMMAND --help for details.\n", c.CommandPath())
	}
	_, err := io.WriteString(w, strings.TrimRight(b.String(), "\n")+"\n")
	return err
}

// helpTopics returns the help topics below c.
func helpTopics(c *cobra.Command) (topics []*cobra.Command) {
	for _, sub := range c.Commands() {
		if sub.IsAdditionalHelpTopicCommand() {
			topics = append(topics, sub)
		}
	}
	return topics
}

// listCommands lists commands, each with its summary.
func listCommands(commands []*cobra.Command) string {
	var b strings.Builder
	for _, c := range commands {
		name := fmt.Sprintf("  %-*s ", c.NamePadding(), c.Name())
		fmt.Fprintf(&b, "%s%s\n", name, wrap(c.Short, len(name)))
	}
	return b.String()
}

// wrap wraps paragraphs and indents all lines but the first. Lines that are already indented are left unchanged.
func wrap(text string, indent int) string {
	var b strings.Builder
	at := indent
	margin := "\n" + strings.Repeat(" ", indent)
	begin := true // at the start of a paragraph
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
			at += size
			begin = false
		}
	}
	return b.String()
}
