package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
)

// aloneSocket is where systemd runs [Alone] as root for the user admin (recipes/parts/roostd.yaml). Images have no
// root login and no sudo, and a site without its majority takes no order through its API.
const aloneSocket = "/run/roost/alone"

// delegateAlone connects a person's terminal to that service.
func delegateAlone(ctx context.Context, socket string, in io.Reader, out io.Writer) error {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return fmt.Errorf("cannot make this machine the only controller: %v; run this on a controller, "+
			"as the user admin", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	go func() { // a read from a terminal cannot be interrupted; it ends with the process
		_, _ = io.Copy(conn, in) // the answer says what became of it
		conn.CloseWrite()
	}()
	var said bytes.Buffer
	_, err = io.Copy(io.MultiWriter(out, &said), conn)
	if bytes.Contains(said.Bytes(), []byte(aloneDone)) {
		return nil
	}
	return errors.Join(errors.New("this controller has not confirmed that it is the only one"), err)
}
