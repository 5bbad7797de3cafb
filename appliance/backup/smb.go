package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"time"

	"github.com/cloudsoda/go-smb2"

	"roost/appliance/spec"
)

// smbLoginTimeout limits the time to connect and log in.
const smbLoginTimeout = time.Minute

// withSMB calls use with a directory of an SMB share, which it creates if necessary.
//
// The client runs in this process. A kernel mount was rejected: it needs a privilege that the control plane does not
// have, and calls on it cannot be cancelled.
func withSMB(ctx context.Context, to *spec.SMBShare, use func(folder) error) (err error) {
	defer func() { // a faulty server must not crash each active controller in turn
		if cause := recover(); cause != nil {
			err = fmt.Errorf("cannot decode the server's response: %v", cause)
		}
	}()
	login, cancel := context.WithTimeout(ctx, smbLoginTimeout)
	defer cancel()
	address := to.Address()
	conn, err := new(net.Dialer).DialContext(login, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close() // ends the session
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	dialer := smb2.Dialer{
		Negotiator: smb2.Negotiator{RequireMessageSigning: true},
		Initiator:  &smb2.NTLMInitiator{User: to.Username, Password: to.Password, Domain: to.Domain},
	}
	host, _, _ := net.SplitHostPort(address) // Address always returns host and port
	session, err := dialer.DialConn(login, conn, host)
	if err != nil {
		return fmt.Errorf("cannot log in as %s: %w", to.Username, err)
	}
	share, err := session.WithContext(login).Mount(to.Share)
	if err != nil {
		return fmt.Errorf("cannot open share %s as %s: %w", to.Share, to.Username, err)
	}
	share = share.WithContext(ctx)
	if to.Path != "" {
		err = share.MkdirAll(to.Path, 0o700)
	}
	if err == nil {
		err = use(smbFolder{share, to.Path})
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; allow %s to read, write and delete there", err, to.Username)
	}
	return err
}

type smbFolder struct {
	share *smb2.Share
	dir   string
}

func (f smbFolder) open(name string, flag int) (folderFile, error) {
	return f.share.OpenFile(path.Join(f.dir, name), flag, 0o600)
}

func (f smbFolder) files() (names []string, err error) {
	entries, err := f.share.ReadDir(f.dir)
	for _, e := range entries {
		if e.Mode().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (f smbFolder) rename(from, to string) error {
	return f.share.Rename(path.Join(f.dir, from), path.Join(f.dir, to))
}

func (f smbFolder) remove(name string) error { return f.share.Remove(path.Join(f.dir, name)) }
