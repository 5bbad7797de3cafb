package repository

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/maintenance"

	"roost/appliance/backup/smb/smbtest"
	"roost/appliance/spec"
)

// intercepted is a storage that first asks a function, whose error replaces the request.
type intercepted struct {
	blob.Storage
	before func(verb string, id blob.ID) error
}

func (s *site) intercept(before func(verb string, id blob.ID) error) {
	s.target.Storage = intercepted{s.faults, before}
}

func (i intercepted) GetBlob(ctx context.Context, id blob.ID, offset, length int64, out blob.OutputBuffer) error {
	if err := i.before("get", id); err != nil {
		return err
	}
	return i.Storage.GetBlob(ctx, id, offset, length, out)
}

func (i intercepted) GetMetadata(ctx context.Context, id blob.ID) (blob.Metadata, error) {
	if err := i.before("stat", id); err != nil {
		return blob.Metadata{}, err
	}
	return i.Storage.GetMetadata(ctx, id)
}

func (i intercepted) PutBlob(ctx context.Context, id blob.ID, data blob.Bytes, o blob.PutOptions) error {
	if err := i.before("put", id); err != nil {
		return err
	}
	return i.Storage.PutBlob(ctx, id, data, o)
}

func (i intercepted) DeleteBlob(ctx context.Context, id blob.ID) error {
	if err := i.before("delete", id); err != nil {
		return err
	}
	return i.Storage.DeleteBlob(ctx, id)
}

func (i intercepted) ListBlobs(ctx context.Context, prefix blob.ID, visit func(blob.Metadata) error) error {
	if err := i.before("list", prefix); err != nil {
		return err
	}
	return i.Storage.ListBlobs(ctx, prefix, visit)
}

var errRefused = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}

func TestTargetIsAway(t *testing.T) {
	for away, want := range map[time.Duration]string{4 * time.Minute: "", time.Hour: "does not respond"} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			to := &target{Storage: intercepted{discard{}, func(string, blob.ID) error {
				if time.Since(start) < away {
					return errRefused
				}
				return nil
			}}}
			ctx, end := abortable(t.Context())
			var err error
			for range 100 {
				err = to.PutBlob(ctx, "p", &buffer{}, blob.PutOptions{})
			}
			end(&err)
			if want == "" {
				check(t, err)
			} else {
				wantError(t, err, want)
			}
			if took := time.Since(start); took > retryPeriod+maxPause {
				t.Errorf("100 requests took %v", took)
			}
		})
	}
}

func TestAwaitConnection(t *testing.T) {
	for _, c := range []struct {
		cause        error
		away, atMost time.Duration
		want         string
	}{
		{errRefused, time.Minute, time.Minute + maxPause, ""},
		{context.DeadlineExceeded, time.Minute, time.Minute + maxPause, ""},
		{errRefused, time.Hour, retryPeriod + maxPause, "does not respond"},
		{ErrMissing, time.Hour, 0, "no repository"},
		{&url.Error{Err: &tls.CertificateVerificationError{Err: io.EOF}}, time.Hour, 0, "certificate"},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			_, err := awaitConnection(t.Context(), func() (blob.Storage, error) {
				if time.Since(start) < c.away {
					return nil, c.cause
				}
				return discard{}, nil
			})
			if c.want == "" {
				check(t, err)
			} else {
				wantError(t, err, c.want)
			}
			if took := time.Since(start); took > c.atMost {
				t.Errorf("%v took %v", c.cause, took)
			}
		})
	}
}

// TestOpenWhileAway has a server that drops the first connection. Only a listing fails.
func TestOpenWhileAway(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]Config{
		"backup": {}, "restore": {ReadOnly: true, Wait: true}, "list": {ReadOnly: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			share, _ := smbtest.Serve(t)
			var connections atomic.Int32
			server := share.Server
			share.Server = smbtest.Accept(t, func(client *net.TCPConn) {
				if connections.Add(1) == 1 {
					return
				}
				conn := must(net.Dial("tcp", server))
				defer conn.Close()
				go io.Copy(client, conn)
				io.Copy(conn, client)
			})
			c.Target = &spec.BackupTarget{SMB: &share}
			if _, err := c.connect(t.Context()); errors.Is(err, ErrMissing) == (name == "list") {
				t.Errorf("got %v after %d connections", err, connections.Load())
			}
		})
	}
}

// TestSMBServerRestarts loses the connection during an upload, and the first new login, too.
func TestSMBServerRestarts(t *testing.T) {
	t.Parallel()
	share, _ := smbtest.Serve(t)
	var refusals atomic.Int32
	var current atomic.Pointer[net.TCPConn]
	server := share.Server
	share.Server = smbtest.Accept(t, func(client *net.TCPConn) {
		if refusals.Add(-1) >= 0 {
			return
		}
		current.Store(client)
		conn := must(net.Dial("tcp", server))
		defer conn.Close()
		go io.Copy(client, conn)
		io.Copy(conn, client)
	})
	s := newSite(t, &spec.BackupTarget{SMB: &share})
	var restarted atomic.Bool
	s.intercept(func(verb string, id blob.ID) error {
		if verb == "put" && id[0] == 'p' && !restarted.Swap(true) {
			refusals.Store(1)
			current.Load().Close()
		}
		return nil
	})
	s.fill(3 * testChunk)
	s.compare(s.save(s.item(day)))
	if !restarted.Load() || refusals.Load() >= 0 {
		t.Error("the server has not restarted")
	}
}

// addGarbage adds copies of a pack, to which nothing refers.
func (s *site) addGarbage(count int) {
	data := must(os.ReadFile(packs(s.config.Target.Directory)[0]))
	for i := range count {
		id := blob.ID(fmt.Sprintf("p%032x-s%019x", i, 0))
		check(s.t, s.target.PutBlob(s.t.Context(), id, &buffer{data}, blob.PutOptions{}))
	}
}

// TestPruneEnds has more packs to delete than kopia has workers and room in their queue.
func TestPruneEnds(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(testChunk)
	s.save(s.item(day))
	s.addGarbage(150)
	s.safety = maintenance.SafetyNone
	canceled, cancel := context.WithCancel(t.Context())
	defer cancel()
	for _, c := range []struct {
		verb, prefix string
		ctx          context.Context
		want         error
	}{
		{"delete", "p", t.Context(), syscall.EACCES},
		{"list", "x", t.Context(), syscall.EACCES},
		{"delete", "p", canceled, context.Canceled},
	} {
		s.intercept(func(verb string, id blob.ID) error {
			if verb != c.verb || !strings.HasPrefix(string(id), c.prefix) {
				return nil
			}
			if c.ctx == canceled {
				cancel()
			}
			return c.want
		})
		if err := s.Prune(c.ctx, Retention{}); !errors.Is(err, c.want) {
			t.Errorf("%s %s: got %v, want %v", c.verb, c.prefix, err, c.want)
		}
	}
	check(t, s.prune(0))
	if left := packs(s.config.Target.Directory); s.compareAll() != 1 || len(left) != 1 {
		t.Errorf("%d packs remain", len(left))
	}
}

func TestProgress(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	var calls atomic.Int64
	s.config.Progress = func() { calls.Add(1) }
	s.reopen()
	if calls.Swap(0) == 0 {
		t.Error("requests are no progress")
	}
	s.resize(1000 * testChunk) // zeros cause no request
	item := s.item(day)
	item.Disks[0].Changes = nil
	s.save(item)
	if calls.Load() < 1000 {
		t.Errorf("1000 chunks made %d calls", calls.Load())
	}
}

func TestForeignFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	share, root := smbtest.Serve(t)
	for dir, to := range map[string]*spec.BackupTarget{dir: {Directory: dir}, root: {SMB: &share}} {
		names := []string{"paris-20270105T020000Z.backup", "paris.f", "q.f", "solver.f", "_notes.f", "xn0_a.f",
			"sites/lyon/a.backup", "p/roj/main.f", "private/p/012/3456789abcdef0123456789abcdef-s0123456789abcdef012.f"}
		for _, name := range names {
			path := filepath.Join(dir, name)
			check(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(name), 0o600),
				os.Chtimes(path, day.AddDate(-5, 0, 0), day.AddDate(-5, 0, 0))))
		}
		s := newSite(t, to)
		s.fill(testChunk)
		s.save(s.item(day))
		check(t, s.prune(0))
		after := files(dir)
		for _, name := range names {
			if after[filepath.Join(dir, name)] != name {
				t.Errorf("%s: %s is lost", to, name)
			}
		}
	}
}

// listing is a storage with the names that a list of S3 returns.
type listing struct {
	blob.Storage
	names []blob.ID
}

func (o listing) ListBlobs(_ context.Context, _ blob.ID, visit func(blob.Metadata) error) (err error) {
	for _, name := range o.names {
		err = errors.Join(err, visit(blob.Metadata{BlobID: name}))
	}
	return err
}

func TestForeignObjects(t *testing.T) {
	const pack = "p0123456789abcdef0123456789abcdef-s0123456789abcdef149"
	bucket := listing{names: []blob.ID{"", "sites/", "paris-20270105T020000Z.backup", pack + ".bak", pack + "/", pack}}
	if got := must((&target{Storage: bucket}).list(t.Context(), "")); len(got) != 1 || got[0].BlobID != pack {
		t.Errorf("got %v", got)
	}
}
