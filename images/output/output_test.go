package output

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func report() Kind {
	return Text("a report", func(text []byte) bool { return bytes.HasPrefix(text, []byte("report")) })
}

func isRefusal(err error) bool {
	return err != nil && strings.Contains(err.Error(), "exists, and is not")
}

// directory creates a directory with files, by name.
func directory(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// checkFiles checks that a directory has exactly these files.
func checkFiles(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			t.Fatal(err)
		}
		got[entry.Name()] = string(text)
	}
	if !maps.Equal(got, want) {
		t.Errorf("the directory has %.40q, want %.40q", got, want)
	}
}

func TestWriteFile(t *testing.T) {
	for name, test := range map[string]struct {
		before  map[string]string
		refused bool
	}{
		"no file":       {},
		"an empty file": {before: map[string]string{"out": ""}},
		"the same kind": {before: map[string]string{"out": "report 1"}},
		"a key":         {before: map[string]string{"out": "key"}, refused: true},
		"a large file":  {before: map[string]string{"out": strings.Repeat("report", maxText)}, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := directory(t, test.before)
			path := filepath.Join(dir, "out")
			err := report().WriteFile(path, []byte("report 2"), 0o600)
			if test.refused {
				if err == nil || !strings.Contains(err.Error(), "out exists, and is not a report") {
					t.Errorf("got %v", err)
				}
				checkFiles(t, dir, test.before)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			checkFiles(t, dir, map[string]string{"out": "report 2"})
			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("the file is not private: %v, %v", info, err)
			}
		})
	}
}

func TestLinksAndDirectories(t *testing.T) {
	targets := map[string]string{"key": "key", "old": "report 1"}
	dir := directory(t, targets)
	links := t.TempDir()
	for _, target := range []string{"key", ".", "old"} {
		link := filepath.Join(links, "to-"+target)
		if err := os.Symlink(filepath.Join(dir, target), link); err != nil {
			t.Fatal(err)
		}
		if err := report().WriteFile(link, []byte("report 2"), 0o600); !isRefusal(err) {
			t.Errorf("a link to %s: got %v", target, err)
		}
	}
	checkFiles(t, dir, targets)
}

func TestFailedWrite(t *testing.T) {
	before := map[string]string{"out": "report 1"}
	dir := directory(t, before)
	failure := errors.New("the connection is lost")
	err := report().Write(filepath.Join(dir, "out"), 0o600, func(file *os.File) error {
		_, err := file.WriteString("rep")
		return errors.Join(err, failure)
	})
	if !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
	checkFiles(t, dir, before)
}

func TestFileAppearsDuringWrite(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "out")
	err := report().Write(path, 0o600, func(*os.File) error { return os.WriteFile(path, []byte("key"), 0o600) })
	if !isRefusal(err) {
		t.Errorf("got %v", err)
	}
	checkFiles(t, dir, map[string]string{"out": "key"})
}

func TestWriteDir(t *testing.T) {
	files := []File{{"index", []byte("report 2"), 0o644}, {"key", []byte("new"), 0o600}}
	for name, test := range map[string]struct {
		before  map[string]string
		refused bool
	}{
		"an empty directory":        {},
		"an earlier output":         {before: map[string]string{"index": "report 1", "key": "old"}},
		"an identical file":         {before: map[string]string{"key": "new"}},
		"a foreign first file":      {map[string]string{"index": "other"}, true},
		"a foreign key":             {map[string]string{"key": "old"}, true},
		"a key, and an empty index": {map[string]string{"index": "", "key": "old"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := directory(t, test.before)
			after := test.before
			if err := report().WriteDir(dir, files); isRefusal(err) != test.refused {
				t.Errorf("got %v", err)
			}
			if !test.refused {
				after = map[string]string{"index": "report 2", "key": "new"}
			}
			checkFiles(t, dir, after)
		})
	}
}
