package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestUsageErrors: a value that no site can accept is exit status 2, and a valid command line gets as far as the site.
func TestUsageErrors(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("ROOST_SITE", "")
	t.Chdir(t.TempDir())
	const initialize = "site init s --name s --address 10.77.0.2/24 --mac 52:54:00:aa:bb:cc "
	for line, want := range map[string]int{
		"host approve h --personality master":           2,
		"host approve h --personality worker --as a_b":  2,
		"operator add bob --role administrator":         2,
		"update start edge:2 --parallelism 65":          2,
		"update start edge:2 --despite host-ofline":     2,
		"update resume --despite host-ofline":           2,
		"pxe serve -i eth9 --mode both":                 2,
		initialize + "--personality master":             2,
		initialize + "--dns dns.example":                2,
		"host restart h --wait soon":                    2,
		"host config h --follow nonsense":               2,
		"alarm shelve a --for 31d":                      2,
		"alarm shelve a --for soon":                     2,
		"fleet alarm shelve":                            2,
		"fleet alarm list a":                            2,
		"fleet alarm list --all":                        1,
		"fleet alarms":                                  1,
		"alarm shelve a --for 2d":                       1,
		"host config h --follow all":                    1,
		"host config h --follow dns,kubernetes.kubelet": 1,
		"host approve h --personality worker --wait":    1,
		"host approve h --personality worker --wait 2m": 1,
		"host approve h --personality worker --wait=2m": 1,
		"host restart h --wait 2m":                      1,
	} {
		var stderr strings.Builder
		if got := run(t.Context(), strings.Fields(line), strings.NewReader(""), io.Discard, &stderr); got != want {
			t.Errorf("roost %s: status %d, want %d: %s", line, got, want, &stderr)
		}
	}
}

// TestCommandTree checks that a command with groups has no subcommand outside them, and that no alias hides another
// command.
func TestCommandTree(t *testing.T) {
	var visit func(parent *cobra.Command)
	visit = func(parent *cobra.Command) {
		taken := map[string]bool{}
		for _, c := range parent.Commands() {
			if len(parent.Groups()) > 0 && c.IsAvailableCommand() && !parent.ContainsGroup(c.GroupID) {
				t.Errorf("%s is in no group; add it with cli.Group", c.CommandPath())
			}
			for _, name := range append([]string{c.Name()}, c.Aliases...) {
				if taken[name] {
					t.Errorf("%s %s names two commands", parent.CommandPath(), name)
				}
				taken[name] = true
			}
			visit(c)
		}
	}
	visit(commands(io.Discard))
}
