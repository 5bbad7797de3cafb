package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Offer registers shell completion for the value of a flag.
func Offer(c *cobra.Command, flag string, values cobra.CompletionFunc) {
	if err := c.RegisterFlagCompletionFunc(flag, values); err != nil {
		panic(err) // the flag is undefined or already has a completion
	}
}

// FirstArg completes only the first argument.
func FirstArg(values cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return values(c, args, word)
	}
}

// Choice returns a flag value that accepts only the given words.
func Choice(value *string, words []string) pflag.Value { return choice{value, words} }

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
		return fmt.Errorf("want %s", Either(o.words))
	}
	*o.value = word
	return nil
}

// Restrict limits a string flag to the given words and offers them for completion. Any other value is a usage error,
// except the empty string, which the command must handle.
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
		return fmt.Errorf("want %s", Either(r.words))
	}
	return r.Value.Set(word)
}

// Either joins two or more alternatives, as in "a, b or c".
func Either(words []string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// AllSites is the name of the flag that [AllSitesFlag] defines.
const AllSites = "all-sites"

// AllSitesFlag defines --all-sites on a read-only command.
func AllSitesFlag(c *cobra.Command) *bool {
	return c.Flags().Bool(AllSites, false,
		"query all configured sites; sites that do not respond are listed last, and the exit status is 3")
}

// explainAllSites replaces the error for an unsupported --all-sites with a hint, and returns other errors unchanged.
func explainAllSites(err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedName() == AllSites {
		return errors.New(
			"--all-sites is only for read-only commands, such as roost host list --all-sites; select one site " +
				"with --site")
	}
	return err
}
