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
		panic(err) // the flag is defined above, and offered once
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
		return fmt.Errorf("want %s", Either(r.words))
	}
	return r.Value.Set(word)
}

func Either(words []string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

const AllSites = "all-sites"

// AllSitesFlag is for verbs that only read.
func AllSitesFlag(c *cobra.Command) *bool {
	return c.Flags().Bool(AllSites, false,
		"ask every site that this computer knows; sites that do not answer are listed last, and the exit status is 3")
}

// explainAllSites explains the error of a verb without --all-sites, and returns other errors unchanged.
func explainAllSites(err error) error {
	if err != nil && err.Error() == "unknown flag: --"+AllSites {
		return errors.New("--all-sites is for verbs that only read, such as roost host list --all-sites; " +
			"name one site with --site")
	}
	return err
}
