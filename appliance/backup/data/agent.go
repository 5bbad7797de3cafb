package data

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component/openstack"
	"roost/appliance/spec"
)

// Agent executes the orders of the active controller on a host. A function is nil if the release does not need it.
type Agent struct {
	Site    poll.Site
	Capture func(context.Context, openstack.CaptureOrder) (*openstack.Capture, error)
	// Freeze freezes the file system of a volume for at most 10 seconds. thaw fails if that time has passed.
	Freeze func(ctx context.Context, volume string) (thaw func() error, err error)
	// Stores has the data on the host's own disk, by the kind of its items. Connect opens a connection for a transfer.
	Stores      map[string]Store
	Directories Directories
	Connect     func() (Transfers, error)

	turn   sync.Mutex // the release of one order must not end the freeze of the next
	thawed string     // ID of the last order to freeze that has lasted until the next one
}

// Run serves orders until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	var status atomic.Pointer[result]
	var running sync.WaitGroup
	defer running.Wait()
	supersede := func() {}
	loop := &poll.Loop[*result, order]{Site: a.Site, Topic: Topic, Status: status.Load}
	loop.Apply = func(o order) {
		supersede()
		status.Store(nil)
		if o.ID == "" {
			return
		}
		var current context.Context
		current, supersede = context.WithTimeout(ctx, o.timeout())
		running.Go(func() {
			a.turn.Lock()
			defer a.turn.Unlock()
			a.execute(current, o, func(out *result, err error) {
				out.ID = o.ID
				if err != nil {
					out.Error = api.Sanitize(err.Error(), maxError)
					out.Code = transferCode(err)
				}
				status.Store(out)
				loop.Wake()
			})
		})
	}
	return loop.Run(ctx)
}

// execute calls report once. ctx ends with the next order.
func (a *Agent) execute(ctx context.Context, o order, report func(*result, error)) {
	switch {
	case o.Capture != nil && a.Capture != nil:
		capture, err := a.Capture(ctx, *o.Capture)
		report(&result{Capture: capture}, err)
	case o.Freeze != "" && a.Freeze != nil:
		thaw, err := a.Freeze(ctx, o.Freeze)
		report(&result{}, err)
		if err == nil {
			<-ctx.Done()
			if thaw() == nil {
				a.thawed = o.ID
			}
		}
	case o.Store != nil && a.Stores[o.Store.Kind] != nil:
		found, err := a.useStore(ctx, o.Store)
		report(&result{Store: found}, err)
	case o.Store != nil && o.Store.Kind == spec.DataState && a.Directories != nil:
		found, err := a.useDirectories(ctx, o.Store)
		report(&result{Store: found}, err)
	case o.Thaw != "" && o.Thaw == a.thawed:
		report(&result{}, nil)
	case o.Thaw != "":
		report(&result{}, errors.New("the freeze has ended before the snapshot"))
	default:
		report(&result{}, errors.New("its release does not support this order"))
	}
}
