// Package smb connects to the share of a backup target.
//
// The client runs in the calling process. A kernel mount was rejected: it needs a privilege that the control plane does
// not have, and calls on it cannot be cancelled.
package smb

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/cloudsoda/go-smb2"

	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// loginTimeout limits the time to connect and log in.
const loginTimeout = time.Minute

// Share is a share with a connection of its own. Close ends the session, and all calls that are in progress.
type Share struct {
	*smb2.Share
	io.Closer
}

// Mount logs in and opens a share. Its calls use ctx, unless WithContext replaces that.
func Mount(ctx context.Context, guard egress.Guard, to *spec.SMBShare) (out *Share, err error) {
	login, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	address := to.Address()
	conn, err := guard.Dialer().DialContext(login, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer func() {
		if out == nil {
			conn.Close()
		}
	}()
	defer context.AfterFunc(login, func() { conn.Close() })()
	dialer := smb2.Dialer{
		Negotiator: smb2.Negotiator{RequireMessageSigning: true},
		Initiator:  &smb2.NTLMInitiator{User: to.Username, Password: to.Password, Domain: to.Domain},
	}
	host, _, _ := net.SplitHostPort(address) // Address always returns host and port
	session, err := dialer.DialConn(login, conn, host)
	if err != nil {
		return nil, fmt.Errorf("cannot log in as %s: %w", to.Username, err)
	}
	share, err := session.WithContext(login).Mount(to.Share)
	if err != nil {
		return nil, fmt.Errorf("cannot open share %s as %s: %w", to.Share, to.Username, err)
	}
	return &Share{share.WithContext(ctx), conn}, nil
}
