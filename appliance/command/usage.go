package command

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// UsageError is an invalid command line. Nothing was done.
type UsageError struct {
	Command *cobra.Command
	Err     error
}

func (e *UsageError) Error() string { return e.Err.Error() }

// Noun returns a command that only groups verbs.
func Noun(use, short string, verbs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: noVerb, RunE: printHelp}
	c.AddCommand(verbs...)
	return c
}

func printHelp(c *cobra.Command, _ []string) error { return c.Help() }

// noVerb refuses an unknown verb, and suggests similar ones.
func noVerb(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	c.SuggestionsMinimumDistance = 2
	var alike []string
	for _, verb := range c.SuggestionsFor(args[0]) {
		alike = append(alike, strconv.Quote(c.CommandPath()+" "+verb))
	}
	text := fmt.Sprintf("unknown command %q", c.CommandPath()+" "+args[0])
	if len(alike) > 0 {
		text += "; did you mean " + strings.Join(alike, " or ")
	}
	return &UsageError{c, errors.New(text)}
}

// Exact requires n arguments, as the usage line shows them.
func Exact(n int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) != n {
			return &UsageError{c, fmt.Errorf("want %s", c.UseLine())}
		}
		return nil
	}
}

// Conform makes all commands below root, including cobra's own, return a [UsageError] for an invalid command line.
func Conform(root *cobra.Command) {
	root.Args = noVerb
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if c.HasSubCommands() { // the flag may be valid, and the verb before it misspelt
			if err := noVerb(c, c.Flags().Args()); err != nil {
				return err
			}
		}
		return &UsageError{c, notForAll(err)}
	})
	root.PersistentPreRunE = func(c *cobra.Command, _ []string) error {
		return usage(c, errors.Join(c.ValidateRequiredFlags(), c.ValidateFlagGroups()))
	}
	root.SetHelpCommand(help())
	root.SetUsageFunc(func(c *cobra.Command) error { return writeUsage(c.OutOrStderr(), c) })
	root.SetHelpFunc(func(c *cobra.Command, _ []string) { writeHelp(c.OutOrStdout(), c) })
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	conform(root)
}

func conform(c *cobra.Command) {
	if c.HasSubCommands() && !c.Runnable() {
		c.Args, c.RunE = noVerb, printHelp
	}
	acceptTimeout(c)
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error { return usage(c, check(c, args)) }
	}
	for _, below := range c.Commands() {
		conform(below)
	}
}

// usage wraps an error in a [UsageError], unless it is one.
func usage(c *cobra.Command, err error) error {
	var already *UsageError
	if err == nil || errors.As(err, &already) {
		return err
	}
	return &UsageError{c, err}
}

// help is the verb that prints the help of others.
func help() *cobra.Command {
	return &cobra.Command{
		Use: "help [COMMAND]", Short: "Explain a command",
		ValidArgsFunction: explained,
		RunE: func(c *cobra.Command, args []string) error {
			about, rest, err := c.Root().Find(args)
			if err == nil && about.HasSubCommands() {
				err = noVerb(about, rest)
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

// explained completes the arguments of roost help.
func explained(c *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	if about, rest, err := c.Root().Find(args); err == nil && len(rest) == 0 {
		for _, verb := range about.Commands() {
			if verb.IsAvailableCommand() || verb.IsAdditionalHelpTopicCommand() {
				names = append(names, cobra.CompletionWithDesc(verb.Name(), verb.Short))
			}
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// Text returns a help topic; roost help USE prints it.
func Text(use, short, long string) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Long: long}
}

// choice is a flag with a fixed set of values.
type choice struct {
	value *string
	words []string
}

func (o choice) String() string {
	if o.value == nil {
		return ""
	}
	return *o.value
}

func (o choice) Type() string { return "string" }

func (o choice) Set(word string) error {
	if !slices.Contains(o.words, word) {
		return fmt.Errorf("want %s", either(o.words))
	}
	*o.value = word
	return nil
}

// Restrict makes any other value of a string flag than these words a usage error, and offers them for completion. An
// empty value is left to the verb.
func Restrict(c *cobra.Command, name string, words ...string) {
	flag := c.Flags().Lookup(name)
	flag.Value = restricted{flag.Value, words}
	Offer(c, name, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
}

type restricted struct {
	pflag.Value
	words []string
}

func (r restricted) Set(word string) error {
	if word != "" && !slices.Contains(r.words, word) {
		return fmt.Errorf("want %s", either(r.words))
	}
	return r.Value.Set(word)
}

func either(words []string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// place accepts the output path as an optional argument. The flag came first and still works.
func place(flag string, into *string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) > 1 || len(args) == 1 && c.Flags().Changed(flag) {
			return &UsageError{c, fmt.Errorf("want %s", c.UseLine())}
		}
		if len(args) == 1 {
			*into = args[0]
		}
		return nil
	}
}
