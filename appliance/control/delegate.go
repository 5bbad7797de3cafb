package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
)

// aloneSocket is the socket on which systemd runs [Alone] as root for the user admin (recipes/parts/roostd.yaml).
// Images have no root login and no sudo.
const aloneSocket = "/run/roost/alone"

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
	var output bytes.Buffer
	_, err = io.Copy(io.MultiWriter(out, &output), conn)
	if bytes.Contains(output.Bytes(), []byte(aloneDone)) {
		return nil
	}
	return errors.Join(errors.New("this controller has not confirmed that it is the only one"), err)
}
