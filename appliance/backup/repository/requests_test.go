package repository

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/content/index"
)

// count returns the numbers of reads of a function, by the first letter of the blob.
func (s *site) count(work func()) map[byte]int {
	var mu sync.Mutex
	reads := map[byte]int{}
	s.intercept(func(verb string, id blob.ID) error {
		mu.Lock()
		defer mu.Unlock()
		if verb == "get" {
			reads[id[0]]++
		}
		return nil
	})
	work()
	s.target.Storage = s.faults
	return reads
}

func TestEachPackIsReadOnce(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	o := objects{}
	data := make([]byte, 8<<10)
	for i := range 5000 {
		s.random.Read(data)
		o[fmt.Sprintf("%d/%d", i/50, i)] = string(data)
	}
	b := s.save(o.item())
	count := len(packs(s.config.Target.Directory))
	for name, work := range map[string]func(){
		"verify":  func() { check(t, s.Verify(t.Context(), b)) },
		"restore": func() { s.compareObjects(b, o) },
	} {
		if reads := s.count(work); reads['p'] != count || reads['q'] > 5 {
			t.Errorf("%s: %d reads of %d packs of data, and %d of directories", name, reads['p'], count, reads['q'])
		}
	}
	if reads := s.count(func() { check(t, s.Prune(t.Context(), Retention{})) }); reads['p'] > 0 || reads['q'] > 15 {
		t.Errorf("prune: %v", reads)
	}
}

func TestShortPacksAreRewrittenWhole(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	for range 2 {
		s.fill(200 * testChunk)
		s.save(s.item(s.night(0)))
	}
	s.night(1)
	reads := s.count(func() { check(t, s.Prune(t.Context(), Retention{Recent: time.Hour})) })
	if reads['p'] == 0 || reads['p'] > 2*(singleReads+1) || s.compareAll() != 2 {
		t.Errorf("%d reads of two packs", reads['p'])
	}
}

func TestDiskIsReadByPack(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(100 * testChunk)
	b := s.save(s.item(day))
	if reads := s.count(func() { s.compare(b) }); reads['p'] != 1 {
		t.Errorf("%d reads of one pack", reads['p'])
	}
}

func TestManyItems(t *testing.T) {
	t.Parallel()
	const items = 50
	s := inDirectory(t)
	save := func(i int) {
		data := io.NewSectionReader(strings.NewReader(fmt.Sprintf("%09d", i)), 0, 9)
		s.save(&Item{Name: fmt.Sprint("site/", i), Time: day, Files: map[string]*io.SectionReader{"f": data}})
	}
	for i := range items {
		if reads := s.count(func() { save(i) }); reads['q'] > 1 {
			t.Fatalf("item %d has read %d manifests", i, reads['q'])
		}
	}
	if sets := must(s.indexInUse(t.Context())).sets; len(sets) > maxLoose+3 {
		t.Errorf("the index has %d sets during a run", len(sets))
	}
	check(t, s.Prune(t.Context(), Retention{}))
	s.reopen()
	reads := s.count(func() {
		if len(must(s.List(t.Context(), ""))) != items {
			t.Error("a backup is lost")
		}
	})
	if sets := must(s.indexInUse(t.Context())).sets; len(sets) != 1 || reads['q'] > 2 || s.countWithKopia() != items {
		t.Errorf("a list needs %d sets of the index and %d packs", len(sets), reads['q'])
	}
}

func TestLargeCheckpoint(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	entries := index.Builder{}
	hash := make([]byte, 16)
	for i := range shardEntries + 1 {
		s.random.Read(hash)
		id := must(content.IDFromHash([]content.IDPrefix{"", "k"}[i%8/7], hash))
		entries.Add(content.Info{ContentID: id, PackBlobID: "p", TimestampSeconds: 1, PackOffset: uint32(i)})
	}
	check(t, s.indexStore().writeLoose(t.Context(), 0, entries))
	check(t, s.kopia.Refresh(t.Context()))
	check(t, s.mergeIndex(t.Context(), 1))
	if sets := must(s.indexInUse(t.Context())).sets; len(sets) != 1 || len(sets[0].blobs) != 2 {
		t.Fatalf("got %+v", sets)
	}
	for id, want := range entries {
		if got := must(s.kopia.ContentInfo(t.Context(), id)); got != want {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	}
}

// TestCheckpointsStayFew merges sets of random sizes, and checks that no epoch is left out.
func TestCheckpointsStayFew(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var l layout
	var total, written int64
	for range 2000 {
		size := random.Int64N(1 << random.IntN(22))
		l.sets = append(l.sets, &indexSet{kind: 'n', first: l.epoch, last: l.epoch, size: size})
		total += size
		merged := &indexSet{kind: 'r', last: max(l.epoch, 1)}
		var sources []*indexSet
		merged.first, sources = l.planCheckpoint(merged.last)
		for _, s := range sources {
			merged.size += s.size
		}
		written += merged.size
		l.sets = slices.DeleteFunc(l.sets, func(s *indexSet) bool { return slices.Contains(sources, s) })
		l.sets = append(l.sets, merged)
		l.epoch = merged.last + unsettledEpochs
		if l.chainEnd() != merged.last+1 || merged.first == merged.last || l.hasGap() || len(l.sets) > 10 {
			t.Fatalf("got %d sets up to epoch %d of %d", len(l.sets), l.chainEnd(), l.epoch)
		}
	}
	if written > 12*total {
		t.Errorf("wrote %d bytes for %d", written, total)
	}
}

// TestSpans delivers random places of a pack in random pieces.
func TestSpans(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	pack := make([]byte, 20*maxGap)
	source.Read(pack)
	for range 100 {
		var places []place
		for end := int64(0); end < 17*maxGap; end = places[len(places)-1].end() {
			gap := random.Int64N(2*maxGap) * random.Int64N(2)
			places = append(places, place{"p", end + gap, 1 + random.Int64N(maxGap)})
		}
		for s := range spans(places) {
			s.Write([]byte("of a failed attempt"))
			s.Reset()
			response := pack[s.places[0].offset:s.places[len(s.places)-1].end()]
			for piece := range slices.Chunk(response, 1+random.IntN(maxGap)) {
				s.Write(piece)
			}
			for i, p := range s.places {
				if p != places[0] || !bytes.Equal(s.data[i], pack[p.offset:p.end()]) {
					t.Fatalf("%v differs", p)
				}
				places = places[1:]
			}
		}
		if len(places) > 0 {
			t.Fatalf("%v were not read", places)
		}
	}
}

func FuzzManifests(f *testing.F) {
	f.Add(`{"entries":[{"id":"a","labels":{"type":"snapshot"},"modified":"2026-01-01T00:00:00Z","data":` +
		`{"description":"{\"schema\":1,\"chunkSize\":1}"}},{"id":"a","modified":"2026-01-02T00:00:00Z","deleted":true}]}`)
	f.Add(`{"entries":[{"id":"b","labels":{"type":"roost-damage"},"data":["00"]},null]}`)
	f.Fuzz(func(t *testing.T, text string) {
		c := newCatalog()
		_ = c.addManifests(strings.NewReader(text))
		if len(c.backups("")) > len(c.records) || len(c.snapshots()) > len(c.records) {
			t.Error("a backup has no manifest")
		}
	})
}

func FuzzLayout(f *testing.F) {
	hash := strings.Repeat("0", 32)
	f.Add("xe5 xr0_1_" + hash + "-s1-c1 xs2_" + hash + "-s2-c2 xn5_" + hash + "--c1")
	f.Fuzz(func(t *testing.T, names string) {
		var blobs []blob.Metadata
		for name := range strings.FieldsSeq(names) {
			if ownName.MatchString(name) {
				blobs = append(blobs, blob.Metadata{BlobID: blob.ID(name)})
			}
		}
		l := parseLayout(blobs)
		l.hasGap()
		if len(l.superseded(day, l)) > 0 {
			t.Error("a blob in use is superseded")
		}
	})
}
