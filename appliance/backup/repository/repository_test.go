package repository

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/maintenance"

	"roost/appliance/spec"
)

const testChunk = 1024

var day = time.Date(2026, 3, 2, 2, 0, 0, 0, time.UTC)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %q", err, text)
	}
}

// site is a site with one disk, which tracks its changes as Ceph does.
type site struct {
	*Repository
	t      *testing.T
	config Config
	key    *ecdsa.PrivateKey
	faults *faults
	random *rand.ChaCha8

	data     []byte
	writes   [][2]int64        // offset and length; a version is a number of them
	forgot   int               // versions below it are unknown
	contents map[string][]byte // by the ID of a backup
}

// faults counts the bytes that are sent to a storage, and fails once it has no room.
type faults struct {
	blob.Storage
	sent, room atomic.Int64 // room is in blobs
}

func (f *faults) PutBlob(ctx context.Context, id blob.ID, data blob.Bytes, o blob.PutOptions) error {
	if f.room.Add(-1) < 0 {
		return syscall.ENOSPC
	}
	f.sent.Add(int64(data.Length()))
	return f.Storage.PutBlob(ctx, id, data, o)
}

func newSite(t *testing.T, to *spec.BackupTarget) *site {
	s := &site{t: t, random: rand.NewChaCha8([32]byte{}), contents: map[string][]byte{}}
	s.key = must(ecdsa.GenerateKey(elliptic.P256(), nil))
	s.config = Config{
		Target: to, Password: "the password", Create: true, Site: "harbor", Root: &s.key.PublicKey,
	}
	s.reopen()
	s.config.Create = false
	t.Cleanup(func() { s.Close(context.Background()) })
	return s
}

func inDirectory(t *testing.T) *site { return newSite(t, &spec.BackupTarget{Directory: t.TempDir()}) }

func (s *site) reopen() {
	s.t.Helper()
	if s.Repository != nil {
		check(s.t, s.Close(s.t.Context()))
	}
	r, err := Open(s.t.Context(), s.config)
	check(s.t, err)
	s.Repository = r
	s.faults = &faults{Storage: r.target.Storage}
	s.faults.room.Store(1 << 60)
	r.target.Storage = s.faults
	r.chunkSize = testChunk
}

// change overwrites a range, with zeros if it discards.
func (s *site) change(offset, length int, discard bool) {
	part := s.data[offset:min(offset+length, len(s.data))]
	clear(part)
	if !discard {
		s.random.Read(part)
	}
	s.writes = append(s.writes, [2]int64{int64(offset), int64(len(part))})
}

func (s *site) resize(size int) {
	if size < len(s.data) {
		s.change(size, len(s.data), true)
	}
	s.data = append(s.data[:min(size, len(s.data))], make([]byte, max(size-len(s.data), 0))...)
}

func (s *site) fill(size int) {
	s.resize(size)
	s.change(0, size, false)
}

func (s *site) item(at time.Time) *Item {
	changes := func(_ context.Context, since string, report func(offset, length int64)) error {
		first, _ := strconv.Atoi(since)
		if since != "" && first < s.forgot {
			return ErrUnknownVersion
		}
		for _, w := range s.writes[first:] {
			report(w[0], w[1])
		}
		return nil
	}
	return &Item{Name: "vm/one", Time: at, Disks: []Disk{{
		Name: "root", Size: int64(len(s.data)), Data: bytes.NewReader(s.data),
		Version: strconv.Itoa(len(s.writes)), Changes: changes,
	}}}
}

func (s *site) save(item *Item) *Backup {
	s.t.Helper()
	b, err := s.Save(s.t.Context(), item)
	check(s.t, err)
	s.contents[b.ID] = slices.Clone(s.data)
	return b
}

type memory []byte

func (m memory) WriteAt(p []byte, offset int64) (int, error) { return copy(m[offset:], p), nil }

func (s *site) compare(b *Backup) {
	s.t.Helper()
	got := make(memory, b.Disk("root").Size)
	check(s.t, s.ReadDisk(s.t.Context(), b, "root", got))
	if !bytes.Equal(got, s.contents[b.ID]) {
		s.t.Fatalf("backup %d differs from its disk", b.Sequence)
	}
}

// compareAll restores all backups, and returns their number.
func (s *site) compareAll() int {
	s.t.Helper()
	list, err := s.List(s.t.Context(), "")
	check(s.t, err)
	for _, b := range list {
		s.compare(b)
	}
	return len(list)
}

// files returns the contents of the files of a target, by path.
func files(dir string) map[string]string {
	out := map[string]string{}
	filepath.WalkDir(dir, func(path string, d fs.DirEntry, _ error) error {
		if !d.IsDir() {
			out[path] = string(must(os.ReadFile(path)))
		}
		return nil
	})
	return out
}

// packs returns the paths of the packs of chunks.
func packs(dir string) []string { return must(filepath.Glob(dir + "/p/*/*.f")) }

func TestFiftyBackups(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	random := rand.New(s.random)
	killed := 0
	s.resize(600 * testChunk)
	for i := range 50 {
		if random.IntN(5) == 0 {
			s.resize(1 + random.IntN(800*testChunk))
		}
		for range random.IntN(6) {
			s.change(random.IntN(len(s.data)), random.IntN(12*testChunk), random.IntN(3) == 0)
		}
		if random.IntN(10) == 0 {
			s.forgot = len(s.writes)
		}
		at := day.AddDate(0, 0, i)
		if i%8 == 3 { // the job dies after each number of blobs in turn, and the disk changes again
			s.faults.room.Store(int64(i / 8))
			if b, err := s.Save(t.Context(), s.item(at)); err == nil {
				s.contents[b.ID] = slices.Clone(s.data)
			} else {
				killed++
			}
			s.reopen()
			if newest := must(s.List(t.Context(), ""))[0]; s.contents[newest.ID] == nil { // it died after its commit
				s.contents[newest.ID] = slices.Clone(s.data)
			}
			s.change(0, 1, false)
		}
		s.compare(s.save(s.item(at)))
		if i%16 == 15 {
			s.safety = maintenance.SafetyNone // frees the space at once
			check(t, s.Prune(t.Context(), Retention{Daily: 3, Weekly: 2}))
			s.compareAll()
		}
	}
	if kept := s.compareAll(); kept > 7 || killed < 5 {
		t.Errorf("%d backups remain, and %d jobs were killed", kept, killed)
	}
}

func TestOnePercentChanged(t *testing.T) {
	t.Parallel()
	const chunk, chunks = 32 << 10, 500 // the overhead is larger than with chunks of 4 MiB
	s := inDirectory(t)
	s.chunkSize = chunk
	s.fill(chunks * chunk)
	s.save(s.item(day))
	for i := range chunks / 100 {
		s.change(i*100*chunk+7, 1, false)
	}
	s.faults.sent.Store(0)
	b := s.save(s.item(day))
	if sent := s.faults.sent.Load(); b.Read != chunks/100*chunk || sent > chunks/50*chunk {
		t.Errorf("read %d and sent %d of %d bytes", b.Read, sent, len(s.data))
	}
	s.compare(b)
}

func TestFullRead(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(10*testChunk + 1)
	for name, change := range map[string]func(*Disk){
		"unknown base":  func(*Disk) { s.forgot = len(s.writes) + 1 },
		"no changes":    func(d *Disk) { d.Changes = nil },
		"another chunk": func(*Disk) { s.chunkSize *= 2 },
	} {
		s.save(s.item(day))
		s.data[0]++ // no diff has this
		item := s.item(day)
		item.Refine = true
		change(&item.Disks[0])
		b := s.save(item)
		s.compare(b)
		if b.Read != int64(len(s.data)) || b.Reread != (name == "unknown base") {
			t.Errorf("%s: read %d bytes; marked as reread: %t", name, b.Read, b.Reread)
		}
		s.forgot = 0
	}
}

func TestFiles(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	for _, size := range []int{0, ChunkSize + 1} {
		want := bytes.Repeat([]byte("x"), size)
		item := &Item{Name: "site", Time: day, Labels: map[string]string{"name": "harbor"}}
		item.Files = map[string]*io.SectionReader{"f": io.NewSectionReader(bytes.NewReader(want), 0, int64(size))}
		s.save(item)
		b := must(s.List(t.Context(), "site"))[0]
		got := must(io.ReadAll(must(s.OpenFile(t.Context(), b, "f"))))
		if !bytes.Equal(got, want) || b.Labels["name"] != "harbor" || !b.Time.Equal(day) {
			t.Errorf("got %d of %d bytes in %+v", len(got), size, b)
		}
	}
}

type failingDisk struct {
	io.ReaderAt
	from int64
}

func (f failingDisk) ReadAt(p []byte, offset int64) (int, error) {
	if offset >= f.from {
		return 0, syscall.EIO
	}
	return f.ReaderAt.ReadAt(p, offset)
}

func TestFailedJobIsResumed(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.chunkSize = 64 << 10
	s.fill(20 * maxRun * 64 << 10)
	item := s.item(day)
	item.Disks[0].Data = failingDisk{item.Disks[0].Data, 18 * maxRun * 64 << 10}
	if _, err := s.Save(t.Context(), item); !errors.Is(err, syscall.EIO) || s.compareAll() != 0 {
		t.Fatal(err)
	}
	s.faults.sent.Store(0)
	item = s.item(day)
	item.Confirm = func(context.Context) error { return syscall.ESTALE }
	if _, err := s.Save(t.Context(), item); !errors.Is(err, syscall.ESTALE) || s.compareAll() != 0 {
		t.Fatal(err)
	}
	s.compare(s.save(s.item(day)))
	if s.faults.sent.Load() > int64(len(s.data)/4) {
		t.Errorf("sent %d bytes", s.faults.sent.Load())
	}
}

// TestFlippedBits flips a bit in each blob at once.
func TestFlippedBits(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(20 * testChunk)
	s.save(s.item(day))
	flip := func(path string) {
		data := must(os.ReadFile(path))
		data[len(data)/2] ^= 1
		check(t, os.WriteFile(path, data, 0o600))
	}
	dir := s.config.Target.Directory
	for path := range files(dir) {
		if strings.HasSuffix(path, ".f") && !strings.Contains(path, ownerBlob) {
			flip(path)
		}
	}
	for _, s.config.ReadOnly = range []bool{true, false} {
		s.reopen()
		if s.compareAll() != 1 {
			t.Fatal("the backup is lost")
		}
	}
	flip(filepath.Join(dir, ownerBlob+".f"))
	s.reopen()
	if _, authentic := parseOwner(must(readBlob(t.Context(), s.target, ownerBlob)), s.config.Password); !authentic {
		t.Error("the owner was not repaired")
	}
}

func TestDamageIsFoundAndRepaired(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(path string) error{
		"deleted":   os.Remove,
		"truncated": func(path string) error { return os.Truncate(path, 5*testChunk) },
		"zeroed":    func(path string) error { return os.WriteFile(path, make([]byte, 1<<20), 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			s := inDirectory(t)
			s.fill(20 * testChunk)
			first := s.save(s.item(day))
			check(t, s.Verify(t.Context(), first))
			check(t, harm(packs(s.config.Target.Directory)[0]))
			if err := s.ReadDisk(t.Context(), first, "root", make(memory, len(s.data))); err == nil {
				t.Error("a damaged disk was read")
			}
			if err := s.Verify(t.Context(), first); !errors.Is(err, ErrDamaged) {
				t.Fatal(err)
			}
			s.save(s.item(day))
			s.reopen()
			check(t, s.Verify(t.Context(), first))
			if b := s.save(s.item(day)); b.Read != 0 || s.compareAll() != 3 {
				t.Errorf("read %d bytes after the repair", b.Read)
			}
		})
	}
}

func TestKeys(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(testChunk)
	s.save(s.item(day))
	before := files(s.config.Target.Directory)
	other := must(ecdsa.GenerateKey(elliptic.P256(), nil))

	_, err := Unlock(t.Context(), s.config.Target, time.Time{}, other)
	wantError(t, err, `the root key of the site "harbor"`)
	for want, c := range map[string]Config{
		`belongs to another site, "harbor"`: {Password: "its own", Root: &other.PublicKey, Create: true},
		"belongs to another site":           {Password: s.config.Password, Root: &other.PublicKey},
		"has another password":              {Password: "wrong", Root: s.config.Root, Create: true},
	} {
		c.Target = s.config.Target
		_, err := Open(t.Context(), c)
		wantError(t, err, want)
	}

	s.config = Config{Target: s.config.Target, ReadOnly: true}
	s.config.Password = must(Unlock(t.Context(), s.config.Target, time.Time{}, s.key))
	s.reopen()
	check(t, s.Verify(t.Context(), must(s.List(t.Context(), ""))[0]))
	_, err = s.Save(t.Context(), s.item(day))
	wantError(t, err, "reading only")
	wantError(t, s.Prune(t.Context(), Retention{}), "reading only")
	if s.compareAll() != 1 || !maps.Equal(before, files(s.config.Target.Directory)) {
		t.Error("the target has changed")
	}
	for path, text := range before {
		if strings.Contains(text, s.config.Password) || strings.Contains(text, string(s.data[:32])) {
			t.Errorf("%s is not encrypted", path)
		}
	}
}

func TestFullOrVanishedTarget(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(10 * testChunk)
	good := s.save(s.item(day))
	s.change(0, 1, false)
	s.faults.room.Store(0)
	_, err := s.Save(t.Context(), s.item(day))
	wantError(t, err, "no space left")
	s.reopen()

	dir := s.config.Target.Directory // an unmounted file system leaves an empty directory
	check(t, errors.Join(os.Rename(dir, dir+".away"), os.Mkdir(dir, 0o700)))
	if _, err = s.Save(t.Context(), s.item(day)); err == nil {
		t.Error("saved a backup to an empty directory")
	}
	wantError(t, s.Verify(t.Context(), good), "vanished")
	if _, err := Open(t.Context(), s.config); !errors.Is(err, ErrMissing) {
		t.Error(err)
	}
	check(t, errors.Join(os.Remove(dir), os.Rename(dir+".away", dir))) // it is still empty
	s.reopen()
	s.save(s.item(day))
	if s.compareAll() != 2 {
		t.Error("a backup is lost")
	}
}

func TestLostFormatIsNotReplaced(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.save(s.item(day))
	for _, name := range []string{ownerBlob, "kopia.repository"} {
		check(t, os.Remove(filepath.Join(s.config.Target.Directory, name+".f")))
	}
	s.config.Create = true
	_, err := Open(t.Context(), s.config)
	wantError(t, err, "use an empty directory")
}

func FuzzParseOwner(f *testing.F) {
	f.Add([]byte(`{"owner":{"site":"a","root":"AA==","format":{"kopia.repository":"AA=="}},"mac":"AA=="}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if _, authentic := parseOwner(text, "password"); authentic {
			t.Error("a forgery was accepted")
		}
	})
}
