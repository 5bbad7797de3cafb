package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
)

// apiPort is the API's listening socket. It stays open while a site's only controller restarts to admit another one,
// so that clients wait in the backlog. At any other stop it is closed, so that they fail over immediately.
type apiPort struct {
	address string
	kept    *os.File // a duplicate of the socket, between run and the next listen
}

// listen binds the port, unless it is still open.
func (p *apiPort) listen() (listener net.Listener, err error) {
	if p.kept == nil {
		listener, err = net.Listen("tcp", p.address)
	} else {
		listener, err = net.FileListener(p.kept)
		p.kept.Close()
		p.kept = nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot serve API: %w", err)
	}
	return listener, nil
}

// run calls [Control.Run] with a listener that listen returned.
func (p *apiPort) run(ctx context.Context, control *Control, listener net.Listener) error {
	if control.config.membership != nil {
		return control.Run(ctx, listener)
	}
	socket, err := listener.(*net.TCPListener).File()
	if err != nil {
		listener.Close()
		control.Close()
		return fmt.Errorf("cannot serve API: %w", err)
	}
	if err = control.Run(ctx, listener); errors.Is(err, errGrows) {
		p.kept = socket
	} else {
		socket.Close()
	}
	return err
}
