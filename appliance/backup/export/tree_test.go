package export

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/backup/repository"
	"roost/appliance/spec"
)

// exportTree saves entries, and exports them to the directory "out" of a parent.
func exportTree(t *testing.T, parent, item string, entries ...repository.Entry) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), nil)
	if err != nil {
		t.Fatal(err)
	}
	target := &spec.BackupTarget{Directory: t.TempDir()}
	r, err := repository.Open(t.Context(), repository.Config{
		Target: target, Password: "p", Root: &key.PublicKey, Create: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close(t.Context())
	if _, err := r.Save(t.Context(), &repository.Item{Name: item, Tree: treeOf(entries)}); err != nil {
		t.Fatal(err)
	}
	from := &api.DataRepository{Target: *target, Password: "p"}
	return Reader{}.Export(t.Context(), from, item, filepath.Join(parent, "out"), t.Output())
}

// treeOf returns a tree of entries whose versions are their contents.
func treeOf(entries []repository.Entry) *repository.Tree {
	return &repository.Tree{
		Entries: func(yield func(*repository.Entry, error) bool) {
			for _, e := range entries {
				e.Size = int64(len(e.Version))
				if !yield(&e, nil) {
					return
				}
			}
		},
		Open: func(e *repository.Entry) (io.Reader, error) { return strings.NewReader(e.Version), nil },
	}
}

func TestExportFiles(t *testing.T) {
	parent := t.TempDir()
	uid := uint32(os.Getuid())
	gid := uint32(os.Getgid())
	sparse := "a" + strings.Repeat("\x00", 8<<20)
	when := [2]int64{1e9, 123456789}
	note := []repository.Attribute{{Name: "user.note", Value: "\xff\x00"}}
	entries := []repository.Entry{
		{Mode: unix.S_IFDIR | 0o755},
		{Path: "d/", Mode: unix.S_IFDIR | 0o2750},
		{Path: "d/first", Mode: unix.S_IFREG | 0o4711, Inode: 7, Version: "linked", Attributes: note},
		{Path: "fifo", Mode: unix.S_IFIFO | 0o640},
		{Path: "link", Mode: unix.S_IFLNK | 0o777, Target: "../\xfe"},
		{Path: "sparse", Mode: unix.S_IFREG | 0o600, Version: sparse},
		{Path: "\xff%41\n", Mode: unix.S_IFREG | 0o4711, Inode: 7, Version: "linked"},
	}
	for i := range entries {
		entries[i].UID = uid
		entries[i].GID = gid
		entries[i].ModTime = when
	}
	if err := exportTree(t, parent, "claim/1", entries...); err != nil {
		t.Fatal(err)
	}
	dir := parent + "/out/tree/"
	for _, e := range entries {
		var s unix.Stat_t
		err := unix.Lstat(dir+string(e.Path), &s)
		if err != nil || s.Mode != e.Mode || s.Mtim.Nano() != 1e18+when[1] ||
			e.Inode != 0 && s.Nlink != 2 || s.Blocks > 512 {
			t.Errorf("%q is %+v: %v", e.Path, s, err)
		}
		if e.Version != "" {
			if got, _ := os.ReadFile(dir + string(e.Path)); string(got) != e.Version {
				t.Errorf("%q has %.20q", e.Path, got)
			}
		}
	}
	value := make([]byte, 2)
	if _, err := unix.Getxattr(dir+"d/first", "user.note", value); err != unix.ENOTSUP && string(value) != "\xff\x00" {
		t.Errorf("the attribute is %q: %v", value, err)
	}
	if target, err := os.Readlink(dir + "link"); target != "../\xfe" {
		t.Errorf("the link is %q: %v", target, err)
	}
}

func TestExportStaysInside(t *testing.T) {
	root := repository.Entry{Mode: unix.S_IFDIR | 0o755}
	link := repository.Entry{Path: "link", Mode: unix.S_IFLNK | 0o777, Target: "../.."}
	for _, entries := range [][]repository.Entry{
		{root, {Path: "../../outside", Mode: unix.S_IFREG}},
		{root, link, {Path: "link/outside", Mode: unix.S_IFREG}},
		{root, link, {Path: "link/", Mode: unix.S_IFDIR}, {Path: "link/outside", Mode: unix.S_IFREG}},
	} {
		parent := t.TempDir()
		err := exportTree(t, parent, "claim/1", entries...)
		if names, _ := os.ReadDir(parent); err == nil || len(names) != 1 {
			t.Errorf("%v: the parent has %v: %v", entries, names, err)
		}
	}
}

func TestExportObjects(t *testing.T) {
	parent := t.TempDir()
	up := repository.PortableName("..")
	if err := exportTree(t, parent, "bucket/b", repository.Entry{Path: "../../x", Version: "1"},
		repository.Entry{Path: "a", Version: "2"}, repository.Entry{Path: "a/"},
		repository.Entry{Path: "a/b", Version: "3"}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{up + "/" + up + "/x": "1", "a": "2", "a~/b": "3"} {
		if got, err := os.ReadFile(parent + "/out/tree/" + name); string(got) != want {
			t.Errorf("%s has %q: %v", name, got, err)
		}
	}
}
