package fleet

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
)

const drainTime = 10 * time.Second

// connector connects a call to one of [api.CallTargets].
type connector = func(ctx context.Context, target string) (net.Conn, error)

// calls answers the calls of one link.
type calls struct {
	hub     *link.Client
	path    string // path of an answer, without the ID of its call
	connect connector
	log     *slog.Logger

	open     sync.WaitGroup
	slots    chan struct{} // one element for each open call
	answered []string      // IDs of the calls that the hub has listed last
}

func newCalls(hub *link.Client, path string, connect connector, log *slog.Logger) *calls {
	return &calls{hub: hub, path: path, connect: connect, log: log, slots: make(chan struct{}, api.MaxCalls)}
}

// answerNew answers the pending calls that the hub has not listed before. They last until ctx ends.
func (c *calls) answerNew(ctx context.Context, pending []api.Call, allowed bool) {
	var ids []string
	for _, call := range pending[:min(len(pending), api.MaxCalls)] {
		ids = append(ids, call.ID)
		if !slices.Contains(c.answered, call.ID) {
			c.answer(ctx, call, allowed)
		}
	}
	c.answered = ids
}

// answer connects a call to its target in the background, or sends the hub the reason why it does not.
func (c *calls) answer(ctx context.Context, call api.Call, allowed bool) {
	path := c.path + url.PathEscape(call.ID)
	if !allowed || !slices.Contains(api.CallTargets(), call.Target) {
		c.decline(ctx, path, "", "the site's membership does not allow this call")
		return
	}
	select {
	case c.slots <- struct{}{}:
	default:
		const reason = "the site has too many open calls" // frozen: release 0.4 compares it
		c.decline(ctx, path, api.CodeTooManyCalls, reason)
		return
	}
	c.open.Go(func() {
		defer func() { <-c.slots }()
		setup, cancel := context.WithTimeout(ctx, link.Timeout)
		defer cancel()
		local, err := c.connect(setup, call.Target)
		if err != nil {
			c.decline(ctx, path, "", err.Error())
			return
		}
		remote, err := c.hub.Call(setup, path)
		if err != nil { // the caller has given up
			local.Close()
			return
		}
		link.Join(ctx, local, remote)
	})
}

func (c *calls) decline(ctx context.Context, path string, code api.Code, reason string) {
	query := url.Values{"refused": {reason}}
	if code != "" {
		query.Set("code", string(code))
	}
	if err := c.hub.Do(ctx, http.MethodPost, path+"?"+query.Encode(), nil, nil); err != nil && ctx.Err() == nil {
		c.log.Warn("cannot decline a call", "error", err)
	}
}

// drain declines further calls, and gives the open ones some time to end.
func (c *calls) drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	for range cap(c.slots) {
		select {
		case c.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
	}
}

// wait returns when all calls have ended.
func (c *calls) wait() { c.open.Wait() }
