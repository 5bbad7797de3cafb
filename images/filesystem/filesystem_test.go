package filesystem

import (
	"errors"
	"io/fs"
	"os"
	"testing"
)

// These tests also run on Windows; see test/wine.

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkContent(t *testing.T, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(name); err != nil || string(got) != want {
		t.Errorf("%s has %q, %v; want %q", name, got, err, want)
	}
}

func TestReplace(t *testing.T) {
	t.Chdir(t.TempDir())
	check(t, errors.Join(WriteFile("a", []byte("longer"), 0o600), WriteFile("a", []byte("new"), 0o600),
		WriteFile("b", []byte("old"), 0o644)))
	if _, err := OpenFile("b", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); !errors.Is(err, fs.ErrExist) {
		t.Errorf("an exclusive creation of an existing file returns %v", err)
	}
	if err := RenameNew("a", "b"); !errors.Is(err, fs.ErrExist) {
		t.Errorf("an exclusive rename to an existing file returns %v", err)
	}
	checkContent(t, "b", "old")
	check(t, errors.Join(RenameNew("a", "c"), Rename("c", "b"), Sync("b"), Sync(".")))
	checkContent(t, "b", "new")
}

func TestRemoveOpenFile(t *testing.T) {
	t.Chdir(t.TempDir())
	f, err := CreateTemp(".", "a*.partial")
	check(t, err)
	check(t, errors.Join(Sync(f.Name()), Rename(f.Name(), "b"), os.Remove("b")))
	_, err = f.WriteString("still open")
	check(t, errors.Join(err, f.Close(), CheckWritable(".")))
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("the directory has %v, %v", left, err)
	}
}

func TestLock(t *testing.T) {
	dir := t.TempDir()
	first, err := OpenLock(dir)
	check(t, err)
	second, err := OpenLock(dir)
	check(t, err)
	defer second.Close()
	check(t, TryLock(first))
	if TryLock(second) == nil {
		t.Error("two files have the lock")
	}
	locked := make(chan error)
	go func() { locked <- Lock(second) }()
	check(t, first.Close())
	check(t, <-locked)
}

func TestSpace(t *testing.T) {
	if size, free, err := Space(t.TempDir()); err != nil || free <= 0 || free > size {
		t.Errorf("%d of %d bytes are free: %v", free, size, err)
	}
}
