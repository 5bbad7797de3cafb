package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
)

// aloneSocket is the socket on which systemd runs [Alone] as root for the user admin (recipes/parts/roostd.yaml).
// Images have no root login and no sudo.
const aloneSocket = "/run/roost/alone"

// acknowledge is ASCII's ACK, with which that service reports success. Its socket carries no exit status, and a
// terminal does not show the byte.
const acknowledge = "\x06"

// confirmAlone reports success to [delegateAlone]. A failure to write means that nobody listens.
func confirmAlone(out io.Writer) {
	_, _ = io.WriteString(out, acknowledge)
}

// delegateAlone connects the operator's terminal to that service.
func delegateAlone(ctx context.Context, socket string, in io.Reader, out io.Writer) error {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return fmt.Errorf("cannot make this machine the only controller: %v; run this on a controller, "+
			"as the user admin", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	go func() { // a read from a terminal cannot be interrupted, so this ends with the process
		_, _ = io.Copy(conn, in) // the service's output shows the outcome
		conn.CloseWrite()
	}()
	output := &aloneOutput{terminal: out}
	_, err = io.Copy(output, conn)
	if output.confirmed {
		return nil
	}
	return errors.Join(errors.New("this controller has not confirmed that it is the only one"), err)
}

// aloneOutput passes the service's output on without its confirmation.
type aloneOutput struct {
	terminal  io.Writer
	confirmed bool
}

func (o *aloneOutput) Write(p []byte) (int, error) {
	before, after, found := bytes.Cut(p, []byte(acknowledge))
	o.confirmed = o.confirmed || found
	if _, err := o.terminal.Write(slices.Concat(before, after)); err != nil {
		return 0, err
	}
	return len(p), nil
}
