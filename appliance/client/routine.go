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
	briefLimit = 2 * time.Second        // for an answer in HTTP/1.1
	prompt     = 500 * time.Millisecond // an answer within it leads back to HTTP/1.1
)

// routine is the state of the requests that every host makes all day.
type routine struct {
	slow     atomic.Bool               // the last one failed or took long
	reported atomic.Pointer[time.Time] // when the last report was answered; nil: it was not
}

// tell posts what a host is like now, which the site may hear twice.
//
// While answers are prompt it uses HTTP/1.1, which costs a controller far less than HTTP/2. But HTTP/1.1 cannot tell a
// slow controller from a dead connection. So a request without a prompt answer is sent again in HTTP/2, whose probes
// can.
func (c *Client) tell(ctx context.Context, path string, in, out any) error {
	var answer *api.Problem
	if !c.routine.slow.Load() {
		brief, cancel := context.WithTimeout(ctx, briefLimit)
		defer cancel()
		_, err := c.callOver(brief, &http.Client{Transport: c.plain}, http.MethodPost, path, in, out)
		if err == nil || errors.As(err, &answer) && brief.Err() == nil || ctx.Err() != nil {
			return err
		}
	}
	began := time.Now()
	_, err := c.call(ctx, http.MethodPost, path, in, out)
	c.routine.slow.Store(err != nil || time.Since(began) > prompt)
	return err
}

// Report sends the facts of this host and returns what the site wants of it.
func (c *Client) Report(ctx context.Context, report api.Report) (*api.Orders, error) {
	orders := &api.Orders{}
	if err := c.tell(ctx, "/v1/node/report", report, orders); err != nil {
		c.routine.reported.Store(nil)
		return orders, err
	}
	c.routine.reported.Store(new(time.Now()))
	return orders, nil
}

// Reported reports whether the site has answered the last report, and did so within d.
func (c *Client) Reported(d time.Duration) bool {
	last := c.routine.reported.Load()
	return last != nil && time.Since(*last) <= d
}

// SendAlarms tells the site what this host finds wrong.
func (c *Client) SendAlarms(ctx context.Context, alarms api.HostAlarms) error {
	return c.tell(ctx, "/v1/node/alarms", alarms, nil)
}
