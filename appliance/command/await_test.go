package command

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/images"
)

// TestWaitEnds: who stops waiting for an update hears that it goes on, and how to wait again. A site that is silent
// meanwhile is asked again: it may be its controller that is updated.
func TestWaitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		off := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("it is off") }
		config := client.Config{URL: "https://controller.invalid:7443", Pin: images.DigestOf(nil), Dial: off}
		site, err := client.New(config)
		if err != nil {
			t.Fatal(err)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(time.Hour, interrupt)
		var said strings.Builder
		c := &cobra.Command{}
		c.SetContext(ctx)
		c.Flags().String("site", "", "")
		c.SetErr(&said)
		short := waitFlag{on: true, limit: 20 * time.Minute}
		late := "timed out: update 7 is still running after 20m0s"
		if _, err := short.await(c, site, "7"); err == nil || !strings.HasPrefix(err.Error(), late) {
			t.Errorf("the limit ends it with %v", err)
		}
		if _, err := (&waitFlag{on: true}).await(c, site, "7"); !errors.Is(err, context.Canceled) {
			t.Errorf("an interruption ends it with %v", err)
		}
		if err := c.Flags().Set("site", "edge"); err != nil {
			t.Fatal(err)
		}
		if _, err := short.await(c, site, "7"); !errors.Is(err, context.Canceled) {
			t.Errorf("an interruption before ends it with %v", err)
		}
		if !strings.Contains(said.String(), "  roost update abort --site edge ") {
			t.Errorf("it does not name the site:\n%s", &said)
		}
		again := "Update 7 continues without this command.\n  roost update status --wait "
		if text := said.String(); strings.Count(text, "it is off") != 2 || !strings.Contains(text, again) {
			t.Errorf("it says\n%s", text)
		}
	})
}

func TestPatience(t *testing.T) {
	for word, want := range map[string]waitFlag{
		"true": {on: true}, "false": {}, "0s": {}, "5m": {on: true, limit: 5 * time.Minute},
	} {
		if got := (waitFlag{}); got.Set(word) != nil || got != want {
			t.Errorf("--wait=%s gives %+v", word, got)
		}
	}
	for _, word := range []string{"", "soon", "-5m"} {
		if err := new(waitFlag).Set(word); err == nil {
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
		var wait waitFlag
		got := ""
		c := &cobra.Command{Args: Exact(1), SilenceErrors: true, SilenceUsage: true}
		c.RunE = func(_ *cobra.Command, args []string) error {
			got = strings.Join(args, ",") + " " + wait.String()
			return nil
		}
		wait.define(c, "")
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
		new(waitFlag).define(c, "")
		conform(c)
		c.SetArgs(strings.Fields(line))
		if err := c.Execute(); err == nil || strings.Contains(err.Error(), "--wait 20m") != want {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestSkippedHostIsNotRetried(t *testing.T) {
	for state, want := range map[string]string{"skipped": "skipped: why", "running": "running, retrying: why"} {
		if got := updateStep(api.HostUpdate{State: state, Note: "why"}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
