package poll

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// Site is a host's connection to the active controller.
type Site interface {
	// Poll sends a request, and fails if a controller of an earlier epoch responds.
	Poll(ctx context.Context, topic string, in *api.Poll) (*api.PollResponse, error)
}

// Loop is a host's end of a topic.
type Loop[S, O any] struct {
	Site   Site
	Topic  string
	BootID string
	Status func() S // returns the current status
	Apply  func(O)  // receives changed orders; it must return quickly

	mu     sync.Mutex // guards cancel
	cancel context.CancelFunc
}

// Wake replaces the open request: the status has changed, or the controller may have failed.
func (l *Loop[S, O]) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cancel != nil {
		l.cancel()
	}
}

// Run polls until ctx ends. It logs no failures, because the host's reports fail for the same reasons.
func (l *Loop[S, O]) Run(ctx context.Context) error {
	request := api.Poll{BootID: l.BootID, Session: rand.Text()}
	backoff := sleep.Backoff{First: 125 * time.Millisecond, Max: 2 * time.Second}
	for failures := 0; ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, Interval+3*time.Second)
		l.mu.Lock()
		l.cancel = cancel
		l.mu.Unlock()
		switch err := l.exchange(attempt, &request); {
		case err == nil || errors.Is(attempt.Err(), context.Canceled):
			failures = 0
		case api.NotFound.In(err) || api.Gone.In(err): // a controller without the topic, or a forgotten host
			sleep.For(attempt, Interval)
		default:
			backoff.Wait(attempt, failures)
			failures++
		}
		cancel()
	}
	return nil
}

func (l *Loop[S, O]) exchange(ctx context.Context, request *api.Poll) (err error) {
	request.Sequence++
	request.Status, err = json.Marshal(l.Status())
	if err != nil {
		return err
	}
	response, err := l.Site.Poll(ctx, l.Topic, new(*request))
	if err != nil || response.Digest == "" {
		return err
	}
	var orders O
	if err := json.Unmarshal(response.Orders, &orders); err != nil {
		return err
	}
	l.Apply(orders)
	request.Digest = response.Digest
	return nil
}
