// Package call lets the active controller call a function on a host, over a topic of package poll.
//
// The orders of a host are the calls for which somebody waits, and its status has their results. Both are empty on an
// idle site.
//
// Promises: a host runs a call at most once unless its daemon restarts, and cancels it when the caller stops waiting;
// only the host that was called can return a result; a result is at most [MaxResult] bytes.
//
// Rejected: a server on each host (another port and certificate, and a second path through the firewall).
package call

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
)

const (
	// MaxResult is the size limit of a result in bytes of JSON.
	MaxResult = 5 << 20

	maxError = 500 // bytes of an error from a host
	// listenTimeout is the time within which a host that serves a topic sends a request, also after a failover.
	listenTimeout = poll.Interval + 5*time.Second
)

var (
	// ErrInactive is the error of a call on a controller that is not, or no longer, the active one.
	ErrInactive = errors.New("this controller is not active, or the site has no quorum")
	// ErrNoResponse is the error of a call whose host does not serve the topic, or has not returned a result in time.
	ErrNoResponse = errors.New("it does not respond")
)

// result is the end of a call.
type result struct {
	Value json.RawMessage `json:"value,omitempty"`
	Error string          `json:"error,omitempty"`
}

// Caller is the site's end of a topic whose calls take In and return Out.
type Caller[In, Out any] struct {
	name  string
	polls *poll.Server[struct{}, map[string]In]

	mu      sync.Mutex // guards the fields below
	active  bool
	waiting map[string]*waiter[In] // calls by ID
}

// waiter is a call without a result.
type waiter[In any] struct {
	host string
	in   In
	done chan result // receives the result, or is closed at the end of the epoch
}

// NewCaller returns the caller of a topic.
func NewCaller[In, Out any](topic string) *Caller[In, Out] {
	return &Caller[In, Out]{
		name: topic, polls: poll.NewServer[struct{}, map[string]In](), waiting: map[string]*waiter[In]{},
	}
}

// Topic returns the topic, which the control plane must serve.
func (c *Caller[In, Out]) Topic() poll.Topic {
	return poll.Topic{Name: c.name, Serve: c.serve, Reset: c.reset}
}

// Call runs the function of the host with an ID, and waits for its result until ctx ends.
func (c *Caller[In, Out]) Call(ctx context.Context, host string, in In) (out Out, err error) {
	id := rand.Text()
	w := &waiter[In]{host: host, in: in, done: make(chan result, 1)}
	defer c.withdraw(id, host)
	if err := c.submit(id, w); err != nil {
		return out, err
	}
	listening := time.NewTicker(listenTimeout)
	defer listening.Stop()
	for {
		select {
		case r, ok := <-w.done:
			if !ok {
				return out, ErrInactive
			}
			return decode[Out](r)
		case <-listening.C:
			if time.Since(c.polls.Statuses()[host].At) >= listenTimeout {
				return out, ErrNoResponse
			}
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return out, ErrNoResponse
			}
			return out, ctx.Err()
		}
	}
}

func decode[Out any](r result) (out Out, err error) {
	if r.Error != "" {
		return out, errors.New(api.Sanitize(r.Error, maxError))
	}
	err = json.Unmarshal(r.Value, &out)
	return out, err
}

func (c *Caller[In, Out]) submit(id string, w *waiter[In]) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.active {
		return ErrInactive
	}
	c.waiting[id] = w
	return c.publish(w.host)
}

func (c *Caller[In, Out]) withdraw(id, host string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waiting, id)
	_ = c.publish(host) // the remaining calls were encoded before
}

// publish sends a host its calls. The caller holds mu.
func (c *Caller[In, Out]) publish(host string) error {
	orders := map[string]In{}
	for id, w := range c.waiting {
		if w.host == host {
			orders[id] = w.in
		}
	}
	return c.polls.Publish(host, orders)
}

// serve delivers the results in a request. It does not keep them, because they can be large.
func (c *Caller[In, Out]) serve(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error) {
	var results map[string]result
	if err := json.Unmarshal(in.Status, &results); err != nil {
		return nil, api.Invalid.Errorf("cannot read the status: %v", err)
	}
	if err := c.deliver(host, results); err != nil {
		return nil, err
	}
	in.Status = json.RawMessage("{}")
	return c.polls.Serve(ctx, host, in)
}

// deliver ends the calls that have a result. It always publishes, so that a host drops the calls of an earlier epoch.
func (c *Caller[In, Out]) deliver(host string, results map[string]result) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, r := range results {
		if w := c.waiting[id]; w != nil && w.host == host {
			w.done <- r
			delete(c.waiting, id)
		}
	}
	if !c.active {
		return nil
	}
	return c.publish(host)
}

func (c *Caller[In, Out]) reset(epoch int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.active = epoch != 0
	for _, w := range c.waiting {
		close(w.done)
	}
	clear(c.waiting)
	c.polls.Reset(epoch)
}
