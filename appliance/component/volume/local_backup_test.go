package volume

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/component/volume/local"
	"roost/appliance/component/volume/local/localtest"
	"roost/appliance/linux/sparse"
)

// ledger writes the number of each write to a page that depends on it, so its state after any write is known.
type ledger struct {
	file  *os.File
	page  []byte
	count uint64
}

const ledgerPages = 4096

func ledgerOffset(n uint64) int64 { return int64(n * 997 % ledgerPages * 4096) }

func (l *ledger) write(t *testing.T) {
	l.count++
	binary.BigEndian.PutUint64(l.page, l.count)
	if _, err := l.file.WriteAt(l.page, ledgerOffset(l.count)); err != nil {
		t.Error(err)
	}
}

// checkLedger fails unless data is the state after a write, and that is not an earlier one than least.
func checkLedger(t *testing.T, data []byte, least uint64) {
	t.Helper()
	var last uint64
	for page := range ledgerPages {
		last = max(last, binary.BigEndian.Uint64(data[page*4096:]))
	}
	for n := last; n > 0 && n+ledgerPages > last; n-- {
		if got := binary.BigEndian.Uint64(data[ledgerOffset(n):]); got != n {
			t.Fatalf("the copy has write %d, but %d instead of write %d", last, got, n)
		}
	}
	if last < least {
		t.Fatalf("the copy ends with write %d, before write %d", last, least)
	}
}

// slowTarget is a stream that calls a function at each write.
type slowTarget struct {
	bytes.Buffer
	onWrite func()
}

func (s *slowTarget) Write(p []byte) (int, error) {
	s.onWrite()
	return s.Buffer.Write(p)
}

// newBackups returns a driver with the volume a. The freeze is that of the driver, without its unit.
func newBackups(t *testing.T) (*Local, local.Backups) {
	l := localDriver(localtest.Mount(t, t.TempDir()))
	if err := l.Pool.Create("a", 64*mib); err != nil {
		t.Fatal(err)
	}
	return l, local.Backups{Pool: l.Pool, Freeze: func(ctx context.Context, device string) (func() error, error) {
		ctx, cancel := context.WithCancel(ctx)
		result := make(chan error)
		go func() { result <- (&Cluster{}).Freeze(ctx, device, func() error { result <- nil; return nil }) }()
		return func() error { cancel(); return <-result }, <-result
	}}
}

func openLedger(t *testing.T, path string, flags int) *ledger {
	file, err := os.OpenFile(path, os.O_RDWR|flags, 0o600)
	page, free, bufferErr := sparse.Buffer(4096)
	if err := errors.Join(err, bufferErr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close(); free() })
	l := &ledger{file: file, page: page}
	for range ledgerPages {
		l.write(t)
	}
	return l
}

// copyVolume restores the backup of the volume a as b, and returns the path of that.
func copyVolume(t *testing.T, b local.Backups, stream *slowTarget, consistency string) string {
	t.Helper()
	if err := b.Read(t.Context(), "a", &sparse.Writer{To: stream}); err != nil {
		t.Fatal(err)
	}
	if end := stream.Bytes()[stream.Len()-40:]; !bytes.Contains(end, []byte(consistency)) {
		t.Errorf("the stream ends with %q, want %s", end, consistency)
	}
	if err := b.Write(t.Context(), "b", 0, stream); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(b.Pool.Dir, "b")
}

func TestLocalBackupOfFileSystemInUse(t *testing.T) {
	driver, backups := newBackups(t)
	target, _ := useLocal(t, driver, "a", writer(one))
	l := openLedger(t, filepath.Join(target, "ledger"), os.O_CREATE|unix.O_DIRECT)
	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() {
		for ctx.Err() == nil {
			l.write(t)
		}
	})
	path := copyVolume(t, backups, &slowTarget{onWrite: func() {}}, api.ConsistencyFrozen)
	if out, err := exec.Command("e2fsck", "-fn", path).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	target, _ = useLocal(t, driver, "b", writer(one))
	data, err := os.ReadFile(filepath.Join(target, "ledger"))
	if err != nil {
		t.Fatal(err)
	}
	checkLedger(t, data, ledgerPages)
}

func rawVolume() *csi.VolumeCapability {
	return &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}},
		AccessMode: writer(one).AccessMode,
	}
}

// TestLocalBackupOfRawVolume writes before and behind the position of the copy, and discards what has been sent.
func TestLocalBackupOfRawVolume(t *testing.T) {
	driver, backups := newBackups(t)
	target, _ := useLocal(t, driver, "a", rawVolume())
	l := openLedger(t, target, unix.O_DIRECT)
	if _, err := l.file.WriteAt(l.page, 17*mib); err != nil {
		t.Fatal(err)
	}
	stream := &slowTarget{}
	stream.onWrite = func() {
		if stream.Len() < 16*mib {
			for range 20 {
				l.write(t)
			}
		} else if stream.Len() < 17*mib { // the last block has been read
			const punch = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
			if err := unix.Fallocate(int(l.file.Fd()), punch, 17*mib, mib); err != nil {
				t.Error(err)
			}
		}
	}
	data, err := os.ReadFile(copyVolume(t, backups, stream, api.ConsistencyCrash))
	checkLedger(t, data, l.count)
	if err != nil || !sparse.IsZero(data[17*mib:]) {
		t.Errorf("the copy has what was discarded: %v", err)
	}
}

func TestLocalBackupFailsIfPodStarts(t *testing.T) {
	driver, backups := newBackups(t)
	_, release := useLocal(t, driver, "a", writer(one))
	release()
	copyVolume(t, backups, &slowTarget{onWrite: func() {}}, api.ConsistencyStopped)
	stream := &slowTarget{onWrite: sync.OnceFunc(func() { useLocal(t, driver, "a", writer(one)) })}
	err := backups.Read(t.Context(), "a", &sparse.Writer{To: stream})
	if !errors.Is(err, sparse.ErrStarted) {
		t.Errorf("got %v", err)
	}
	if err := backups.Write(t.Context(), "c", 0, stream); !errors.Is(err, sparse.ErrInterrupted) {
		t.Errorf("the restore of its stream: got %v", err)
	}
}

// readerFunc calls a function, and is empty.
type readerFunc func()

func (r readerFunc) Read([]byte) (int, error) { r(); return 0, io.EOF }

func TestLocalRestoreKeepsVolumeUntilComplete(t *testing.T) {
	driver, backups := newBackups(t)
	_, release := useLocal(t, driver, "a", rawVolume())
	release()
	var stream bytes.Buffer
	w := &sparse.Writer{To: &stream}
	w.Disk("disk", mib)
	w.WriteAt([]byte{1}, 0)
	end := stream.Len()
	w.End(sparse.Trailer{})
	start := readerFunc(func() { _, release = useLocal(t, driver, "a", rawVolume()) })
	restore := func(want string, first byte, from ...io.Reader) {
		t.Helper()
		err := backups.Write(t.Context(), "a", 0, io.MultiReader(from...))
		data, _ := os.ReadFile(filepath.Join(backups.Pool.Dir, "a"))
		files, _ := os.ReadDir(backups.Pool.Dir)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) ||
			len(data) != 64*mib || data[0] != first || len(files) != 1 {
			t.Fatalf("got %v, %d bytes and the files %v, want %q", err, len(data), files, want)
		}
	}
	restore("interrupted", 0, bytes.NewReader(stream.Bytes()[:end]))
	restore("in use", 0, bytes.NewReader(stream.Bytes()[:end]), start, bytes.NewReader(stream.Bytes()[end:]))
	release()
	restore("", 1, &stream)
}
