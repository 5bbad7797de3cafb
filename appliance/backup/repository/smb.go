package repository

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cloudsoda/go-smb2"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/blob/sharded"

	"roost/appliance/backup/smb"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// smbStorage keeps blobs on an SMB share, in the layout of kopia's filesystem backend.
type smbStorage struct {
	sharded.Storage
	blob.DefaultProviderImplementation

	// A listing holds mu alone. If other requests have taken the credits, the client sends an invalid one.
	mu sync.RWMutex

	guard      egress.Guard
	to         *spec.SMBShare
	share      atomic.Pointer[smb.Share]
	connecting sync.Mutex
}

func connectSMB(ctx context.Context, guard egress.Guard, to *spec.SMBShare, create bool) (blob.Storage, error) {
	share, err := smb.Mount(ctx, guard, to)
	if err != nil {
		return nil, err
	}
	s := &smbStorage{guard: guard, to: to}
	root := cmp.Or(to.Path, ".")
	s.share.Store(share)
	if !create { // kopia would create the file
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		_, err = s.GetMetadataFromPath(ctx, root, path.Join(root, sharded.ParametersFile))
	}
	if err != nil {
		s.Close(ctx)
		if errors.Is(err, blob.ErrBlobNotFound) {
			err = ErrMissing
		}
		return nil, err
	}
	s.Storage = sharded.New(s, root, sharded.Options{}, true)
	return s, nil
}

func (s *smbStorage) ConnectionInfo() blob.ConnectionInfo { return blob.ConnectionInfo{Type: "smb"} }
func (s *smbStorage) DisplayName() string                 { return "SMB" }
func (s *smbStorage) Close(context.Context) error         { return s.share.Load().Close() }

// isDisconnected reports whether the server has ended the connection or the session.
func isDisconnected(err error) bool {
	const nameDeleted, sessionDeleted, sessionExpired = 0xC00000C9, 0xC0000203, 0xC000035C // NTSTATUS
	if response, ok := errors.AsType[*smb2.ResponseError](err); ok {
		return slices.Contains([]uint32{nameDeleted, sessionDeleted, sessionExpired}, response.Code)
	}
	return errors.As(err, new(*smb2.TransportError))
}

// do runs a request, and repeats it once after a new login. Windows ends a session that is idle for 15 minutes, as it
// is while a backup reads data that the repository has already.
func (s *smbStorage) do(ctx context.Context, request func(*smb2.Share) error) error {
	share := s.share.Load()
	if err := request(share.WithContext(ctx)); !isDisconnected(err) {
		return err
	}
	if err := s.reconnect(ctx, share); err != nil {
		return err
	}
	return request(s.share.Load().WithContext(ctx))
}

// reconnectError is a failed login after a lost connection. It hides its cause: a missing share is no missing blob.
type reconnectError struct{ cause error }

func (e reconnectError) Error() string { return "cannot connect again: " + e.cause.Error() }

// reconnect replaces a connection, unless another request has done that.
func (s *smbStorage) reconnect(ctx context.Context, lost *smb.Share) error {
	s.connecting.Lock()
	defer s.connecting.Unlock()
	if s.share.Load() != lost {
		return nil
	}
	share, err := smb.Mount(ctx, s.guard, s.to)
	if err != nil {
		const logonFailure = 0xC000006D // NTSTATUS; further attempts could lock the account
		if response, ok := errors.AsType[*smb2.ResponseError](err); ok && response.Code == logonFailure {
			abort(ctx, err)
			return err
		}
		return reconnectError{err}
	}
	s.share.Swap(share).Close()
	return nil
}

func (s *smbStorage) GetBlobFromPath(
	ctx context.Context, _, name string, offset, length int64, out blob.OutputBuffer,
) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.do(ctx, func(share *smb2.Share) error {
		out.Reset()
		file, err := share.Open(name)
		if err != nil {
			return missing(err, blob.ErrBlobNotFound)
		}
		defer file.Close()
		part := io.NewSectionReader(file, offset, length)
		if length < 0 {
			part = io.NewSectionReader(file, 0, math.MaxInt64)
		}
		if _, err := io.CopyBuffer(out, part, make([]byte, 1<<20)); err != nil { // each read is a round trip
			return err
		}
		return blob.EnsureLengthExactly(out.Length(), length)
	})
}

func (s *smbStorage) GetMetadataFromPath(ctx context.Context, _, name string) (out blob.Metadata, err error) {
	err = s.do(ctx, func(share *smb2.Share) error {
		info, err := share.Stat(name)
		if err == nil {
			out = blob.Metadata{Length: info.Size(), Timestamp: info.ModTime()}
		}
		return err
	})
	return out, missing(err, blob.ErrBlobNotFound)
}

func (s *smbStorage) PutBlobInPath(ctx context.Context, dir, name string, data blob.Bytes, o blob.PutOptions) error {
	if o.HasRetentionOptions() || o.DoNotRecreate || o.GetModTime != nil || !o.SetModTime.IsZero() {
		return blob.ErrUnsupportedPutBlobOption
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.do(ctx, func(share *smb2.Share) error { return putFile(share, dir, name, data) })
}

// putFile gives a file its name once it is on the server's disk.
func putFile(share *smb2.Share, dir, name string, data blob.Bytes) error {
	temporary := name + ".tmp." + rand.Text()
	file, err := share.Create(temporary)
	if errors.Is(err, fs.ErrNotExist) {
		mkdirErr := share.MkdirAll(dir, 0o700) // it may fail because another upload does the same
		file, err = share.Create(temporary)
		if err != nil {
			err = cmp.Or(mkdirErr, err)
		}
	}
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{file}, io.LimitReader(data.Reader(), math.MaxInt64), make([]byte, 1<<20))
	if err = cmp.Or(err, file.Sync(), file.Close()); err == nil {
		err = share.Rename(temporary, name)
	}
	if err != nil {
		share.Remove(temporary) // err has the cause
	}
	return err
}

func (s *smbStorage) DeleteBlobInPath(ctx context.Context, _, name string) error {
	return missing(s.do(ctx, func(share *smb2.Share) error { return share.Remove(name) }), nil)
}

func (s *smbStorage) ReadDir(ctx context.Context, dir string) (entries []os.FileInfo, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dir = path.Clean(dir)
	if dir == "." {
		dir = ""
	}
	err = s.do(ctx, func(share *smb2.Share) (err error) {
		entries, err = share.ReadDir(dir)
		return err
	})
	return withoutForeignDirectories(entries), err
}
