package linux

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		p := NewWatchdog(time.Now, slog.New(slog.NewTextHandler(&log, nil)))
		hosts := p.Loop("hosts")
		updates := p.Part("updates")
		check := func(what string, want bool) {
			t.Helper()
			if got := p.Alive(); got != want {
				t.Errorf("%s: alive is %v", what, got)
			}
		}
		check("nothing has begun", true)
		hosts()
		updates(time.Hour)
		time.Sleep(RoundLimit)
		check("just in time", true)
		time.Sleep(time.Second)
		check("one part is late", false)
		check("still late", false)
		if got := strings.Count(log.String(), "parts=[hosts]"); got != 1 {
			t.Errorf("told %d times which part is stuck:\n%s", got, log.String())
		}
		hosts()
		check("it came round", true)
		for range 9 {
			time.Sleep(RoundLimit)
			hosts()
		}
		check("a long task was announced", true)
		updates(0)
		time.Sleep(time.Minute)
		check("a part that waits is not late", true)
		var none *Watchdog
		none.Loop("x")()
	})
}
