//go:build !linux

package export

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"

	"roost/appliance/backup/repository"
	"roost/images/filesystem"
)

const treeNote = "This system exports no owners, modes, extended attributes, symbolic links or special files, and " +
	"only names that it allows. " + repository.IndexFile + " lists everything. For an exact copy, export on Linux."

var errName = errors.New("this system does not allow its name, or does not distinguish it from another")

// isAllowed reports whether this system can create a file with exactly this name. Windows would read a colon as the
// start of a stream and NUL as a device, and it drops trailing dots and spaces.
func isAllowed(name string) bool {
	return utf8.ValidString(name) && (runtime.GOOS != "windows" ||
		filepath.IsLocal(name) && !strings.ContainsAny(name, `\:*?"<>|`) && strings.TrimRight(name, ". ") == name)
}

func objectName(part string) string {
	if name := repository.PortableName(part); isAllowed(name) {
		return name
	}
	return fmt.Sprintf("%.200s~%.4x", url.QueryEscape(part), sha256.Sum256([]byte(part)))
}

// closeFile syncs each file, because only Linux can sync a file system.
func closeFile(file *os.File) error { return cmp.Or(file.Sync(), file.Close()) }

func (t *tree) sync() error { return filesystem.Sync(t.root.Name()) }

func (t *tree) destination() repository.Destination {
	return &plainTree{tree: t, missing: map[string]error{}}
}

// plainTree receives only directories, regular files and their times.
type plainTree struct {
	*tree
	// missing has the paths that were not created, and the error unless that was intended. Where case is ignored, such
	// a path may lead to another file.
	missing map[string]error
}

// create calls do unless a path is impossible on this system, and records a failure.
func (t *plainTree) create(entry repository.Bytes, do func(name string) error) error {
	name := path.Clean(string(entry))
	err := t.missing[path.Dir(name)]
	if !isAllowed(path.Base(name)) {
		err = errName
	}
	if err == nil {
		err = do(name)
	}
	if errors.Is(err, fs.ErrExist) {
		err = errName
	}
	if err != nil {
		t.missing[name] = err
	}
	return t.note(entry, err)
}

// Create implements [repository.Destination].
func (t *plainTree) Create(e *repository.Entry, content io.Reader) error {
	switch {
	case e.Path == "":
		return nil
	case e.Type() == repository.TypeDirectory:
		return t.create(e.Path, func(name string) error { return t.root.Mkdir(name, 0o700) })
	case e.Type() == repository.TypeFile:
		err := t.create(e.Path, func(name string) error { return t.writeFile(name, e.Size, content) })
		return cmp.Or(err, t.Finish(e))
	}
	t.missing[string(e.Path)] = nil
	return nil
}

// Link implements [repository.Destination].
func (t *plainTree) Link(name, existing repository.Bytes) error {
	if err, missing := t.missing[string(existing)]; missing {
		return t.note(name, err)
	}
	return t.create(name, func(name string) error { return t.root.Link(string(existing), name) })
}

// Finish implements [repository.Destination].
func (t *plainTree) Finish(e *repository.Entry) error {
	name := path.Clean(string(e.Path))
	if name == "." || t.missing[name] != nil {
		return nil
	}
	return t.note(e.Path, t.root.Chtimes(name, time.Time{}, time.Unix(e.ModTime[0], e.ModTime[1])))
}
