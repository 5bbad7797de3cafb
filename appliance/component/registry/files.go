package registry

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"roost/images/durable"
	"roost/images/filesystem"
)

// Directories below [Config.Dir]. It is an OCI layout, into which package depot writes uploaded blobs.
const (
	blobDir    = "blobs/sha256"
	partialDir = "blobs/downloads"
	uploadDir  = "uploads"
)

const (
	// The registry leaves this much of the disk free, which is more than the kubelet's threshold for evicting pods.
	minFreePercent = 8
	minFree        = 1280 << 20

	holdTime = 24 * time.Hour // time for which an uploaded blob waits for its manifest
)

// files holds the blobs of one controller, by key. A file in blobDir is complete and synced.
type files struct {
	config Config
	start  func(func(context.Context))

	mu        sync.Mutex // guards the fields below
	downloads map[string]*transfer
	held      map[string]time.Time // blobs of pushes in progress
	pinned    map[string]int       // number of running copies that need a blob, which is also held
	swept     bool
}

func newFiles(config Config, start func(func(context.Context))) *files {
	return &files{
		config: config, start: start, downloads: map[string]*transfer{}, held: map[string]time.Time{},
		pinned: map[string]int{},
	}
}

func (f *files) path(dir, key string) string { return filepath.Join(f.config.Dir, dir, key) }

// size returns the size of a blob, or -1 if it is missing.
func (f *files) size(key string) int64 {
	info, err := os.Stat(f.path(blobDir, key))
	if err != nil {
		return -1
	}
	return info.Size()
}

// list returns the sizes of all blobs.
func (f *files) list() (map[string]int64, error) {
	entries, err := os.ReadDir(f.path(blobDir, ""))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list the registry's blobs: %w", err)
	}
	sizes := map[string]int64{}
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil { // unless it was removed meanwhile
			sizes[entry.Name()] = info.Size()
		}
	}
	return sizes, nil
}

// space returns the size of the disk, and the bytes that the registry may still write, which may be negative.
func (f *files) space() (size, available int64, err error) {
	var free int64
	if f.config.Space != nil {
		size, free, err = f.config.Space()
	} else {
		size, free, err = filesystem.Space(filepath.Dir(f.config.Dir))
	}
	if err != nil {
		return 0, 0, fmt.Errorf("cannot determine the free disk space: %w", err)
	}
	return size, free - max(size/100*minFreePercent, minFree), nil
}

func (f *files) makeDirs() error {
	return errors.Join(os.MkdirAll(f.path(blobDir, ""), 0o700), os.MkdirAll(f.path(partialDir, ""), 0o700))
}

// write stores a manifest. The caller holds the registry's lock for writing.
func (f *files) write(key string, data []byte) error {
	if f.size(key) == int64(len(data)) {
		return nil
	}
	temporary := f.path(partialDir, "manifest")
	err := f.makeDirs()
	if err == nil {
		err = os.WriteFile(temporary, data, 0o600)
	}
	if err == nil {
		err = durable.Move(temporary, f.path(blobDir, key))
	}
	if err != nil {
		return fmt.Errorf("cannot store manifest: %w", err)
	}
	return nil
}

// hold protects the blob of a push from removal, until it is released or for holdTime.
func (f *files) hold(key string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held[key] = f.config.Now()
}

// pin holds a blob for as long as a copy takes. The holdTime begins with the call of unpin.
func (f *files) pin(key string) (unpin func()) {
	change := func(by int) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.held[key] = f.config.Now()
		f.pinned[key] += by
		if f.pinned[key] == 0 {
			delete(f.pinned, key)
		}
	}
	change(1)
	return func() { change(-1) }
}

func (f *files) release(blobs []blob) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range blobs {
		if f.pinned[b.Digest.Hex()] == 0 {
			delete(f.held, b.Digest.Hex())
		}
	}
}

// sweep removes the files that belong to none of the images.
func (f *files) sweep(list []*image) error {
	wanted := measure(list).users
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.swept { // a push or a copy may have begun before this process
		times := f.times(partialDir)
		maps.Copy(times, f.times(blobDir))
		for key, written := range times {
			if _, held := f.held[key]; wanted[key] == 0 && !held {
				f.held[key] = written
			}
		}
		f.swept = true
	}
	isExpired := func(key string, since time.Time) bool {
		return f.pinned[key] == 0 && f.config.Now().Sub(since).Abs() > holdTime
	}
	maps.DeleteFunc(f.held, isExpired)
	var failures []error
	for id, written := range f.times(uploadDir) { // package depot removes them only when the next upload begins
		if filepath.Ext(id) == "" && isExpired(id, written) {
			failures = append(failures, os.RemoveAll(f.path(uploadDir, id)))
		}
	}
	for _, dir := range []string{blobDir, partialDir} {
		entries, err := os.ReadDir(f.path(dir, ""))
		if !errors.Is(err, fs.ErrNotExist) {
			failures = append(failures, err)
		}
		for _, entry := range entries {
			key := entry.Name()
			if _, held := f.held[key]; wanted[key] == 0 && !held && f.downloads[key] == nil {
				failures = append(failures, os.RemoveAll(f.path(dir, key)))
			}
		}
	}
	return errors.Join(failures...)
}

// times returns when each file of a directory was last written.
func (f *files) times(dir string) map[string]time.Time {
	entries, _ := os.ReadDir(f.path(dir, "")) // it may not exist yet
	times := map[string]time.Time{}
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil {
			times[entry.Name()] = info.ModTime()
		}
	}
	return times
}

// open returns a stored blob.
func (f *files) open(key string) (io.ReadSeekCloser, error) {
	file, err := os.Open(f.path(blobDir, key))
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	content := io.NewSectionReader(file, 0, info.Size())
	return &checkedFile{file: file, content: content, sum: sha256.New(), log: f.config.Log}, nil
}

var errCorrupt = errors.New("the content does not match its digest")

// matches reports whether sum is the digest in a key.
func matches(key string, sum hash.Hash) bool {
	return strings.HasPrefix(key, hex.EncodeToString(sum.Sum(nil)))
}

// checkedFile removes its blob if a complete read shows damage, so that the next request fetches it again. containerd
// does not try another registry after a wrong digest.
type checkedFile struct {
	file    *os.File
	content *io.SectionReader
	sum     hash.Hash
	hashed  int64 // bytes from the start
	log     *slog.Logger
}

func (c *checkedFile) Read(p []byte) (int, error) {
	at, _ := c.content.Seek(0, io.SeekCurrent) // it cannot fail
	n, err := c.content.Read(p)
	if at != c.hashed {
		return n, err
	}
	c.sum.Write(p[:n])
	c.hashed += int64(n)
	if c.hashed == c.content.Size() && !matches(filepath.Base(c.file.Name()), c.sum) {
		c.log.Warn("removing a damaged blob from the registry", "path", c.file.Name())
		return 0, errors.Join(errCorrupt, os.Remove(c.file.Name()))
	}
	return n, err
}

func (c *checkedFile) Seek(offset int64, whence int) (int64, error) {
	return c.content.Seek(offset, whence)
}

func (c *checkedFile) Close() error { return c.file.Close() }
