package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Wait is the --wait flag. It is absent, set without a timeout (--wait), or set with one (--wait=20m or --wait 20m).
// The second form with a timeout requires [Conform]. The function that waits is Until of appliance/command/follow.
type Wait struct {
	On      bool          // the flag is set
	Timeout time.Duration // 0 means no timeout

	flags *pflag.FlagSet
	bare  bool // the flag was given without a value
	next  int  // if bare, the index of the argument that follows the flag
}

// Define defines the flag on a command.
func (w *Wait) Define(c *cobra.Command, help string) {
	w.flags = c.Flags()
	w.flags.VarPF(w, "wait", "", help+"; --wait 20m sets a timeout").NoOptDefVal = "true"
}

// takeTimeout consumes a duration that follows a bare --wait as the timeout, and returns the other arguments. The
// duration remains an argument if the command needs it, because a host may be named 2m.
func (w *Wait) takeTimeout(args []string, valid func([]string) bool) []string {
	if !w.bare || w.next >= len(args) {
		return args
	}
	rest := slices.Delete(slices.Clone(args), w.next, w.next+1)
	limit, err := time.ParseDuration(args[w.next])
	if err != nil || limit < 0 || !valid(rest) {
		return args
	}
	w.On = limit > 0
	w.Timeout = limit
	return rest
}

// Type makes help texts show the flag without a value.
func (w *Wait) Type() string { return "bool" }

func (w *Wait) String() string {
	if w.Timeout > 0 {
		return w.Timeout.String()
	}
	return strconv.FormatBool(w.On)
}

func (w *Wait) Set(word string) (err error) {
	w.bare = word == "true" && w.flags != nil
	if w.bare {
		w.next = w.flags.NArg()
	}
	w.On, err = strconv.ParseBool(word)
	if err == nil {
		return nil
	}
	w.Timeout, err = time.ParseDuration(word)
	if err != nil || w.Timeout < 0 {
		return errors.New("want a duration, for example --wait 20m, or --wait alone")
	}
	w.On = w.Timeout > 0
	return nil
}

// acceptTimeout makes a verb with a [Wait] accept --wait 20m, which pflag cannot parse for an optional value.
func acceptTimeout(c *cobra.Command) {
	flag := c.Flags().Lookup("wait")
	if flag == nil {
		return
	}
	w := flag.Value.(*Wait)
	check := c.Args
	run := c.RunE
	valid := func(args []string) bool { return check(c, args) == nil }
	c.Args = func(c *cobra.Command, args []string) error {
		err := check(c, w.takeTimeout(args, valid))
		if err != nil && w.bare && w.next < len(args) {
			number := args[w.next]
			if n, _ := strconv.Atoi(number); n > 0 && valid(slices.Delete(slices.Clone(args), w.next, w.next+1)) {
				return fmt.Errorf("cannot use --wait %s: want a duration with a unit, such as --wait %[1]sm", number)
			}
		}
		return err
	}
	c.RunE = func(c *cobra.Command, args []string) error { return run(c, w.takeTimeout(args, valid)) }
}
