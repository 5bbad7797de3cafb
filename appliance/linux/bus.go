package linux

import (
	"context"
	"sync/atomic"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Bus caches a connection to systemd between health check queries. Connecting costs far more than a query, and wakes
// every other client of the bus. The zero value is ready to use; a nil Bus connects for each query.
type Bus struct {
	idle   atomic.Pointer[dbus.Conn]
	loaded atomic.Value // [Machine.unitFiles] before the last reload
}

// get returns a connection that only the caller uses, until it calls put.
func (b *Bus) get(ctx context.Context) (*dbus.Conn, error) {
	if b == nil {
		return bus(ctx)
	}
	if conn := b.idle.Swap(nil); conn != nil {
		if conn.Connected() {
			return conn, nil
		}
		conn.Close()
	}
	// A connection ends with its context, so ctx may cancel only the attempt to connect.
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	return bus(lasting)
}

// put caches the connection for the next query. After a canceled query it closes it, because it may be hung.
func (b *Bus) put(ctx context.Context, conn *dbus.Conn) {
	if b == nil || ctx.Err() != nil || !b.idle.CompareAndSwap(nil, conn) {
		conn.Close()
	}
}
