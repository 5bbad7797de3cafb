package backupfile

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// archive has an entry for each line: NAME/, NAME -> TARGET, NAME = LINKED, or NAME.
func archive(lines string) *bytes.Buffer {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for line := range strings.SplitSeq(lines, "\n") {
		h := tar.Header{Name: line, Mode: 0o4750, ModTime: time.Unix(1e9, 0), Typeflag: tar.TypeReg, Size: 4}
		if name, target, ok := strings.Cut(line, " -> "); ok {
			h = tar.Header{Name: name, Linkname: target, Typeflag: tar.TypeSymlink}
		} else if name, target, ok := strings.Cut(line, " = "); ok {
			h = tar.Header{Name: name, Linkname: target, Typeflag: tar.TypeLink}
		} else if strings.HasSuffix(line, "/") {
			h = tar.Header{Name: line, Mode: 0o500, Typeflag: tar.TypeDir}
		}
		if w.WriteHeader(&h) == nil && h.Size > 0 {
			w.Write([]byte("data"))
		}
	}
	w.Close()
	return &out
}

// extract writes an archive to "out" beside a file "kept", and returns all paths in that directory.
func extract(t *testing.T, content *bytes.Buffer) (dir string, paths []string, err error) {
	dir = t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "kept"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := NewDestination(dir, "out")
	if err != nil {
		t.Fatal(err)
	}
	if err = d.Extract(content); err == nil {
		err = d.Commit()
	}
	d.Close()
	filepath.WalkDir(dir, func(path string, e fs.DirEntry, _ error) error {
		if e.IsDir() {
			os.Chmod(path, 0o700) // for the cleanup
		}
		paths = append(paths, strings.TrimPrefix(path, dir))
		return nil
	})
	if info, err := os.Stat(filepath.Join(dir, "kept")); err != nil || info.Size() > 0 || info.Mode() != 0o600 {
		t.Errorf("the file beside the destination has changed: %v, %v", info, err)
	}
	return dir, paths[1:], err
}

func TestExtract(t *testing.T) {
	dir, paths, err := extract(t, archive("./\n./a/\n./a/file\n./b/c/object\n./link -> /etc/passwd\n./same = ./a/file"))
	want := "/kept /out /out/a /out/a/file /out/b /out/b/c /out/b/c/object /out/link /out/same"
	if got := strings.Join(paths, " "); err != nil || got != want {
		t.Fatalf("got %s, %v", got, err)
	}
	if info, _ := os.Stat(dir + "/out/same"); info.Mode() != 0o750 || info.ModTime().Unix() != 1e9 || info.Size() != 4 {
		t.Errorf("the file is %s", fs.FormatFileInfo(info))
	}
	if _, err := NewDestination(dir, "out"); err == nil || !strings.Contains(err.Error(), "it exists") {
		t.Errorf("a second time: %v", err)
	}
}

func TestNothingLeavesTheDestination(t *testing.T) {
	for _, lines := range []string{
		"a/\na/../../kept", "a/\n/kept", "a/\nb", "a/\na/up -> ../..\na/up/kept", "a -> ..\na/kept",
		"a/\na/x = ../kept",
		"a/\na/x -> ../../kept\na/x", "a/\na/up -> ../..\na/x = a/up/kept", "a/\na/x -> ../../kept\na/x/",
	} {
		if _, paths, err := extract(t, archive(lines)); err == nil || !slices.Equal(paths, []string{"/kept"}) {
			t.Errorf("%q: %v, %v", lines, paths, err)
		}
	}
}

func TestTruncatedArchiveLeavesNothing(t *testing.T) {
	content := archive("a/\na/file")
	content.Truncate(2*512 + 2)
	if _, paths, err := extract(t, content); err == nil || len(paths) != 1 {
		t.Errorf("%v, %v", paths, err)
	}
}

func FuzzExtract(f *testing.F) {
	f.Add("a/\na/up -> ..\na/up/x\na/y = a/up")
	f.Fuzz(func(t *testing.T, lines string) {
		_, paths, _ := extract(t, archive(lines))
		for _, path := range paths {
			if path != "/kept" && !strings.HasPrefix(path+"/", "/out/") {
				t.Errorf("it has written %s", path)
			}
		}
	})
}

func TestMissingDirectoryIsNoFileName(t *testing.T) {
	to := filepath.Join(t.TempDir(), "new") + string(filepath.Separator)
	if d, err := NewDestination(to, "a"); err == nil {
		t.Errorf("the file would be %s", d.Path)
	}
}
