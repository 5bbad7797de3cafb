package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// Watch calls each for every change after the given revision, in order, until each returns an error or ctx ends; it
// returns that error. It reconnects and resumes after a broken connection. If the requested history is compacted, each
// gets an event of kind "resync" and must list again. Kinds limits the events; none means all.
func (c *Client) Watch(ctx context.Context, after int64, kinds []string, each func(api.Event) error) error {
	backoff := sleep.Backoff{First: time.Second, Max: 15 * time.Second, Jitter: true}
	for retries := 0; ; retries++ {
		before := after
		err := c.stream(ctx, &after, kinds, each)
		var stop *stopped
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.As(err, &stop):
			return stop.cause
		case api.Denied.In(err), api.Invalid.In(err), api.NotFound.In(err):
			return err
		case after != before:
			retries = 0
		}
		if !backoff.Wait(ctx, retries) {
			return ctx.Err()
		}
	}
}

// stopped carries the callback's error out of the reconnection loop.
type stopped struct{ cause error }

func (s *stopped) Error() string { return s.cause.Error() }

// stream reads one connection's worth of events and keeps after up to date.
func (c *Client) stream(ctx context.Context, after *int64, kinds []string, each func(api.Event) error) error {
	path := "/v1/watch?kinds=" + strings.Join(kinds, ",")
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.URL()+path, nil)
	if err != nil {
		return fmt.Errorf("cannot create request: %w", err)
	}
	request.Header.Set("Accept", "text/event-stream")
	request.Header.Set("Last-Event-ID", strconv.FormatInt(*after, 10))
	response, err := c.do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return problem(response)
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(make([]byte, 0, 64<<10), 4<<20)
	last := false // only the last event of a transaction has an ID
	for lines.Scan() {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			last = last || strings.HasPrefix(lines.Text(), "id: ")
			continue // a keepalive comment, or a field that data repeats
		}
		var event api.Event
		if err := json.Unmarshal([]byte(data), &event); err != nil {
			return fmt.Errorf("cannot read event: %w", err)
		}
		if err := each(event); err != nil {
			return &stopped{err}
		}
		if last {
			*after = event.Revision
			last = false
		}
	}
	return lines.Err()
}
