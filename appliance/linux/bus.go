package linux

import (
	"context"
	"sync/atomic"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Bus caches connections to systemd between health check queries. Connecting costs far more than a query, and wakes
// every other client of the bus. The zero value is ready to use; a nil Bus connects for each query.
type Bus struct {
	// Steps of components query in parallel. They cannot share a connection, because a canceled query closes it.
	idle   [16]atomic.Pointer[dbus.Conn]
	loaded atomic.Value // [Machine.unitFiles] before the last reload
}

// get returns a connection that only the caller uses, until it calls put.
func (b *Bus) get(ctx context.Context) (*dbus.Conn, error) {
	if b == nil {
		return bus(ctx)
	}
	for i := range b.idle {
		if conn := b.idle[i].Swap(nil); conn != nil {
			if conn.Connected() {
				return conn, nil
			}
			conn.Close()
		}
	}
	// A connection ends with its context, so ctx may cancel only the attempt to connect.
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	return bus(lasting)
}

// put caches the connection for the next query. After a canceled query it closes it, because it may be hung.
func (b *Bus) put(ctx context.Context, conn *dbus.Conn) {
	if b != nil && ctx.Err() == nil {
		for i := range b.idle {
			if b.idle[i].CompareAndSwap(nil, conn) {
				return
			}
		}
	}
	conn.Close()
}
