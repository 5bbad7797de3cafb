package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/linux/sparse"
	"roost/appliance/operation"
)

// A transfer carries disks between a host and backupd, so that no host gets the credentials of the target. The host
// connects to the active controller, which relays the stream through a socket.

// StallTimeout is the time for which a host may neither send nor accept data of a transfer.
const StallTimeout = 2 * time.Minute

// heldBack is the number of bytes at the end of a stream that a host gets only in a step that cannot be canceled. A
// host of any release discards a stream without its last record, and this exceeds the padding of a tar archive.
const heldBack = 512

// transfer is a transfer for which a host has an order.
type transfer struct {
	listener  net.Listener
	connected chan struct{} // closed when the host has connected
	mayEnd    chan bool     // gets whether the host may have the end of the stream; closed after the transfer
}

// send copies a stream to a host, and its end only once that is allowed.
func (t *transfer) send(to io.Writer, from io.Reader) error {
	buffer := make([]byte, 32<<10+heldBack)
	held := 0
	for {
		n, readErr := from.Read(buffer[held:])
		held += n
		if ready := held - heldBack; ready > 0 {
			if _, err := to.Write(buffer[:ready]); err != nil {
				return err
			}
			held = copy(buffer, buffer[ready:held])
		}
		switch {
		case readErr == nil:
		case !errors.Is(readErr, io.EOF):
			return readErr
		case !<-t.mayEnd:
			return sparse.ErrInterrupted
		default:
			_, err := to.Write(buffer[:held])
			return err
		}
	}
}

// transferKey identifies a transfer. It has the host and the direction, so that nobody else finds it.
type transferKey struct{ id, host, action string }

// Receive relays the stream of a host to backupd. host is the ID of the caller.
func (m *Manager) Receive(host, id string, from io.Reader) error {
	return m.relay(transferKey{id, host, actionRead}, func(_ *transfer, conn net.Conn) error {
		_, err := io.Copy(conn, from)
		return err
	})
}

// Send relays the stream of backupd to a host. host is the ID of the caller.
func (m *Manager) Send(host, id string, to io.Writer) error {
	return m.relay(transferKey{id, host, actionWrite}, func(t *transfer, conn net.Conn) error {
		return t.send(to, conn)
	})
}

func (m *Manager) relay(key transferKey, copyAll func(*transfer, net.Conn) error) error {
	found, ok := m.transfers.LoadAndDelete(key)
	if !ok {
		return api.NotFound.Errorf("cannot transfer disks: this host has no order for that, or has used it already")
	}
	t := found.(*transfer)
	close(t.connected)
	conn, err := t.listener.Accept()
	if err == nil {
		defer conn.Close()
		err = copyAll(t, conn)
	}
	if err != nil {
		return api.Conflict.Errorf("cannot transfer disks: %v", err)
	}
	return nil
}

// saveFromHost saves an item with the disks that a host reads from one of its stores.
func (r *run) saveFromHost(ctx context.Context, h host, o storeOrder, item *worker.Item) error {
	o.Action = actionRead
	request := func(socket string) worker.Request {
		item.Socket = socket
		return worker.Request{Save: item}
	}
	err := r.transfer(ctx, h, o, request)
	if api.CodeWorkloadStarted.In(err) { // it can now be read while it runs
		err = r.transfer(ctx, h, o, request)
	}
	return err
}

// restoreToHost has a host write disks of a backup to one of its stores.
func (r *run) restoreToHost(ctx context.Context, h host, o storeOrder, from worker.Transfer) error {
	o.Action = actionWrite
	return r.transfer(ctx, h, o, func(socket string) worker.Request {
		from.Socket = socket
		return worker.Request{Send: &from}
	})
}

func (r *run) transfer(ctx context.Context, h host, o storeOrder, request func(socket string) worker.Request) error {
	dir, err := os.MkdirTemp("", "transfer")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	t := &transfer{connected: make(chan struct{}), mayEnd: make(chan bool, 1)}
	defer close(t.mayEnd)
	t.listener, err = net.Listen("unix", filepath.Join(dir, "socket"))
	if err != nil {
		return err
	}
	defer t.listener.Close()
	o.Transfer = operation.NewID()
	key := transferKey{o.Transfer, h.id, o.Action}
	r.transfers.Store(key, t)
	defer r.transfers.Delete(key)

	var ordering sync.WaitGroup
	defer ordering.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	ordering.Go(func() {
		_, err := r.askStore(ctx, h, o)
		ended <- err
	})
	select {
	case <-t.connected:
	case err := <-ended:
		return cmp.Or(err, sparse.ErrInterrupted)
	case <-time.After(orderTimeout):
		return fmt.Errorf("%s has not started the transfer within %v", h.name, orderTimeout)
	}
	_, err = r.worker.Call(request(t.listener.Addr().String()))
	if err == nil && o.Action == actionWrite {
		if err := r.beginCommit(ctx); err != nil {
			return err
		}
	}
	t.mayEnd <- err == nil
	if errors.Is(err, worker.ErrStopped) || err == nil && o.Action == actionRead {
		return err
	} else if err != nil {
		t.listener.Close() // backupd may never have connected
	}
	return conclude(h, err, ended)
}

// conclude waits for the result of the host. Each end fails if the other does, so it returns the original error.
func conclude(h host, workerErr error, ended <-chan error) error {
	timeout := 5 * StallTimeout // the host writes its cache to disk
	if workerErr != nil {
		timeout = 10 * time.Second
	}
	select {
	case err := <-ended:
		if err != nil && !api.CodeInterrupted.In(err) {
			return err
		}
		return cmp.Or(workerErr, err)
	case <-time.After(timeout):
		return cmp.Or(workerErr, fmt.Errorf("%s has not confirmed the restore within %v; repeat it", h.name, timeout))
	}
}
