package archive

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/images"
	"roost/images/download"
	"roost/images/durable"
	"roost/images/sleep"
)

// Item identifies a file on the mirror by location, size and digest.
type Item struct {
	Suite  string // selects the main, security or vendor base URLs
	Path   string // relative to the base, like Filename in an index
	URL    string // URL for a standalone file, instead of Suite and Path
	Size   int64  // bytes
	SHA256 images.Digest
}

// Fetch downloads all items into the cache, where Cache.Blob finds them by digest. Cached items cause no request. It
// stops at the first item that fails.
func (s *Source) Fetch(ctx context.Context, items []Item) error {
	run := s.start()
	defer run.close()
	defer run.meter.finish()
	transfers := make([]*transfer, len(items))
	for i, item := range items {
		transfers[i] = run.transfer(item)
	}
	return run.fetchAll(ctx, transfers)
}

func (s *session) fetchAll(ctx context.Context, transfers []*transfer) error {
	missing, err := s.missing(transfers)
	if err != nil {
		return err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(s.Workers)
	for _, t := range missing {
		if groupCtx.Err() != nil {
			break
		}
		group.Go(func() error {
			if err := t.run(groupCtx); err != nil {
				return fmt.Errorf("cannot fetch %s: %w", t.name, err)
			}
			s.meter.done()
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// missing returns the transfers whose content is not cached, without duplicates. It fails early if they do not fit on
// the disk.
func (s *session) missing(all []*transfer) ([]*transfer, error) {
	var missing []*transfer
	seen := map[images.Digest]bool{}
	var bytes int64
	for _, t := range all {
		if seen[t.digest] {
			continue
		}
		seen[t.digest] = true
		have, err := t.cached()
		if err != nil {
			return nil, fmt.Errorf("cannot fetch %s: %w", t.name, err)
		}
		if !have {
			missing = append(missing, t)
			bytes += t.size
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	s.meter.expect(len(missing), bytes)
	if err := s.Cache.makeSections(SectionBlobs); err != nil {
		return nil, err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(s.Cache.dir, &st); err == nil && int64(st.Bavail)*st.Bsize < s.remaining(missing) {
		return nil, fmt.Errorf("cannot fetch %d files: %w", len(missing),
			explainFull(fmt.Errorf("%d MB are needed and %d MB are free: %w",
				s.remaining(missing)/1e6, int64(st.Bavail)*st.Bsize/1e6, unix.ENOSPC), s.Cache.dir))
	}
	return missing, nil
}

// remaining returns the bytes that the transfers will add to the disk, excluding earlier partial downloads.
func (s *session) remaining(missing []*transfer) int64 {
	var bytes int64
	for _, t := range missing {
		bytes += t.size
		if info, err := os.Stat(t.partPath()); err == nil {
			bytes -= min(info.Size(), t.size)
		}
	}
	return bytes
}

// transfer is the download of one file into the cache.
type transfer struct {
	*session
	name   string
	urls   []*url.URL
	size   int64
	digest images.Digest
	part   *os.File
	advice string // added to the error for a wrong size or digest
}

func (s *session) transfer(item Item) *transfer {
	t := &transfer{session: s, name: path.Base(item.Path), size: item.Size, digest: item.SHA256}
	t.advice = "another mirror may have the right file (--mirror)"
	if _, vendor := s.Mirror.Vendors[item.Suite]; vendor || item.URL != "" {
		t.advice = "its vendor has replaced the file that was locked: " +
			"if that is expected, run roost lock --update to accept the new one"
	}
	if item.URL != "" {
		t.name = item.URL
		if u, err := url.Parse(item.URL); err == nil {
			t.name = path.Base(u.Path)
			t.urls = []*url.URL{u}
		}
		return t
	}
	for _, base := range s.Mirror.Bases(item.Suite) {
		t.urls = append(t.urls, base.JoinPath((&url.URL{Path: item.Path}).EscapedPath()))
	}
	return t
}

func (t *transfer) partPath() string {
	return filepath.Join(t.Cache.dir, SectionPartial, t.digest.Hex()+".part")
}

// cached reports whether the content is in the cache. A blob of another size is damaged and removed.
func (t *transfer) cached() (bool, error) {
	path, err := t.Cache.Blob(t.digest)
	if isMissing(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	info, err := os.Stat(path)
	if err == nil && info.Size() != t.size {
		t.Log.Warn("cached file is damaged, fetching it again", "path", path, "size", info.Size(), "want", t.size)
		return false, os.Remove(path)
	}
	return err == nil, err
}

// run fetches the file. The lock on the part file makes a second process wait for the first one's result.
func (t *transfer) run(ctx context.Context) error {
	switch {
	case t.Offline:
		return errors.New("it is not in the cache, and --offline is set")
	case len(t.urls) == 0:
		return errors.New("it is not in the cache, and no mirror is configured")
	}
	if err := t.openPart(ctx); err != nil {
		return err
	}
	defer t.part.Close()
	if have, err := t.cached(); have || err != nil {
		_ = os.Remove(t.partPath())
		t.meter.add(t.name, t.size)
		return err
	}
	t.meter.add(t.name, t.partSize())
	err := t.complete(ctx)
	if isGone(err) {
		return fmt.Errorf("%w; the mirror no longer has this version, roost lock --update picks newer ones", err)
	}
	return err
}

// lockPoll is the interval at which a process checks whether another has finished the same file. A blocking flock
// could not be canceled with ctx.
const lockPoll = 50 * time.Millisecond

// openPart opens and locks the part file. While it waits for the lock, the file may be renamed to the blob, so it
// checks that the name still refers to the locked file.
func (t *transfer) openPart(ctx context.Context) error {
	for {
		f, err := os.OpenFile(t.partPath(), os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return explainFull(err, t.Cache.dir)
		}
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			mine, err1 := f.Stat()
			named, err2 := os.Stat(t.partPath())
			if err1 == nil && err2 == nil && os.SameFile(mine, named) {
				t.part = f
				return nil
			}
		}
		f.Close()
		if err != nil && err != unix.EWOULDBLOCK && err != unix.EINTR {
			return fmt.Errorf("cannot lock part file: %w", err)
		}
		if err == nil {
			continue
		}
		if !sleep.For(ctx, lockPoll) {
			return context.Cause(ctx)
		}
	}
}

func (t *transfer) partSize() int64 {
	info, err := t.part.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

// restart empties the part file.
func (t *transfer) restart() error {
	t.meter.add(t.name, -t.partSize())
	return t.part.Truncate(0)
}

// complete fills the part file and renames it to the blob. If a resumed file is corrupt, its older part may be at
// fault, so it is fetched again from the start. Otherwise the mirror is at fault, and the others are tried.
func (t *transfer) complete(ctx context.Context) error {
	if t.partSize() > t.size {
		if err := t.restart(); err != nil {
			return err
		}
	}
	d := t.newDownload(t.urls, t.Tries)
	d.Size = t.size
	var rejected []error
	for restarts := 0; len(d.Sources) > 0; {
		d.Offset = t.partSize()
		r := d.Open(ctx)
		err := t.fill(r)
		_, corrupt := errors.AsType[*DigestError](err)
		switch {
		case err == nil:
			return t.commit()
		case (errors.Is(err, download.ErrCannotResume) || corrupt && r.Resumed()) && restarts < t.Tries:
			restarts++
			d.Retrying(err)
		case corrupt || errors.Is(err, errTooLong):
			err = fmt.Errorf("%s: rejected the mirror's file: %w; %s", r.Source(), err, t.advice)
			rejected = append(rejected, download.Permanent(err))
			d.Sources = slices.DeleteFunc(d.Sources, func(s download.Source) bool { return s.Name == r.Source() })
		case errors.Is(err, download.ErrSize):
			return errors.Join(append(rejected, fmt.Errorf("%w: %s", err, t.advice))...)
		default:
			return errors.Join(append(rejected, err)...)
		}
		if err := t.restart(); err != nil {
			return err
		}
	}
	return errors.Join(rejected...)
}

// fill appends the rest of the content to the part file, and verifies its digest. It closes r.
func (t *transfer) fill(r *download.Reader) error {
	defer r.Close()
	w := &appender{session: t.session, name: t.name, file: t.part, offset: r.Offset(), limit: t.size}
	if err := w.receive(r); err != nil {
		return err
	}
	return checkDigest(t.part, t.digest)
}

// commit renames the verified part file to the blob.
func (t *transfer) commit() error {
	path, err := t.Cache.path(SectionBlobs, t.digest.Hex())
	if err == nil {
		err = durable.Move(t.partPath(), path)
	}
	if err != nil {
		return explainFull(err, t.Cache.dir)
	}
	return nil
}
