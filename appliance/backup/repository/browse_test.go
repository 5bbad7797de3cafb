package repository

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/test/scenario"
)

// list returns the paths in a directory, which it reads in pages.
func (s *site) list(x *Browser, dir Bytes, limit int) (paths []string) {
	for from := Bytes(""); ; {
		entries, next, err := x.Children(s.t.Context(), dir, from, limit)
		check(s.t, err)
		for _, e := range entries {
			paths = append(paths, string(e.Path))
		}
		if next == "" {
			return paths
		}
		from = next
	}
}

// TestBrowse compares lists and reads of random keys with those of a map.
func TestBrowse(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(scenario.Seed(t), 0))
	o := objects{}
	for i := range 6000 {
		var key []byte
		for range 1 + random.IntN(9) {
			key = append(key, "ab//.0\xff"[random.IntN(7)])
		}
		o[string(key)] = fmt.Sprint(i)
	}
	s := inDirectory(t)
	x := must(s.Browse(t.Context(), s.save(o.item())))
	keys := slices.Sorted(maps.Keys(o))
	for _, dir := range []string{"", "/", "a/", "a//", "\xff/", "./", "0/b/"} {
		var want []string
		content := objects{}
		for _, key := range keys {
			if rest, below := strings.CutPrefix(key, dir); below && rest != "" {
				want = append(want, dir+strings.SplitAfter(rest, "/")[0])
				content[key] = o[key]
			}
		}
		if got := s.list(x, Bytes(dir), 1+random.IntN(300)); !slices.Equal(got, slices.Compact(want)) {
			t.Errorf("%q has %q, want %q", dir, got, slices.Compact(want))
		}
		if len(content) == 0 {
			continue
		}
		got := objects{}
		check(t, x.Read(t.Context(), must(x.Find(t.Context(), Bytes(dir))), func(e *Entry, r io.Reader) error {
			if e.Type() == TypeObject {
				got[string(e.Path)] = string(must(io.ReadAll(r)))
			}
			return nil
		}))
		if !maps.Equal(got, content) {
			t.Errorf("%q has %d objects, want %d", dir, len(got), len(content))
		}
	}
	if _, err := x.Find(t.Context(), "missing"); !errors.Is(err, ErrNotInBackup) {
		t.Errorf("a missing path: %v", err)
	}
}

func TestOneFileNeedsFewReads(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	b := s.save(manyObjects(40_000).item())
	var content bytes.Buffer
	reads := s.count(func() {
		x := must(s.Browse(t.Context(), b))
		check(t, x.Read(t.Context(), must(x.Find(t.Context(), "d1/20002")), func(_ *Entry, r io.Reader) error {
			_, err := io.Copy(&content, r)
			return err
		}))
	})
	if content.String() != "020002" || reads['p'] != 1 || reads['q'] > 10 {
		t.Errorf("got %q with the reads %v", &content, reads)
	}
}

// TestChunksOfBothSizes continues an item of release 0.4 with its chunks, until it is refined.
func TestChunksOfBothSizes(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.chunkSize = ChunkSize
	s.fill(2*ChunkSize + 5)
	s.change(SmallChunkSize, 2*SmallChunkSize, true)
	s.save(s.item(day))
	s.chunkSize = SmallChunkSize
	for _, c := range []struct {
		refine bool
		read   int
	}{{false, ChunkSize}, {true, len(s.data)}, {true, SmallChunkSize}, {false, SmallChunkSize}} {
		s.change(7, 1, false)
		item := s.item(day)
		item.Refine = c.refine
		b := s.save(item)
		s.compare(b)
		got := make([]byte, len(s.data))
		for offset := int64(0); offset < int64(len(got)); offset += b.ChunkSize {
			copy(got[offset:], must(s.ReadChunk(t.Context(), b, "root", offset/b.ChunkSize)))
		}
		if b.Read != int64(c.read) || b.Reread || !bytes.Equal(got, s.data) {
			t.Errorf("%+v: the backup is %+v", c, b)
		}
		if _, err := s.ReadChunk(t.Context(), b, "root", 17); !errors.Is(err, ErrNotInBackup) {
			t.Errorf("a chunk beyond the end: %v", err)
		}
	}
}

func TestFrequentBackupsKeepTheListCheap(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(testChunk)
	for range 70 {
		item := s.item(day)
		item.Frequent = true
		s.save(item)
	}
	s.reopen()
	if reads := s.count(func() { must(s.List(t.Context(), "")) }); reads['q'] > 33 || s.compareAll() != 70 {
		t.Errorf("the list needs the reads %v", reads)
	}
}

// TestFrequentBackupNeedsFewRequests has a disk with ten directories of chunks, of which one changes.
func TestFrequentBackupNeedsFewRequests(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.config.IndexCache = t.TempDir()
	s.fill(10 * groupSize * testChunk)
	s.save(s.item(day))
	s.reopen()
	cached := must(filepath.Glob(s.config.IndexCache + "/x*"))
	if len(cached) == 0 {
		t.Fatal("the index is not cached")
	}
	check(t, os.Truncate(cached[0], 1))
	s.reopen()
	s.change(0, 1, false)
	item := s.item(day)
	item.Frequent = true
	var b *Backup
	if reads := s.count(func() { b = s.save(item) }); reads['q'] > 5 || s.repairs.Load() > 0 {
		t.Errorf("the reads are %v, after %d repairs", reads, s.repairs.Load())
	}
	s.compare(b)
}

func TestAsOf(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	for days := range 3 {
		s.fill(testChunk)
		s.save(s.item(day.AddDate(0, 0, days)))
	}
	s.config.ReadOnly = true
	s.config.AsOf = day.AddDate(0, 0, 1)
	s.reopen()
	if s.compareAll() != 2 {
		t.Error("want the first two backups")
	}
	s.config.AsOf = day.Add(-1)
	s.reopen()
	_, err := s.List(t.Context(), "")
	wantError(t, err, "the oldest is of 2026-03-02T02:00:00Z")
}
