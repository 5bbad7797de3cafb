package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	alive = 10 * time.Second // between signs of life, each of which looks whether the session still holds
	slow  = 10 * time.Second // for a browser to take an event
)

// live tells a page what has changed, by kind only: server-sent events (WHATWG HTML, section 9.2) of these names.
//
//	hello    the build that serves, and the time
//	change   the kinds of what has changed; "all" after a gap
//	alive    the time
//	leaving  this controller stops or restarts
//	moved    the browser comes from another address than its session
//	over     the session has ended
func (c *Console) live(w http.ResponseWriter, r *http.Request) {
	after, _ := strconv.ParseInt(r.URL.Query().Get("after"), 10, 64) // what is no revision means from now on
	w.Header().Set("Content-Type", "text/event-stream")
	control := http.NewResponseController(w)
	send := func(event, data string) error {
		control.SetWriteDeadline(time.Now().Add(slow)) // where unsupported, TCP's own timeout is the limit
		defer control.SetWriteDeadline(time.Time{})    // HTTP/2 ends a stream at it, though nothing is written
		if _, err := fmt.Fprintf(w, "event: %s\ndata: %s\n\n", event, data); err != nil {
			return err
		}
		return control.Flush()
	}
	clock := func() string { return c.config.Now().Local().Format("15:04:05") }
	if who, moved, err := c.visitor(r); err != nil {
		return // the browser comes back by itself
	} else if who == nil {
		send(gone(moved), clock())
		return
	}
	if send("hello", c.files.build+" "+clock()) != nil {
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	changes, done := make(chan string), make(chan struct{})
	go func() {
		defer close(done)
		err := c.config.API.Follow(ctx, max(0, after), func(events []api.Event) error {
			select {
			case changes <- kindsOf(events):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		if ctx.Err() == nil {
			c.config.Log.Warn("cannot follow changes for the console", "error", err)
		}
	}()
	defer func() {
		cancel()
		<-done
	}()
	tick := time.NewTicker(alive)
	defer tick.Stop()
	for {
		var err error
		select {
		case kinds := <-changes:
			err = send("change", kinds)
		case <-tick.C:
			if who, moved, unknown := c.visitor(r); unknown == nil && who == nil {
				send(gone(moved), clock())
				return
			}
			err = send("alive", clock())
		case <-done:
			if ctx.Err() != nil {
				send("leaving", clock()) // a browser that has left does not hear it
			}
			return // the browser comes back by itself
		}
		if err != nil {
			return
		}
	}
}

// gone returns the event for a browser without a session here.
func gone(moved bool) string {
	if moved {
		return "moved"
	}
	return "over"
}

func kindsOf(events []api.Event) string {
	var kinds []string
	for _, e := range events {
		if e.Kind == "resync" {
			return "all"
		}
		kinds = append(kinds, e.Kind)
	}
	slices.Sort(kinds)
	return strings.Join(slices.Compact(kinds), " ")
}
