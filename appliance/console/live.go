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
	keepaliveInterval = 10 * time.Second // time between keepalives, each of which also checks the session
	writeTimeout      = 10 * time.Second // time for a browser to receive an event
)

// live streams the kinds of changed records to a page, as the event change; its data is "all" after a gap. A page
// reloads for any kind. Those of release 0.4 read the data.
func (c *Console) live(w http.ResponseWriter, r *http.Request) {
	after, _ := strconv.ParseInt(r.URL.Query().Get("after"), 10, 64) // an invalid revision means from now on
	c.stream(w, r, func(ctx context.Context, who *api.Session, send func(event, data string) error) {
		if api.RoleRank(who.Role) == 0 { // the changes are those of the entire site; the pages of VMs poll
			<-ctx.Done()
			return
		}
		err := c.config.API.Follow(ctx, max(0, after), func(events []api.Event) error {
			return send("change", kindsOf(events))
		})
		if ctx.Err() == nil {
			c.config.Log.Warn("cannot follow changes for the console", "error", err)
		}
	})
}

// producer sends events to a signed-in user until ctx ends.
type producer func(ctx context.Context, who *api.Session, send func(event, data string) error)

// stream serves server-sent events (WHATWG HTML, section 9.2) while the session lasts: those of produce, and these:
//
//	hello    the server's build and the time
//	alive    the time
//	leaving  this controller is stopping or restarting
//	moved    the browser's address differs from its session's
//	over     the session has ended
func (c *Console) stream(w http.ResponseWriter, r *http.Request, produce producer) {
	w.Header().Set("Content-Type", "text/event-stream")
	control := http.NewResponseController(w)
	send := func(event, data string) error {
		control.SetWriteDeadline(time.Now().Add(writeTimeout)) // where unsupported, TCP's own timeout is the limit
		defer control.SetWriteDeadline(time.Time{})            // HTTP/2 resets the stream at the deadline, even if idle
		if _, err := fmt.Fprintf(w, "event: %s\ndata: %s\n\n", event, data); err != nil {
			return err
		}
		return control.Flush()
	}
	clock := func() string { return c.config.Now().Local().Format("15:04:05") }
	who, moved, err := c.authenticate(r)
	if err != nil {
		return // the browser reconnects
	} else if who == nil {
		send(noSessionEvent(moved), clock())
		return
	}
	if send("hello", c.files.build+" "+clock()) != nil {
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	events := make(chan [2]string)
	done := make(chan struct{})
	go func() {
		defer close(done)
		produce(ctx, who, func(event, data string) error {
			select {
			case events <- [2]string{event, data}:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	defer func() {
		cancel()
		<-done
	}()
	tick := time.NewTicker(keepaliveInterval)
	defer tick.Stop()
	for {
		var err error
		select {
		case e := <-events:
			err = send(e[0], e[1])
		case <-tick.C:
			if who, moved, unknown := c.authenticate(r); unknown == nil && who == nil {
				send(noSessionEvent(moved), clock())
				return
			}
			err = send("alive", clock())
		case <-done:
			if ctx.Err() != nil {
				send("leaving", clock()) // lost if the browser has disconnected
			}
			return // the browser reconnects
		}
		if err != nil {
			return
		}
	}
}

// noSessionEvent returns the event for a browser without a valid session.
func noSessionEvent(moved bool) string {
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
