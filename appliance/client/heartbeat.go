package client

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"roost/appliance/api"
)

const (
	http1Timeout = 2 * time.Second        // timeout for a response over HTTP/1.1
	fastResponse = 500 * time.Millisecond // a faster response switches back to HTTP/1.1
)

// heartbeat is the state of the periodic requests that every host sends.
type heartbeat struct {
	slow     atomic.Bool               // the last request failed or was slow
	reported atomic.Pointer[time.Time] // time of the last report's response; nil: it failed
}

// postStatus posts the current status of a host; the request is idempotent.
//
// While responses are fast it uses HTTP/1.1, which costs a controller far less than HTTP/2. But HTTP/1.1 cannot
// distinguish a slow controller from a dead connection, so a request that times out is retried over HTTP/2, whose
// pings can.
func (c *Client) postStatus(ctx context.Context, path string, in, out any) error {
	var refused *api.Problem
	if !c.heartbeat.slow.Load() {
		attempt, cancel := context.WithTimeout(ctx, http1Timeout)
		defer cancel()
		_, err := c.callWith(attempt, &http.Client{Transport: c.plain}, http.MethodPost, path, in, out)
		if err == nil || errors.As(err, &refused) && attempt.Err() == nil || ctx.Err() != nil {
			return err
		}
	}
	start := time.Now()
	_, err := c.call(ctx, http.MethodPost, path, in, out)
	c.heartbeat.slow.Store(err != nil || time.Since(start) > fastResponse)
	return err
}

// Report sends the status of this host and returns its desired state.
func (c *Client) Report(ctx context.Context, report api.Report) (*api.Orders, error) {
	orders := &api.Orders{}
	if err := c.postStatus(ctx, "/v1/node/report", report, orders); err != nil {
		c.heartbeat.reported.Store(nil)
		return orders, err
	}
	c.heartbeat.reported.Store(new(time.Now()))
	return orders, nil
}

// Reported reports whether the last report succeeded, and did so within the last d.
func (c *Client) Reported(d time.Duration) bool {
	last := c.heartbeat.reported.Load()
	return last != nil && time.Since(*last) <= d
}

// SendAlarms sends the conditions of this host.
func (c *Client) SendAlarms(ctx context.Context, alarms api.HostAlarms) error {
	return c.postStatus(ctx, "/v1/node/alarms", alarms, nil)
}
