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
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images"
)

// TestWaitEnds checks the hints after a timeout or an interruption. An unreachable site is retried, because its
// controller may be restarting.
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
		short := cli.Wait{On: true, Timeout: 20 * time.Minute}
		late := "timed out: update 7 is still running after 20m0s"
		if _, err := awaitUpdate(c, &short, site, "7"); err == nil || !strings.HasPrefix(err.Error(), late) {
			t.Errorf("the limit ends it with %v", err)
		}
		if _, err := awaitUpdate(c, &cli.Wait{On: true}, site, "7"); !errors.Is(err, context.Canceled) {
			t.Errorf("an interruption ends it with %v", err)
		}
		if err := c.Flags().Set("site", "edge"); err != nil {
			t.Fatal(err)
		}
		if _, err := awaitUpdate(c, &short, site, "7"); !errors.Is(err, context.Canceled) {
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

func TestUpdateStep(t *testing.T) {
	for want, h := range map[string]api.HostUpdate{
		"skipped: why":   {State: "skipped", Note: "why"},
		"retrying: why":  {State: "running", Note: "why"},
		"on trial":       {State: "running", Phase: api.UpdateTrial},
		"committed: why": {State: "running", Phase: api.UpdateCommitted, Note: "why"},
		"done":           {State: "done", Phase: api.UpdateCommitted},
	} {
		if got := updateStep(h); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// shownUpdate returns the output of roost update status.
func shownUpdate(t *testing.T, u *api.Update) string {
	t.Helper()
	var out strings.Builder
	c := &cobra.Command{}
	c.SetOut(&out)
	c.SetErr(&out)
	if err := showUpdate(c, &cli.Wait{}, nil, u, "table"); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestStatusExplainsPause(t *testing.T) {
	u := &api.Update{ID: "7", State: api.Paused, Canary: 1, Reason: "canary w0 has restarted"}
	if got := shownUpdate(t, u); !strings.Contains(got, u.Reason) || !strings.Contains(got, "roost update undo") {
		t.Errorf("the reason or the next command is missing:\n%s", got)
	}
}

// TestStatusShowsLaterStart has a host that waits for the next window while another is still being updated.
func TestStatusShowsLaterStart(t *testing.T) {
	later := api.HostUpdate{State: "waiting", ExpectedStart: time.Date(2027, 1, 9, 22, 0, 0, 0, time.UTC)}
	u := &api.Update{State: api.Running, Hosts: []api.HostUpdate{{State: "running"}, later}}
	if got := shownUpdate(t, u); !strings.Contains(got, startOf(later)) {
		t.Errorf("the start is missing:\n%s", got)
	}
}

func TestStatusShowsAbort(t *testing.T) {
	u := &api.Update{State: api.Done, Hosts: []api.HostUpdate{{State: "skipped"}}}
	u.SetReason(api.CodeAborted, "aborted by ann: 1 skipped")
	if got := shownUpdate(t, u); !strings.Contains(got, " aborted ") || strings.Contains(got, "done") {
		t.Errorf("the state is wrong:\n%s", got)
	}
}
