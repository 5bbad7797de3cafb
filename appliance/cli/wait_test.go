package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestWaitValues(t *testing.T) {
	for word, want := range map[string]Wait{
		"true": {On: true}, "false": {}, "0s": {}, "5m": {On: true, Timeout: 5 * time.Minute},
	} {
		if got := (Wait{}); got.Set(word) != nil || got != want {
			t.Errorf("--wait=%s gives %+v", word, got)
		}
	}
	for _, word := range []string{"", "soon", "-5m"} {
		if err := new(Wait).Set(word); err == nil {
			t.Errorf("--wait=%s is taken", word)
		}
	}
}

func TestSpellingsOfWait(t *testing.T) {
	for line, want := range map[string]string{
		"h":               "h false",
		"h --wait":        "h true",
		"--wait h":        "h true",
		"h --wait=2m":     "h 2m0s",
		"h --wait 2m":     "h 2m0s",
		"--wait 2m h":     "h 2m0s",
		"h --wait 0":      "h false",
		"--wait 2m":       "2m true",
		"3m --wait 2m":    "3m 2m0s",
		"h --wait=5m 2m":  "",
		"h --wait for-it": "",
	} {
		var wait Wait
		got := ""
		c := &cobra.Command{Args: Exact(1), SilenceErrors: true, SilenceUsage: true}
		c.RunE = func(_ *cobra.Command, args []string) error {
			got = strings.Join(args, ",") + " " + wait.String()
			return nil
		}
		wait.Define(c, "")
		conform(c)
		c.SetArgs(strings.Fields(line))
		if err := c.Execute(); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", line, got, err, want)
		}
	}
}

func TestWaitWithoutUnit(t *testing.T) {
	for line, want := range map[string]bool{"h --wait 20": true, "--wait 20 h": true, "h g --wait 20": false} {
		c := &cobra.Command{Args: Exact(1), RunE: printHelp, SilenceErrors: true, SilenceUsage: true}
		new(Wait).Define(c, "")
		conform(c)
		c.SetArgs(strings.Fields(line))
		if err := c.Execute(); err == nil || strings.Contains(err.Error(), "--wait 20m") != want {
			t.Errorf("%s: %v", line, err)
		}
	}
}
