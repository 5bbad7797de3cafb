package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// UsageError reports an invalid command line. The command had no effect.
type UsageError struct {
	Command *cobra.Command
	Err     error
}

func (e *UsageError) Error() string { return e.Err.Error() }

// Usage wraps an error in a [UsageError], unless it is nil or already one.
func Usage(c *cobra.Command, err error) error {
	var already *UsageError
	if err == nil || errors.As(err, &already) {
		return err
	}
	return &UsageError{c, err}
}

// Noun returns a command that only groups verbs.
func Noun(use, short string, verbs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: NoArgs, RunE: printHelp}
	c.AddCommand(verbs...)
	return c
}

// NeedsLinux returns the substitute on macOS and Windows for a command that needs Linux. Help lists it, and it fails
// with any verbs, flags and arguments.
func NeedsLinux(use, short string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short + " (needs Linux)", DisableFlagParsing: true,
		RunE: func(c *cobra.Command, args []string) error {
			if slices.Contains(args, "--help") || slices.Contains(args, "-h") {
				return c.Help()
			}
			return fmt.Errorf("cannot run %s: it needs Linux; run it on a Linux computer or VM", c.CommandPath())
		},
	}
}

func printHelp(c *cobra.Command, _ []string) error { return c.Help() }

// NoArgs rejects any argument as an unknown subcommand, and suggests similar ones.
func NoArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var suggestions []string
	for _, verb := range suggest(c, args[0]) {
		suggestions = append(suggestions, strconv.Quote(c.CommandPath()+" "+verb))
	}
	text := fmt.Sprintf("unknown command %q", c.CommandPath()+" "+args[0])
	if len(suggestions) > 0 {
		text += "; did you mean " + strings.Join(suggestions, " or ")
	}
	return &UsageError{c, errors.New(text)}
}

// suggest returns the subcommands of c whose names are similar to word or, if there are none, the similar aliases.
func suggest(c *cobra.Command, word string) []string {
	const distance = 2
	c.SuggestionsMinimumDistance = distance
	if names := c.SuggestionsFor(word); len(names) > 0 {
		return names
	}
	byAlias := &cobra.Command{SuggestionsMinimumDistance: distance} // cobra compares only names
	for _, sub := range subcommands(c) {
		for _, alias := range sub.Aliases {
			if len(alias) > distance { // ls is similar to every short word
				byAlias.AddCommand(Noun(alias, ""))
			}
		}
	}
	return byAlias.SuggestionsFor(word)
}

// HelpTopic returns a help topic; roost help USE prints it.
func HelpTopic(use, short, long string) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Long: long}
}

// Exact requires n arguments, as the usage line shows them.
func Exact(n int) cobra.PositionalArgs { return Between(n, n) }

// Between requires from least to most arguments.
func Between(least, most int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case len(args) < least:
			return &UsageError{c, fmt.Errorf("missing argument; usage: %s", c.UseLine())}
		case len(args) > most:
			return &UsageError{c, fmt.Errorf("too many arguments; usage: %s", c.UseLine())}
		}
		return nil
	}
}

// AtMostOne accepts zero or one argument.
func AtMostOne(c *cobra.Command, args []string) error { return Between(0, 1)(c, args) }

// PathArg accepts an output path as an optional argument. The flag is the older form and remains supported.
func PathArg(flag string, into *string) cobra.PositionalArgs {
	return OutputArg(func(c *cobra.Command, args []string) error {
		if err := AtMostOne(c, args); err != nil {
			return err
		}
		if len(args) == 1 && c.Flags().Changed(flag) {
			return &UsageError{c, fmt.Errorf("give the path as an argument or with --%s, not both", flag)}
		}
		if len(args) == 1 {
			*into = args[0]
		}
		return nil
	})
}

// Conform makes all commands below root, including cobra's own, return a [UsageError] for an invalid command line.
func Conform(root *cobra.Command) {
	root.Args = NoArgs
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if c.HasSubCommands() { // the flag may be valid, and the verb before it misspelled
			if err := NoArgs(c, c.Flags().Args()); err != nil {
				return err
			}
		}
		return &UsageError{c, explainAllSites(err)}
	})
	root.PersistentPreRunE = func(c *cobra.Command, _ []string) error {
		return Usage(c, errors.Join(checkRequiredFlags(c), c.ValidateFlagGroups()))
	}
	root.SetHelpCommand(helpCommand())
	root.SetUsageFunc(func(c *cobra.Command) error { return writeUsage(c.OutOrStderr(), c) })
	root.SetHelpFunc(func(c *cobra.Command, _ []string) { writeHelp(c.OutOrStdout(), c) })
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	conform(root)
}

// checkRequiredFlags is [cobra.Command.ValidateRequiredFlags] with an error that names the flags as they are typed.
func checkRequiredFlags(c *cobra.Command) error {
	var missing []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Changed && slices.Contains(f.Annotations[cobra.BashCompOneRequiredFlag], "true") {
			missing = append(missing, "--"+f.Name)
		}
	})
	switch {
	case len(missing) == 0 || c.DisableFlagParsing:
		return nil
	case len(missing) == 1:
		return errors.New("missing required flag " + missing[0])
	}
	return errors.New("missing required flags " + strings.Join(missing, ", "))
}

func conform(c *cobra.Command) {
	if c.HasSubCommands() && !c.Runnable() {
		c.Args = NoArgs
		c.RunE = printHelp
	}
	acceptTimeout(c)
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error { return Usage(c, check(c, args)) }
	}
	for _, sub := range c.Commands() {
		conform(sub)
	}
}
