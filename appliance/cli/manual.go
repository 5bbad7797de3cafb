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

// Manual writes the manual pages that are installed beside roost. Nobody else needs it, so help does not show
// it.
func Manual() *cobra.Command {
	return &cobra.Command{
		Use:    "manual DIR",
		Short:  "Write the manual pages of all verbs",
		Args:   Exact(1),
		Hidden: true,
		RunE: func(c *cobra.Command, args []string) error {
			root := c.Root()
			if err := writePage(args[0], root, nil); err != nil {
				return err
			}
			for _, noun := range root.Commands() {
				if !noun.IsAvailableCommand() || noun.Name() == "help" {
					continue
				}
				if err := writePage(args[0], noun, verbs(noun)); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// verbs lists what a person can call below c, c itself included.
func verbs(c *cobra.Command) (all []*cobra.Command) {
	if !c.HasSubCommands() {
		return []*cobra.Command{c}
	}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			all = append(all, verbs(sub)...)
		}
	}
	return all
}

// writePage writes the page of a command, which shows these verbs; that of roost itself lists the pages of all others.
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
	b.WriteString(".SH SYNOPSIS\n")
	if len(verbs) == 0 {
		fmt.Fprintf(&b, ".B %s\n.I COMMAND\n.SH COMMANDS\n", name)
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				fmt.Fprintf(&b, ".TP\n.BR %s-%s (1)\n%s\n", name, sub.Name(), roff(sub.Short))
			}
		}
	}
	for _, v := range verbs {
		fmt.Fprintf(&b, ".B %s\n.br\n", roff(v.UseLine()))
	}
	for _, v := range verbs {
		title := ".SH DESCRIPTION\n"
		if len(verbs) > 1 {
			title = fmt.Sprintf(".SH \"%s\"\n", strings.ToUpper(roff(v.CommandPath())))
		}
		text := v.Long
		if text == "" {
			text = v.Short + "."
		}
		b.WriteString(title + paragraphs(text))
		writeFlags(&b, v.NonInheritedFlags())
		if v.Example != "" {
			fmt.Fprintf(&b, ".PP\n.nf\n%s\n.fi\n", roff(v.Example))
		}
	}
	for _, topic := range c.Commands() {
		if len(verbs) == 0 && topic.IsAdditionalHelpTopicCommand() {
			fmt.Fprintf(
				&b,
				".SH \"%s\"\n.nf\n%s\n.fi\n",
				strings.ToUpper(strings.ReplaceAll(topic.Name(), "-", " ")),
				roff(topic.Long),
			)
		}
	}
	if c.HasAvailableInheritedFlags() || len(verbs) == 0 {
		b.WriteString(".SH \"OPTIONS OF ALL COMMANDS\"\n")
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

func writeFlags(w io.Writer, flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		fmt.Fprintf(w, ".TP\n.BR \"%s\" \" %s\"\n%s\n", roff(name), value, roff(usage))
	})
}

// paragraphs sets a text whose paragraphs are parted by empty lines.
func paragraphs(text string) string {
	var b strings.Builder
	for _, p := range strings.Split(text, "\n\n") {
		fmt.Fprintf(&b, ".PP\n%s\n", roff(p))
	}
	return b.String()
}

// roff escapes what roff would take for its own: backslashes, hyphens that are to stay hyphens, and dots and quotes at
// the begin of a line.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n.", "\n\\&.", "\n'", "\n\\&'").Replace(text)
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		text = `\&` + text
	}
	return text
}
