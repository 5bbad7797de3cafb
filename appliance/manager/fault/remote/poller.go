package remote

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

const (
	pollTimeout   = 50 * time.Second // duration of one long poll
	retryInterval = 5 * time.Second  // pause after a failed poll
)

// IdleTimeout is how long a [Poller]'s connection may be idle before it is probed. It can be long, because the poller
// also detects a broken connection from lost heartbeats.
const IdleTimeout = pollTimeout + 5*time.Second

// Site is the poller's client for the controller. client.Client implements it. It needs its own connection, because a
// stalled operator would block other requests on a shared one.
type Site interface {
	// AwaitRemoteRequest waits up to d for a request, and returns nil if there is none.
	AwaitRemoteRequest(ctx context.Context, d time.Duration) (*api.RemoteRequest, error)
	// Respond streams output until it ends or the operator disconnects, and copies the operator's input to input.
	Respond(ctx context.Context, id string, output io.Reader, input io.Writer) error
	// Close closes the connections, so that the next request reconnects with the latest certificate.
	Close()
}

// Handler serves a request. It writes lines of JSON, which include its errors, and returns when ctx ends.
type Handler func(ctx context.Context, request *api.RemoteRequest, input io.Reader, output io.Writer)

// Poller is the host side: it fetches requests, and streams the responses. All exported fields are required.
type Poller struct {
	Site  Site
	Serve Handler
	Log   *slog.Logger

	mu         sync.Mutex // guards the fields below
	epoch      int64      // epoch of the last orders
	reports    int        // reports since the last orders
	cancelPoll func()     // cancels the current poll; nil before the first
}

// Run serves requests until ctx is canceled.
func (p *Poller) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	slots := make(chan struct{}, 2*maxOfKind)
	for ctx.Err() == nil {
		request, err := p.await(ctx)
		if err != nil {
			p.Site.Close()
		}
		switch {
		case errors.Is(err, errBroken):
		case err != nil:
			sleep.For(ctx, retryInterval) // the heartbeat already logs an unreachable site
		case request != nil:
			slots <- struct{}{}
			group.Go(func() {
				defer func() { <-slots }()
				if err := p.respond(ctx, request); err != nil && ctx.Err() == nil {
					p.Log.Warn("cannot respond to an operator's request", "error", err)
				}
			})
		}
	}
	return nil
}

// respond runs the handler, and streams its output.
func (p *Poller) respond(ctx context.Context, request *api.RemoteRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	output, outputWriter := io.Pipe()
	input, inputWriter := io.Pipe()
	var handler sync.WaitGroup
	handler.Go(func() {
		p.Serve(ctx, request, input, outputWriter)
		outputWriter.Close()
		io.Copy(io.Discard, input) // unread input would keep the response from ending
	})
	err := p.Site.Respond(ctx, request.ID, output, inputWriter)
	cancel()
	output.Close()
	inputWriter.Close()
	handler.Wait()
	return err
}

// errBroken cancels a poll that may never get a response.
var errBroken = errors.New("the connection may be broken")

// Report counts heartbeats. After the first lost one it restarts the poll, because without quorum no orders arrive and
// the poller must still find the remaining controller.
func (p *Poller) Report(context.Context, *api.Report) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reports++
	if p.reports == 2 && p.cancelPoll != nil {
		p.cancelPoll()
	}
	return nil
}

// Apply restarts the poll after a failover, or if more heartbeats were lost.
func (p *Poller) Apply(_ context.Context, o *api.Orders) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cancelPoll != nil && (p.reports > 2 || p.epoch != 0 && p.epoch != o.Epoch) {
		p.cancelPoll()
	}
	p.epoch = o.Epoch
	p.reports = 0
	return nil
}

// await makes one long poll for a request.
func (p *Poller) await(ctx context.Context) (*api.RemoteRequest, error) {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	p.mu.Lock()
	p.cancelPoll = func() { end(errBroken) }
	p.mu.Unlock()
	request, err := p.Site.AwaitRemoteRequest(ctx, pollTimeout)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return request, err
}
