package follow

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// refreshInterval is the longest time without a poll. A watch hides outages, and a site computes some fields on read,
// so that their changes have no event.
const refreshInterval = 30 * time.Second

// Watcher delivers the changes of a site; see Watch of package client.
type Watcher interface {
	Watch(ctx context.Context, after int64, kinds []string, each func(api.Event) error) error
}

// Watch selects the events after which a wait polls again. Any number of them within a pause cause one poll.
type Watch struct {
	Site Watcher
	Kind string // kind of the objects, such as host
	ID   string // the only object that matters; empty means all
	// Ignore, if set, reports whether an event changes nothing that matters. It gets the events in order, and may run
	// during a poll.
	Ignore func(api.Event) bool
	// Start returns the store's current revision. It is needed if the poll does not set [Progress.Revision], and is
	// called before the first poll.
	Start func(context.Context) (int64, error)
}

// subscription receives the events of a watch in the background, and keeps only the newest revision.
type subscription struct {
	watch *Watch // nil: the wait only polls

	seen    int64         // revision that the last poll has covered
	newest  atomic.Int64  // revision of the last event that matters
	arrived chan struct{} // signals a change of newest; nil until the watch has started
	failed  chan error
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// poll calls poll, and notes the events that it covers.
func (s *subscription) poll(ctx context.Context, poll Poll) (Progress, error) {
	if s.watch != nil && s.watch.Start != nil && s.seen == 0 {
		revision, err := s.watch.Start(ctx)
		if err != nil {
			return Progress{}, err
		}
		s.seen = revision
	}
	s.seen = max(s.seen, s.newest.Load())
	return poll(ctx)
}

// await returns when another poll is due after the one that has read revision, but not before the pause has passed, or
// when ctx has ended. It returns an error if the site refuses the watch.
func (s *subscription) await(ctx context.Context, revision int64, pause time.Duration) error {
	s.seen = max(s.seen, revision)
	// The watch starts before the first pause. Otherwise the events of that pause would arrive during the next poll,
	// and cause another one.
	if s.watch != nil && s.arrived == nil {
		s.start(ctx, s.seen)
	}
	sleep.For(ctx, pause)
	if s.watch == nil {
		return nil
	}
	refresh := time.NewTimer(refreshInterval)
	defer refresh.Stop()
	for s.newest.Load() <= s.seen {
		select {
		case <-s.arrived:
		case err := <-s.failed:
			return err
		case <-refresh.C:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func (s *subscription) start(ctx context.Context, after int64) {
	ctx, s.cancel = context.WithCancel(ctx)
	s.arrived = make(chan struct{}, 1)
	s.failed = make(chan error, 1)
	s.running.Go(func() {
		err := s.watch.Site.Watch(ctx, after, []string{s.watch.Kind}, s.receive)
		if ctx.Err() == nil {
			s.failed <- err
		}
	})
}

func (s *subscription) receive(event api.Event) error {
	// An event of another kind is a resync, after which any object may have changed.
	if s.watch.ID != "" && event.Kind == s.watch.Kind && event.ID != s.watch.ID {
		return nil
	}
	if s.watch.Ignore != nil && s.watch.Ignore(event) {
		return nil
	}
	s.newest.Store(event.Revision)
	select {
	case s.arrived <- struct{}{}:
	default:
	}
	return nil
}

func (s *subscription) close() {
	if s.cancel != nil {
		s.cancel()
	}
	s.running.Wait()
}
