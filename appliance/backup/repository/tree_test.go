package repository

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/restore"
	"github.com/kopia/kopia/snapshot/snapshotfs"
)

// objects is a bucket, whose versions are the contents.
type objects map[string]string

func (o objects) item() *Item {
	return &Item{Name: "bucket/b", Time: day, Tree: &Tree{
		Entries: func(yield func(*Entry, error) bool) {
			for _, key := range slices.Sorted(maps.Keys(o)) {
				e := &Entry{Path: Bytes(key), Size: int64(len(o[key])), Version: fmt.Sprintf("%.9q", o[key])}
				if !yield(e, nil) {
					return
				}
			}
		},
		Open: func(e *Entry) (io.Reader, error) { return strings.NewReader(o[string(e.Path)]), nil },
	}}
}

func (s *site) readObjects(b *Backup) (objects, error) {
	got := objects{}
	return got, s.ReadTree(s.t.Context(), b, func(e *Entry, content io.Reader) error {
		data, err := io.ReadAll(content)
		got[string(e.Path)] = string(data)
		return err
	})
}

func (s *site) compareObjects(b *Backup, want objects) {
	s.t.Helper()
	if got, err := s.readObjects(b); err != nil || !maps.Equal(got, want) {
		s.t.Fatalf("backup %d has %d of %d objects, or other content: %v", b.Sequence, len(got), len(want), err)
	}
}

func manyObjects(count int) objects {
	o := objects{}
	for i := range count {
		o[fmt.Sprintf("d%d/%d", i%3, i)] = fmt.Sprintf("%06d", i)
	}
	return o
}

func TestTreeIsIncremental(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	o := manyObjects(3000)
	o["large"] = strings.Repeat("large", ChunkSize/4)
	s.maxEntries = 100
	first := s.save(o.item())
	s.compareObjects(first, o)
	delete(o, "d0/0")
	// With the same size and time.
	o["d1/1"] = "change"
	o["d1/new"] = "new"
	item := o.item()
	item.Time = day.AddDate(0, 0, 1)
	b := s.save(item)
	if want := int64(2999*6 + 3 + len(o["large"])); b.Read != 9 || b.Tree.Size != want || b.Tree.Entries != 3001 {
		t.Errorf("read %d bytes of %+v", b.Read, b.Tree)
	}
	s.safety = maintenance.SafetyNone
	check(t, s.Prune(t.Context(), Retention{Daily: 1}))
	s.reopen()
	check(t, s.Verify(t.Context(), b))
	s.compareObjects(b, o)
	s.compareObjects(s.save(objects{}.item()), objects{})
}

// TestKopiaRestoresTree uses the code of kopia snapshot restore.
func TestKopiaRestoresTree(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	dir := t.TempDir()
	o := objects{
		".kopiaignore": "*", "a": "file", "a/b": "nested", "a/marker/": "", "../../up": "up", "/x": "x",
		"\xff":  "latin",
		"big/1": "1", "big/2": "2", "big/3": "3", "big/4": "4", "big/5": "5", "big/6": "6", "big/7": "7", "big/8": "8",
	}
	s.maxEntries = 7
	b := s.save(o.item())
	s.compareObjects(b, o)
	root := must(snapshotfs.SnapshotRoot(s.kopia, must(snapshot.LoadSnapshot(t.Context(), s.kopia, manifest.ID(b.ID)))))
	output := &restore.FilesystemOutput{TargetPath: dir, OverwriteDirectories: true, SkipOwners: true}
	check(t, output.Init(t.Context()))
	must(restore.Entry(t.Context(), s.kopia, output, root, restore.Options{RestoreDirEntryAtDepth: 1 << 30}))
	got := files(filepath.Join(dir, TreeDirectory))
	up := PortableName("..")
	for name, want := range map[string]string{
		".kopiaignore": "*", "a": "file", "a~/b": "nested", path.Join(up, up, "up"): "up", PortableName("") + "/x": "x",
		PortableName("\xff"): "latin", "big/7": "7", "big/roost-part-000001/8": "8",
	} {
		if got[filepath.Join(dir, TreeDirectory, name)] != want || len(got) != len(o)-1 {
			t.Fatalf("%s is not among %q", name, got)
		}
	}
}

func TestTreeDamageIsRepaired(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"", "k", "x", segmentPrefix} { // of files, directories, lists and the index
		s := inDirectory(t)
		o := manyObjects(10)
		o["large"] = strings.Repeat("large", ChunkSize/4)
		first := s.save(o.item())
		contents := s.kopia.ContentReader()
		dir := s.config.Target.Directory
		check(t, contents.IterateContents(t.Context(), content.IterateOptions{}, func(c content.Info) error {
			if id := string(c.PackBlobID); string(c.ContentID.Prefix()) == prefix {
				pack := must(os.OpenFile(filepath.Join(dir, id[:1], id[1:4], id[4:]+".f"), os.O_WRONLY, 0))
				must(pack.WriteAt(make([]byte, c.PackedLength), int64(c.PackOffset)))
				return pack.Close()
			}
			return nil
		}))
		s.reopen()
		if _, err := s.readObjects(first); err == nil {
			t.Error("a damaged tree was read")
		}
		for range 4 { // a damaged directory hides the damage below it
			if err := s.Verify(t.Context(), first); err != nil && !errors.Is(err, ErrDamaged) {
				t.Fatal(err)
			}
			s.save(o.item())
			s.reopen()
		}
		s.compareObjects(s.save(o.item()), o)
		check(t, s.Verify(t.Context(), must(s.List(t.Context(), ""))[0]))
	}
}

func TestUnsteadyTree(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	o := objects{"deleted": "1", "replaced": "2", "steady": "3"}
	item := o.item()
	open := item.Tree.Open
	item.Tree.Open = func(e *Entry) (io.Reader, error) {
		switch {
		case e.Path == "deleted":
			return nil, ErrSkip
		case e.Path == "replaced" && e.Size == 1:
			o["replaced"] = "longer"
			e.Size = 6
			return nil, ErrChanged
		}
		return open(e)
	}
	s.compareObjects(s.save(item), objects{"replaced": "longer", "steady": "3"})
	item = objects{"short": "content"}.item()
	item.Tree.Open = func(*Entry) (io.Reader, error) { return strings.NewReader("c"), nil }
	if _, err := s.Save(t.Context(), item); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Error(err)
	}
}

// paths is a destination that checks that each path is new, and in a directory that it has created.
type paths map[Bytes]uint32

func (p paths) Create(e *Entry, _ io.Reader) error {
	name := path.Clean("/" + string(e.Path))
	if _, exists := p[Bytes(name)]; exists {
		return os.ErrExist
	}
	isClean := name == "/"+strings.TrimSuffix(string(e.Path), "/")
	if e.Path != "" && (p[Bytes(path.Dir(name))] != TypeDirectory || !isClean) {
		panic(e.Path)
	}
	p[Bytes(name)] = e.Type()
	return nil
}

func (p paths) Link(name, existing Bytes) error {
	if _, exists := p["/"+existing]; !exists {
		panic(existing)
	}
	return p.Create(&Entry{Path: name, Mode: TypeFile}, nil)
}

func (paths) Finish(*Entry) error { return nil }

func FuzzIndex(f *testing.F) {
	const root = `{"path":"","mode":16877}`
	f.Add(root + `{"path":"%FF","mode":33188,"inode":1}{"path":"d/","mode":16877}{"path":"d/b","mode":33188,"inode":1}`)
	f.Add(root + `{"path":"link","mode":41471,"target":"/etc"}{"path":"link/passwd","mode":33188}`)
	f.Add(root + `{"path":"link","mode":41471,"target":"/etc"}{"path":"link/","mode":16877}{"path":"link/a","mode":33188}`)
	f.Add(root + `{"path":"../","mode":16877}{"path":"../a","mode":33188}`)
	f.Add(`{"path":"/a","mode":33188}`)
	f.Fuzz(func(t *testing.T, index string) {
		x := &extraction{to: paths{}, links: map[uint64]Bytes{}}
		for e, err := range parseIndex(strings.NewReader(index)) {
			if err != nil || x.add(e, nil) != nil {
				break
			}
		}
		var decoded Bytes
		if err := decoded.UnmarshalText(must(Bytes(index).MarshalText())); err != nil || string(decoded) != index {
			t.Errorf("got %q: %v", decoded, err)
		}
	})
}

type ranges [][2]int64

func (r *ranges) WriteAt(p []byte, offset int64) (int, error) {
	*r = append(*r, [2]int64{offset, int64(len(p))})
	return len(p), nil
}

func TestCopySparse(t *testing.T) {
	data := make([]byte, 9*holeSize+1)
	got := ranges{}
	data[holeSize] = 1
	data[3*holeSize-1] = 1
	data[4*holeSize] = 1
	data[9*holeSize] = 1
	check(t, CopySparse(&got, bytes.NewReader(data), make([]byte, 4*holeSize)))
	if !slices.Equal(got, ranges{{holeSize, 2 * holeSize}, {4 * holeSize, holeSize}, {9 * holeSize, 1}}) {
		t.Errorf("wrote %v", got)
	}
	if CopySparse(&got, &exactReader{strings.NewReader("a"), 2}, data) == nil {
		t.Error("copied a short content")
	}
}
