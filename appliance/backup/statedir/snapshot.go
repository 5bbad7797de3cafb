package statedir

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/backup/tarstream"
	"roost/appliance/linux/sparse"
)

const (
	activeAge = 24 * time.Hour // a file that has changed since then may do so again, and is copied
	// The kernel writes a dirty page back within this time. Until then, writes through a mapping change no version.
	dirtyAge = time.Minute

	freezeLimit = 9 * time.Second
	attempts    = 3
	smallCopy   = 64 << 20 // bytes for which every disk must have room
	keepalive   = 10 * time.Second
)

var (
	errBusy    = errors.New("its files change too fast for a consistent copy; give its service a volume, or exclude it")
	errChanged = errors.New("a file that had been idle has changed during the backup; the next run copies it first")
)

// snapshot is a directory at one instant. It has copies of the active files, and reads the others when it sends them.
type snapshot struct {
	root    *os.Root
	volumes []string
	now     func() time.Time
	files   []file

	staging *os.File          // the file has no name
	used    int64             // bytes of staging
	copies  map[version]int64 // offsets in staging
}

// save writes a stream.
func save(ctx context.Context, services Services, r request, out io.Writer) error {
	if err := removeExpired(r.Path, time.Now()); err != nil {
		return err
	}
	s, err := openSnapshot(r)
	if err != nil {
		return err
	}
	defer s.close()
	to := tarstream.NewWriter(out)
	taken := make(chan error)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { taken <- s.take(ctx, services) }()
	for {
		select {
		case err := <-taken:
			if err = cmp.Or(context.Cause(ctx), err); err != nil {
				return err
			}
			return s.send(ctx, to)
		case <-time.After(keepalive):
			if err := to.KeepAlive(); err != nil {
				cancel(err)
			}
		}
	}
}

func openSnapshot(r request) (*snapshot, error) {
	root, err := os.OpenRoot(r.Path)
	if err != nil {
		return nil, err
	}
	staging, err := os.OpenFile(r.Path, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return &snapshot{root: root, volumes: r.Volumes, now: time.Now, staging: staging, copies: map[version]int64{}}, nil
}

func (s *snapshot) close() {
	s.root.Close()
	s.staging.Close()
}

// take copies the active files while the services run. If any is in use, it copies that again while they are frozen.
func (s *snapshot) take(ctx context.Context, services Services) error {
	start := s.now()
	isDirty := func(f file) bool { return start.Sub(f.version.changed) < dirtyAge }
	stable, err := s.copyActive(ctx)
	if err != nil || stable && !slices.ContainsFunc(s.files, isDirty) {
		return err
	}
	for range attempts {
		frozen, cancel := context.WithTimeout(ctx, freezeLimit)
		if err = services.Freeze(frozen, s.root.Name()); err == nil {
			stable, err = s.copyActive(frozen)
		}
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			err = errBusy
		}
		releaseErr := services.Release()
		if err = errors.Join(err, releaseErr); err != nil || stable {
			return err
		}
	}
	return errBusy
}

// copyActive lists the files, and copies the active ones that have no valid copy. It reports whether nothing has
// changed meanwhile.
func (s *snapshot) copyActive(ctx context.Context) (stable bool, err error) {
	s.files, err = list(ctx, s.root, s.volumes)
	if err != nil {
		return false, err
	}
	now := s.now()
	for _, f := range s.files {
		_, copied := s.copies[f.version]
		age := now.Sub(f.version.changed)
		if f.header.Typeflag != tar.TypeReg || age > activeAge || copied && age > dirtyAge {
			continue
		}
		if err := s.copy(ctx, f); errors.Is(err, errChanged) {
			delete(s.copies, f.version)
		} else if err != nil {
			return false, fmt.Errorf("cannot copy %.200q: %w", f.header.Name, err)
		}
	}
	after, err := list(ctx, s.root, s.volumes)
	return slices.EqualFunc(s.files, after, func(a, b file) bool { return a.version == b.version }), err
}

func (s *snapshot) copy(ctx context.Context, f file) error {
	offset, copied := s.copies[f.version]
	if !copied {
		offset = s.used
		s.used += f.header.Size
	}
	if s.used > smallCopy && !copied {
		if err := sparse.CheckRoom(s.root.Name(), f.header.Size); err != nil {
			return err
		}
	}
	s.copies[f.version] = offset
	return s.read(ctx, f, func(content io.Reader) error {
		_, err := io.CopyN(io.NewOffsetWriter(s.staging, offset), content, f.header.Size)
		return err
	})
}

// read passes the content of a file to use. It returns errChanged unless that has the listed version throughout.
func (s *snapshot) read(ctx context.Context, f file, use func(io.Reader) error) error {
	content, err := s.root.OpenFile(f.header.Name, os.O_RDONLY|unix.O_NONBLOCK, 0) // it may have become a FIFO
	if errors.Is(err, fs.ErrNotExist) {
		return errChanged
	} else if err != nil {
		return err
	}
	defer content.Close()
	err = use(cancelable{ctx, content})
	if info, failure := content.Stat(); failure != nil || versionOf(info) != f.version {
		return cmp.Or(failure, ctx.Err(), errChanged)
	}
	return err
}

// cancelable is a reader that ends with a context.
type cancelable struct {
	ctx    context.Context // Read cannot take one
	reader io.Reader
}

func (c cancelable) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.reader.Read(p)
}

func (s *snapshot) send(ctx context.Context, to *tarstream.Writer) error {
	for _, f := range s.files {
		add := func(content io.Reader) error { return to.Add(f.header, cancelable{ctx, content}) }
		var err error
		if offset, copied := s.copies[f.version]; copied || f.header.Size == 0 {
			err = add(io.NewSectionReader(s.staging, offset, f.header.Size))
		} else {
			err = s.read(ctx, f, add)
		}
		if err != nil {
			return fmt.Errorf("cannot save %.200q: %w", f.header.Name, err)
		}
	}
	return to.End()
}
