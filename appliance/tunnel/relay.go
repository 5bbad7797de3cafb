package tunnel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// linger is the time for the last data of a broken connection to reach the peer.
const linger = 10 * time.Second

// ErrReset means that a connection has ended before both of its directions were closed.
var ErrReset = errors.New("the connection was reset")

// Conn is a connection whose directions close separately, such as a [net.TCPConn]. Close must end its pending calls.
type Conn interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// Join is the operator's end. It connects a local connection to the bodies of a request until both directions are
// closed, either side fails, or ctx ends. It closes both.
func Join(ctx context.Context, stream io.ReadWriteCloser, local Conn) error {
	r := newRelay(stream, local)
	return r.run(ctx, nil) // canceling the request before the response has ended would drop the data in transit
}

// relay copies between a connection and a stream of frames.
type relay struct {
	stream io.ReadWriteCloser // its Close ends pending calls
	conn   Conn

	unacked chan struct{} // has a value for each data frame that was sent and not acknowledged
	queue   chan []byte   // payloads that wait for conn; an empty one stands for the frame end
	sent    chan struct{} // closed once send has returned
	writing sync.Mutex    // held during a write to stream

	connEnded atomic.Bool // conn has closed its direction
	peerEnded atomic.Bool // the peer has closed its direction, and conn has all of it
}

func newRelay(stream io.ReadWriteCloser, conn Conn) *relay {
	return &relay{
		stream: stream, conn: conn,
		unacked: make(chan struct{}, window), queue: make(chan []byte, window+1), sent: make(chan struct{}),
	}
}

// run relays the connection. Once the peer has closed its direction, it waits until the stream ends or done is closed.
func (r *relay) run(ctx context.Context, done <-chan struct{}) error {
	ctx, stop := context.WithCancelCause(ctx)
	received := make(chan error, 1)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop(nil)
	running.Go(func() {
		<-ctx.Done()
		r.close()
	})
	running.Go(func() {
		defer close(r.sent)
		if err := r.send(ctx); err != nil {
			stop(err)
		}
	})
	running.Go(func() {
		defer close(r.queue)
		err := r.receive()
		if errors.Is(err, errProtocol) {
			stop(err)
		}
		received <- err
	})
	err := r.deliver(ctx)
	if err == nil {
		select {
		case <-done:
		case <-ctx.Done():
		case err = <-received:
		}
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil && !r.connEnded.Load():
		return ErrReset
	}
	return err
}

// close closes both sides. It resets a connection that has not received everything.
func (r *relay) close() {
	if tcp, ok := r.conn.(interface{ SetLinger(int) error }); ok && !r.peerEnded.Load() {
		tcp.SetLinger(0) // fails only if the connection is gone
	}
	r.conn.Close()
	r.stream.Close()
}

// send copies from the connection to the stream. It returns only the errors of the connection: receive sees those of
// the stream, after the frames that are still to be delivered.
func (r *relay) send(ctx context.Context) error {
	frame := make([]byte, headerSize+maxPayload)
	for {
		n, err := r.conn.Read(frame[headerSize:])
		if n > 0 && !r.sendData(ctx, frame[:headerSize+n]) {
			return nil
		}
		if err == io.EOF {
			r.connEnded.Store(true)
			r.write(frameEnd, frame[:headerSize])
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// sendData waits for room in the window, and reports whether the frame was sent.
func (r *relay) sendData(ctx context.Context, frame []byte) bool {
	select {
	case r.unacked <- struct{}{}:
		return r.write(frameData, frame)
	case <-ctx.Done():
		return false
	}
}

// write sends a frame that has room for its header, and reports whether the stream still works.
func (r *relay) write(kind byte, frame []byte) bool {
	putHeader(frame, kind)
	r.writing.Lock()
	defer r.writing.Unlock()
	_, err := r.stream.Write(frame)
	return err == nil
}

// receive reads the stream to its end. It never waits for the connection, so HTTP/2's shared window stays open.
func (r *relay) receive() error {
	ended := false
	for {
		kind, payload, err := readFrame(r.stream)
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return fmt.Errorf("%w: %w", ErrReset, err)
		case kind == frameAck && len(r.unacked) >= ackEvery:
			for range ackEvery {
				<-r.unacked
			}
		case kind != frameAck && !ended && len(r.queue) < cap(r.queue):
			ended = kind == frameEnd
			r.queue <- payload
		default:
			return errProtocol
		}
	}
}

// deliver writes the queue to the connection, until the peer has closed its direction.
func (r *relay) deliver(ctx context.Context) error {
	frames := 0
	for payload := range r.queue {
		if len(payload) == 0 {
			r.peerEnded.Store(true)
			r.conn.CloseWrite() // if this fails, so does send
			return nil
		}
		if _, err := r.conn.Write(payload); err != nil {
			r.awaitSend(ctx)
			return err
		}
		frames++
		if frames%ackEvery == 0 {
			r.write(frameAck, make([]byte, headerSize))
		}
	}
	return ErrReset
}

// awaitSend passes on the last data of a connection that no longer reads, such as a server's refusal of an upload.
func (r *relay) awaitSend(ctx context.Context) {
	select {
	case <-r.sent:
	case <-ctx.Done():
	case <-time.After(linger):
	}
}
