package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Manual returns the roost manual command, which writes the manual pages or the Markdown reference. It is hidden,
// because only packaging and the documentation need it.
func Manual() *cobra.Command {
	c := &cobra.Command{
		Use:    "manual DIR|--markdown",
		Short:  "Write the manual pages to DIR, or print the command-line reference as Markdown",
		Hidden: true,
	}
	markdown := c.Flags().Bool("markdown", false, "print one Markdown page instead of writing manual pages")
	c.Args = func(c *cobra.Command, args []string) error {
		if *markdown {
			return Exact(0)(c, args)
		}
		return Exact(1)(c, args)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if *markdown {
			return writeMarkdown(c.OutOrStdout(), c.Root())
		}
		return writePages(args[0], c.Root())
	}
	return c
}

// writePages writes a manual page for root and one for each of its subcommands.
func writePages(dir string, root *cobra.Command) error {
	if err := writePage(dir, root, nil); err != nil {
		return err
	}
	for _, noun := range subcommands(root) {
		if err := writePage(dir, noun, leaves(noun)); err != nil {
			return err
		}
	}
	return nil
}

// subcommands returns the subcommands of c that its help lists.
func subcommands(c *cobra.Command) (visible []*cobra.Command) {
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			visible = append(visible, sub)
		}
	}
	return visible
}

// isNoun reports whether a command only groups subcommands. A command with both subcommands and flags of its own, such
// as roost site config, is not a noun.
func isNoun(c *cobra.Command) bool {
	hasFlags := false
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) { hasFlags = hasFlags || isDocumented(f) })
	return c.HasSubCommands() && !hasFlags
}

func isDocumented(f *pflag.Flag) bool { return !f.Hidden && f.Name != "help" }

// leaves returns the commands in the tree of c that are not nouns.
func leaves(c *cobra.Command) (all []*cobra.Command) {
	if !isNoun(c) {
		all = append(all, c)
	}
	for _, sub := range subcommands(c) {
		all = append(all, leaves(sub)...)
	}
	return all
}

// ownFlags returns the flags that a command accepts, including those of its noun, but not the global ones.
func ownFlags(c *cobra.Command) *pflag.FlagSet {
	flags := pflag.NewFlagSet(c.Name(), pflag.ContinueOnError)
	flags.AddFlagSet(c.LocalFlags())
	c.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		if c.Root().PersistentFlags().Lookup(f.Name) == nil {
			flags.AddFlag(f)
		}
	})
	return flags
}

// flagName formats the short and long names of a flag.
func flagName(f *pflag.Flag) string {
	if f.Shorthand != "" {
		return "-" + f.Shorthand + ", --" + f.Name
	}
	return "--" + f.Name
}

// writePage writes the manual page of a command, with a section for each of verbs. Without verbs, it writes the index
// page, which lists the other pages and the help topics.
func writePage(dir string, c *cobra.Command, verbs []*cobra.Command) error {
	name := strings.ReplaceAll(c.CommandPath(), " ", "-")
	var b strings.Builder
	fmt.Fprintf(
		&b,
		".TH %s 1 \"\" \"Roost\" \"User Commands\"\n.SH NAME\n%s \\- %s\n",
		strings.ToUpper(name),
		name,
		roff(c.Short),
	)
	writeSynopsis(&b, c)
	for _, v := range verbs {
		title := ".SH DESCRIPTION\n"
		if len(verbs) > 1 {
			title = fmt.Sprintf(".SH \"%s\"\n", strings.ToUpper(roff(v.CommandPath())))
		}
		text := description(v)
		if text == "" {
			text = v.Short + "."
		}
		b.WriteString(title + paragraphs(text))
		writeFlags(&b, ownFlags(v))
		if v.Example != "" {
			fmt.Fprintf(&b, ".PP\n.nf\n%s\n.fi\n", roff(v.Example))
		}
	}
	if text := aliases(c); text != "" && c.HasParent() {
		b.WriteString(".SH ALIASES\n" + text)
	}
	for _, topic := range helpTopics(c) {
		title := strings.ToUpper(strings.ReplaceAll(topic.Name(), "-", " "))
		fmt.Fprintf(&b, ".SH \"%s\"\n.nf\n%s\n.fi\n", title, roff(topic.Long))
	}
	if c.HasAvailableInheritedFlags() || len(verbs) == 0 {
		b.WriteString(".SH \"GLOBAL OPTIONS\"\n")
		writeFlags(&b, c.Root().PersistentFlags())
	}
	if len(verbs) > 0 {
		b.WriteString(".SH \"SEE ALSO\"\n.BR roost (1)\n")
	}
	if err := os.WriteFile(filepath.Join(dir, name+".1"), []byte(b.String()), 0o644); err != nil {
		return fmt.Errorf("cannot write manual page: %w", err)
	}
	return nil
}

// writeSynopsis lists the commands of a page by group: the other pages for the root, and usage lines otherwise.
func writeSynopsis(w io.Writer, c *cobra.Command) {
	fmt.Fprintln(w, ".SH SYNOPSIS")
	if !c.HasParent() {
		fmt.Fprintf(w, ".B %s\n.I COMMAND\n.SH DESCRIPTION\n%s.SH COMMANDS\n", c.Name(), paragraphs(c.Long))
	} else if !isNoun(c) {
		fmt.Fprintf(w, ".B %s\n.br\n", roff(c.UseLine()))
	}
	for _, g := range groups(c) {
		if g.title != "" {
			fmt.Fprintf(w, ".SS \"%s\"\n", roff(g.title))
		}
		for _, sub := range g.commands {
			if !c.HasParent() {
				fmt.Fprintf(w, ".TP\n.BR %s-%s (1)\n%s\n", c.Name(), sub.Name(), roff(sub.Short))
				continue
			}
			for _, v := range leaves(sub) {
				fmt.Fprintf(w, ".B %s\n.br\n", roff(v.UseLine()))
			}
		}
	}
}

// aliases formats the aliases of c and of the commands below it.
func aliases(c *cobra.Command) (text string) {
	for _, alias := range c.Aliases {
		path := c.Parent().CommandPath() + " " + alias
		text += fmt.Sprintf(".TP\n.B %s\nSame as %s.\n", roff(path), roff(c.CommandPath()))
	}
	for _, sub := range subcommands(c) {
		text += aliases(sub)
	}
	return text
}

func writeFlags(w io.Writer, flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if !isDocumented(f) {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		fmt.Fprintf(w, ".TP\n.BR \"%s\" \" %s\"\n%s\n", roff(flagName(f)), value, roff(usage))
	})
}

// paragraphs formats a help text, whose paragraphs are separated by empty lines. Indented paragraphs keep their layout.
func paragraphs(text string) string {
	var b strings.Builder
	for _, p := range strings.Split(text, "\n\n") {
		if isPreformatted(p) {
			fmt.Fprintf(&b, ".PP\n.nf\n%s\n.fi\n", roff(p))
			continue
		}
		fmt.Fprintf(&b, ".PP\n%s\n", roff(p))
	}
	return b.String()
}

func isPreformatted(paragraph string) bool {
	return strings.HasPrefix(paragraph, " ") || strings.HasPrefix(paragraph, "\t")
}

// roff escapes the characters that roff interprets: backslashes, hyphens, and dots and quotes at the start of a line.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n.", "\n\\&.", "\n'", "\n\\&'").Replace(text)
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		text = `\&` + text
	}
	return text
}
