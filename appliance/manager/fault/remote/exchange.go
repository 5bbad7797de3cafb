package remote

import (
	"bufio"
	"context"
	"io"
	"sync"
	"sync/atomic"

	"roost/appliance/api"
)

// Conn is the request in which a host responds.
type Conn struct {
	Output io.Reader // the host's lines
	Input  io.Writer // receives the operator's input, if there is any
	// Interrupt makes reads and writes fail. It is not called after [Broker.Receive] has returned.
	Interrupt func()
}

// Exchange is a request in progress.
type Exchange struct {
	Host *api.Host

	request api.RemoteRequest
	ctx     context.Context // canceled when the operator disconnects
	claimed atomic.Bool     // the host has started to respond
	started chan struct{}
	input   chan []byte
	lines   chan []byte // lines from the host; closed at the end
	err     error       // error of the host's stream; valid after lines is closed
}

func newExchange(ctx context.Context, h *api.Host, request api.RemoteRequest) *Exchange {
	return &Exchange{
		Host: h, request: request, ctx: ctx,
		started: make(chan struct{}), input: make(chan []byte), lines: make(chan []byte),
	}
}

// Next returns the host's next line, including its newline. At the end it returns [io.EOF], the error of the host's
// stream, or that of the exchange's context.
func (e *Exchange) Next() ([]byte, error) {
	select {
	case line, ok := <-e.lines:
		if ok {
			return line, nil
		}
	case <-e.ctx.Done():
	}
	if err := e.ctx.Err(); err != nil {
		return nil, err
	}
	return nil, e.err
}

// Ready returns the host's next line if it has already arrived, and otherwise nil.
func (e *Exchange) Ready() []byte {
	select {
	case line := <-e.lines:
		return line
	default:
		return nil
	}
}

// Send passes a line of input to the host. It fails when the exchange has ended.
func (e *Exchange) Send(line []byte) error {
	select {
	case e.input <- line:
		return nil
	case <-e.ctx.Done():
		return e.ctx.Err()
	}
}

// relay copies in both directions until the host's lines, the exchange or ctx end.
func (e *Exchange) relay(ctx context.Context, conn Conn) {
	var group sync.WaitGroup
	defer group.Wait()
	done := make(chan struct{})
	defer close(done)
	group.Go(func() {
		select {
		case <-e.ctx.Done():
			conn.Interrupt()
		case <-ctx.Done():
			conn.Interrupt()
		case <-done:
		}
	})
	group.Go(func() { e.sendInput(conn.Input, done) })
	close(e.started)
	e.err = e.receiveLines(conn.Output)
	close(e.lines)
}

func (e *Exchange) sendInput(to io.Writer, done <-chan struct{}) {
	for {
		select {
		case line := <-e.input:
			_, _ = to.Write(line) // after an error, the host's lines end too
		case <-done:
			return
		}
	}
}

func (e *Exchange) receiveLines(from io.Reader) error {
	in := bufio.NewReaderSize(from, 64<<10)
	for {
		line, err := ReadLine(in)
		if err != nil {
			return err
		}
		select {
		case e.lines <- line:
		case <-e.ctx.Done():
			return e.ctx.Err()
		}
	}
}
