// Package toolchain provides a Go toolchain for the duration of a build on computers that have none.
//
// It is downloaded the way the go command does it: as a version of the module golang.org/toolchain, from the proxies
// in GOPROXY (from the environment or go env -w). It is used only if its checksum matches. Roost ships the checksums
// of the toolchains in its own locks. For any other version it queries Go's checksum database (GOSUMDB), regardless of
// GONOSUMDB, as the go command does for toolchains.
//
// The checksums are stored next to the locks, in go.sum format. In a lock's program entry they would change the
// program's cache key, and elsewhere in a lock they would change every image, which records its lock's digest. In both
// cases older releases of roost, which reject unknown fields, could not read the lock. Nothing is lost by this,
// because the checksum of a toolchain version never changes.
//
// The cache stores a toolchain as downloaded. It is unpacked on demand, with its own module and build caches, and all
// of that is removed at the end, because nothing else would clean it up on a computer without Go.
package toolchain

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
	"golang.org/x/mod/zip"

	"roost/builder/archive"
)

// Section is the part of the cache that holds toolchains.
const Section = "toolchains"

const (
	modulePath    = "golang.org/toolchain"
	versionPrefix = "v0.0.1-" // precedes the toolchain version in the module version
)

// Store fetches toolchains and holds them unpacked until it is closed. It is safe for concurrent use.
type Store struct {
	Cache    *archive.Cache
	Sums     []byte                  // checksums of known toolchains, in go.sum format
	Offline  bool                    // use only the cache
	Progress func(done, total int64) // download progress in bytes; may be nil

	mutex sync.Mutex
	dir   string // directory where toolchains are unpacked; empty until one is
}

// Newest returns the newest toolchain with a known checksum, such as go1.26.8, or "" if there is none.
func (s *Store) Newest() string {
	newest := ""
	for version := range s.known() {
		number := strings.TrimPrefix(version, "go")
		if newest == "" || semver.Compare("v"+number, "v"+strings.TrimPrefix(newest, "go")) > 0 {
			newest = version
		}
	}
	return newest
}

// known returns the known checksums for this platform by toolchain version.
func (s *Store) known() map[string]string {
	known := map[string]string{}
	for line := range strings.Lines(string(s.Sums)) {
		words := strings.Fields(line)
		if len(words) != 3 || words[0] != modulePath {
			continue
		}
		if version, here := strings.CutSuffix(strings.TrimPrefix(words[1], versionPrefix), platform()); here {
			known[version] = words[2]
		}
	}
	return known
}

func platform() string { return "." + runtime.GOOS + "-" + runtime.GOARCH }

// Open returns the go command of a toolchain and the environment variables that it needs. Both are valid until Close.
func (s *Store) Open(ctx context.Context, version string) (command string, environment []string, err error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	root, err := s.unpack(ctx, version)
	if err != nil {
		return "", nil, fmt.Errorf("cannot get the Go toolchain %s: %w", version, err)
	}
	environment = []string{"GOROOT=" + root, "GOTOOLCHAIN=local"}
	for name, directory := range map[string]string{"GOPATH": "modules", "GOCACHE": "compiled"} {
		if os.Getenv(name) == "" {
			environment = append(environment, name+"="+filepath.Join(s.dir, directory))
		}
	}
	return filepath.Join(root, "bin", "go"), environment, nil
}

// Close removes the unpacked toolchains.
func (s *Store) Close() error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.dir == "" {
		return nil
	}
	dir := s.dir
	s.dir = ""
	return remove(dir)
}

// remove deletes a directory that contains the go command's read-only module cache.
func remove(dir string) error {
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			err = os.Chmod(path, 0o700)
		}
		return err
	})
	return errors.Join(err, os.RemoveAll(dir))
}

// abandoned is the age after which an unpacked toolchain cannot belong to a running build.
const abandoned = 48 * time.Hour

// unpack returns the directory of an unpacked toolchain.
func (s *Store) unpack(ctx context.Context, version string) (string, error) {
	m := module.Version{Path: modulePath, Version: versionPrefix + version + platform()}
	if root := filepath.Join(s.dir, version); s.dir != "" && isDir(root) {
		return root, nil
	}
	file, err := s.Cache.Entry(Section, m.Version)
	if errors.Is(err, fs.ErrNotExist) {
		if s.Offline {
			return "", errors.New("it is not cached; build once without --offline")
		}
		file, err = s.fetch(ctx, m)
	}
	if err != nil {
		return "", err
	}
	if s.dir == "" {
		if err := s.makeDir(); err != nil {
			return "", err
		}
	}
	part := filepath.Join(s.dir, "part")
	err = zip.Unzip(part, m, file)
	if err == nil {
		err = finish(part)
	}
	if err != nil {
		return "", errors.Join(err, os.RemoveAll(part))
	}
	root := filepath.Join(s.dir, version)
	return root, os.Rename(part, root)
}

// makeDir creates the directory for unpacked toolchains and removes those of killed builds. It is in the cache because
// the temporary directory is often a tmpfs.
func (s *Store) makeDir() (err error) {
	parent := filepath.Join(s.Cache.Dir(), Section)
	old, err := filepath.Glob(filepath.Join(parent, "unpacked-*"))
	if err != nil {
		return err
	}
	for _, dir := range old {
		if info, err := os.Stat(dir); err == nil && time.Since(info.ModTime()) > abandoned {
			if err := remove(dir); err != nil {
				return err
			}
		}
	}
	s.dir, err = os.MkdirTemp(parent, "unpacked-")
	return err
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// finish undoes the restrictions of the module zip format, which has no executable files and no nested go.mod.
func finish(root string) error {
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if d.Name() == "_go.mod" {
			return os.Rename(path, filepath.Join(filepath.Dir(path), "go.mod"))
		}
		in, err := filepath.Rel(root, path)
		if err == nil && (strings.HasPrefix(in, "bin/") || strings.HasPrefix(in, "pkg/tool/")) {
			err = os.Chmod(path, 0o755)
		}
		return err
	})
}
