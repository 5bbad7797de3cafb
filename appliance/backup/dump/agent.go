package dump

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
)

// Source is OpenStack's control plane on this host.
type Source interface {
	// Dump returns a dump of its databases; see [Archive].
	Dump(context.Context, *spec.Config) (io.ReadCloser, error)
}

// Agent uploads the dumps that the active controller requests.
type Agent struct {
	Site   poll.Site
	Upload func(ctx context.Context, id string, dump io.Reader) error
	Config func() *spec.Config // returns the host's configuration; nil if it has none yet
	Source Source
}

// Run serves requests until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	var status atomic.Pointer[failure]
	var sender sync.WaitGroup
	defer sender.Wait()
	var turn sync.Mutex // a canceled dump may take time to end
	cancel := func() {}
	loop := &poll.Loop[*failure, order]{Site: a.Site, Topic: Topic, Status: status.Load}
	loop.Apply = func(o order) {
		cancel()
		status.Store(nil)
		if o.ID == "" {
			return
		}
		ctx, stop := context.WithTimeout(ctx, dumpTimeout)
		cancel = stop
		sender.Go(func() {
			defer stop()
			turn.Lock()
			defer turn.Unlock()
			if err := a.send(ctx, o.ID); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
				status.Store(&failure{o.ID, api.Sanitize(err.Error(), maxError)})
				loop.Wake()
			}
		})
	}
	return loop.Run(ctx)
}

func (a *Agent) send(ctx context.Context, id string) error {
	config := a.Config()
	if config == nil {
		return errors.New("the host is not configured yet")
	}
	dump, err := a.Source.Dump(ctx, config)
	if err != nil {
		return err
	}
	defer dump.Close()
	body := &watchedReader{from: dump}
	err = a.Upload(ctx, id, body)
	if cause := body.err.Load(); cause != nil { // the client reports it as a failure of the connection
		return *cause
	}
	return err
}

// watchedReader records the error of a reader.
type watchedReader struct {
	from io.Reader
	err  atomic.Pointer[error]
}

func (w *watchedReader) Read(b []byte) (int, error) {
	n, err := w.from.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		w.err.Store(new(err))
	}
	return n, err
}
