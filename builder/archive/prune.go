package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"roost/images"
)

// Usage describes the content of one cache section.
type Usage struct {
	Section string    `json:"section"`
	Files   int       `json:"files"`
	Bytes   int64     `json:"bytes"`           // size as allocated on disk
	Oldest  time.Time `json:"oldest,omitzero"` // earliest last use
	Newest  time.Time `json:"newest,omitzero"` // latest last use
}

func (u *Usage) add(f cached) {
	u.Files++
	u.Bytes += f.bytes
	if u.Oldest.IsZero() || f.used.Before(u.Oldest) {
		u.Oldest = f.used
	}
	if f.used.After(u.Newest) {
		u.Newest = f.used
	}
}

// cached is one file of the cache.
type cached struct {
	section string
	path    string
	bytes   int64
	used    time.Time
}

// Usage lists the sections by name.
func (c *Cache) Usage() ([]Usage, error) {
	files, err := c.files()
	if err != nil {
		return nil, err
	}
	var all []Usage
	for _, f := range files {
		if len(all) == 0 || all[len(all)-1].Section != f.section {
			all = append(all, Usage{Section: f.section})
		}
		all[len(all)-1].add(f)
	}
	return all, nil
}

// Uses calls visit for every file with the time of its last use and the bytes that it takes.
func (c *Cache) Uses(visit func(used time.Time, bytes int64)) error {
	files, err := c.files()
	for _, f := range files {
		visit(f.used, f.bytes)
	}
	return err
}

// files lists all files, ordered by section. It skips files that are removed concurrently.
func (c *Cache) files() ([]cached, error) {
	sections, err := os.ReadDir(c.dir)
	if err != nil {
		return nil, fmt.Errorf("cannot list cache: %w", err)
	}
	var all []cached
	for _, section := range sections {
		if !section.IsDir() || !isKey(section.Name()) {
			continue
		}
		entries, err := os.ReadDir(filepath.Join(c.dir, section.Name()))
		if err != nil {
			return nil, fmt.Errorf("cannot list cache: %w", err)
		}
		for _, entry := range entries {
			info, err := entry.Info()
			if isMissing(err) || (err == nil && !info.Mode().IsRegular()) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("cannot list cache: %w", err)
			}
			f := cached{section.Name(), filepath.Join(c.dir, section.Name(), entry.Name()), info.Size(), info.ModTime()}
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				f.bytes = st.Blocks * 512 // a sparse layer takes less than its size
			}
			all = append(all, f)
		}
	}
	return all, nil
}

// Prune selects the files to remove. The zero value removes only partial files older than a day.
type Prune struct {
	UnusedFor time.Duration // remove files unused for this long; zero means no age limit
	// MaxBytes then removes the least recently used files until the rest fits. Zero means no size limit, and a
	// negative value removes everything.
	MaxBytes int64
	Section  string // prune only this section; empty means all
	DryRun   bool
}

// leftoverAge is how long an unfinished transfer is kept for another try.
const leftoverAge = 24 * time.Hour

// Prune removes files and returns their usage by section. It fails if another process has the cache open, because that
// process may be about to read them.
func (c *Cache) Prune(p Prune, now time.Time) (removed []Usage, err error) {
	err = c.Exclusive(func() error {
		removed, err = c.prune(p, now)
		return err
	})
	return removed, err
}

// Exclusive calls do while no other process has the cache open. Use it to prune data that is stored next to the
// sections.
func (c *Cache) Exclusive(do func() error) error {
	// The kernel drops the shared lock before it tries to take the exclusive one, so the shared lock must always be
	// reacquired.
	defer unix.Flock(int(c.lock.Fd()), unix.LOCK_SH)
	if err := unix.Flock(int(c.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fmt.Errorf("cannot prune cache %s: another process is using it (%w)", c.dir, err)
	}
	return do()
}

func (c *Cache) prune(p Prune, now time.Time) ([]Usage, error) {
	files, err := c.files()
	if err != nil {
		return nil, err
	}
	removed := map[string]*Usage{}
	for _, f := range p.choose(files, now) {
		if !p.DryRun {
			if err := os.Remove(f.path); err != nil && !isMissing(err) {
				return nil, fmt.Errorf("cannot prune cache: %w", err)
			}
		}
		u := removed[f.section]
		if u == nil {
			u = &Usage{Section: f.section}
			removed[f.section] = u
		}
		u.add(f)
	}
	var all []Usage
	for _, u := range removed {
		all = append(all, *u)
	}
	slices.SortFunc(all, func(a, b Usage) int { return strings.Compare(a.Section, b.Section) })
	return all, nil
}

// choose selects the files to remove: first the expired ones, then the least recently used of the rest.
func (p Prune) choose(files []cached, now time.Time) []cached {
	var chosen, rest []cached
	var total int64
	for _, f := range files {
		if p.Section != "" && f.section != p.Section {
			continue
		}
		age := now.Sub(f.used)
		if (p.UnusedFor > 0 && age > p.UnusedFor) || (f.section == SectionPartial && age > leftoverAge) {
			chosen = append(chosen, f)
			continue
		}
		rest = append(rest, f)
		total += f.bytes
	}
	slices.SortStableFunc(rest, func(a, b cached) int { return a.used.Compare(b.used) })
	for _, f := range rest {
		if p.MaxBytes == 0 || (p.MaxBytes > 0 && total <= p.MaxBytes) {
			break
		}
		chosen = append(chosen, f)
		total -= f.bytes
	}
	return chosen
}

// Verify reads every blob, removes those whose content no longer has their digest, and returns their digests. A removed
// blob is fetched again when next needed.
func (c *Cache) Verify(ctx context.Context) (damaged []images.Digest, err error) {
	files, err := c.files()
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if file.section != SectionBlobs {
			continue
		}
		if err := ctx.Err(); err != nil {
			return damaged, err
		}
		want := images.Digest("sha256:" + filepath.Base(file.path))
		err := verifyBlob(file.path, want)
		var other *DigestError
		switch {
		case err == nil || isMissing(err):
			continue
		case !errors.As(err, &other):
			return damaged, fmt.Errorf("cannot verify cache: %w", err)
		}
		if err := os.Remove(file.path); err != nil && !isMissing(err) {
			return damaged, fmt.Errorf("cannot remove damaged blob: %w", err)
		}
		damaged = append(damaged, want)
	}
	return damaged, nil
}

func verifyBlob(path string, want images.Digest) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return checkDigest(f, want)
}

// fileDigest reads f from its start.
func fileDigest(f *os.File) (images.Digest, error) {
	h := sha256.New()
	if _, err := io.Copy(h, io.NewSectionReader(f, 0, 1<<62)); err != nil {
		return "", err
	}
	return images.Digest("sha256:" + hex.EncodeToString(h.Sum(nil))), nil
}
