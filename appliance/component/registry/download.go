package registry

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
	"io/fs"
	"os"
	"sync"

	"roost/images/download"
	"roost/images/durable"
	"roost/images/stall"
)

// sourceTimeout covers all requests of a login and the one for the blob. The transport of each source has a shorter
// limit for a single request.
const sourceTimeout = 4 * stall.DefaultTimeout

// transfer is a blob on its way to the disk. All requests for the blob share it, and read its file while it grows:
// containerd abandons a pull that makes no progress, and a layer may take an hour on a thin link.
type transfer struct {
	size int64

	mu       sync.Mutex // guards the fields below
	progress progress
	changed  chan struct{} // closed and replaced with each change
}

type progress struct {
	started bool  // a source has responded
	written int64 // bytes in the file
	done    bool
	err     error
}

func (d *transfer) set(change func(*progress)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(&d.progress)
	close(d.changed)
	d.changed = make(chan struct{})
}

// await waits until a condition holds or the download ends.
func (d *transfer) await(ctx context.Context, holds func(progress) bool) (progress, error) {
	for {
		d.mu.Lock()
		p := d.progress
		changed := d.changed
		d.mu.Unlock()
		if p.done || holds(p) {
			return p, p.err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return p, ctx.Err()
		}
	}
}

// download starts or joins the download of a blob. It returns nil if the blob is stored.
func (f *files) download(key string, size int64, sources []download.Source) (d *transfer, joined bool) {
	f.mu.Lock()
	if f.size(key) == size {
		f.mu.Unlock()
		return nil, false
	}
	if d := f.downloads[key]; d != nil {
		f.mu.Unlock()
		return d, true
	}
	d = &transfer{size: size, changed: make(chan struct{})}
	f.downloads[key] = d
	f.mu.Unlock()
	f.start(func(ctx context.Context) {
		err := f.fill(ctx, key, d, sources)
		f.mu.Lock()
		delete(f.downloads, key)
		f.mu.Unlock()
		d.set(func(p *progress) {
			p.done = true
			p.err = err
		})
	})
	return d, false
}

// awaitDownload waits until the download of a blob ends or meets a condition. If it joins one that fails, it tries
// again, because its own sources may differ.
func (f *files) awaitDownload(
	ctx context.Context, key string, size int64, sources []download.Source, holds func(progress) bool,
) (*transfer, error) {
	for first := true; ; first = false {
		d, joined := f.download(key, size, sources)
		if d == nil {
			return nil, nil
		}
		if _, err := d.await(ctx, holds); err == nil || !joined || !first || ctx.Err() != nil {
			return d, err
		}
	}
}

// fetch returns when a blob is stored.
func (f *files) fetch(ctx context.Context, key string, size int64, sources []download.Source) error {
	_, err := f.awaitDownload(ctx, key, size, sources, func(progress) bool { return false })
	return err
}

// stream returns a blob as soon as it begins to arrive.
func (f *files) stream(
	ctx context.Context, key string, size int64, sources []download.Source,
) (io.ReadSeekCloser, error) {
	d, err := f.awaitDownload(ctx, key, size, sources, func(p progress) bool { return p.started })
	if err != nil {
		return nil, err
	}
	if d == nil {
		return f.open(key)
	}
	file, err := os.Open(f.path(partialDir, key))
	if errors.Is(err, fs.ErrNotExist) { // the download has just ended
		return f.open(key)
	}
	if err != nil {
		return nil, err
	}
	return &growingFile{ctx, file, d, io.NewSectionReader(file, 0, d.size)}, nil
}

// fill continues the partial file of a blob from each source in turn, for as long as that makes progress.
func (f *files) fill(ctx context.Context, key string, d *transfer, sources []download.Source) error {
	if err := f.makeDirs(); err != nil {
		return err
	}
	path := f.path(partialDir, key)
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	w := &partialFile{file: file, sum: sha256.New(), transfer: d}
	w.written, err = io.Copy(w.sum, file)
	if err != nil {
		return err
	}
	if _, available, err := f.space(); err != nil || available < d.size-w.written {
		return cmp.Or(err, errors.New("the controller's disk is nearly full"))
	}
	if w.written < d.size {
		if err := w.complete(ctx, sources); err != nil {
			return err
		}
	}
	if !matches(key, w.sum) {
		return errors.Join(errCorrupt, os.Remove(path))
	}
	return durable.Move(path, f.path(blobDir, key))
}

// partialFile is the writer of a download.
type partialFile struct {
	file     *os.File
	sum      hash.Hash
	written  int64
	transfer *transfer
}

// complete appends the rest of the blob. It retries no source that makes no progress, because the client does.
func (w *partialFile) complete(ctx context.Context, sources []download.Source) error {
	if len(sources) == 0 {
		return errNotFound
	}
	r := download.Download{Sources: sources, Offset: w.written, Size: w.transfer.size, Stall: sourceTimeout}.Open(ctx)
	defer r.Close()
	if err := r.Connect(); err != nil {
		return err
	}
	w.transfer.set(func(p *progress) {
		p.started = true
		p.written = w.written
	})
	_, err := io.CopyN(w, r, w.transfer.size-w.written)
	return err
}

func (w *partialFile) Write(data []byte) (int, error) {
	n, err := w.file.Write(data)
	w.sum.Write(data[:n])
	w.written += int64(n)
	w.transfer.set(func(p *progress) { p.written = w.written })
	return n, err
}

// growingFile is a reader of a download.
type growingFile struct {
	ctx      context.Context // context of the request; Read cannot take one
	file     *os.File
	transfer *transfer
	content  *io.SectionReader
}

func (g *growingFile) Read(data []byte) (int, error) {
	at, _ := g.content.Seek(0, io.SeekCurrent) // it cannot fail
	p, err := g.transfer.await(g.ctx, func(p progress) bool { return p.written > at || at >= g.transfer.size })
	if err != nil {
		return 0, err
	}
	if !p.done && p.written > at {
		data = data[:min(int64(len(data)), p.written-at)]
	}
	return g.content.Read(data)
}

func (g *growingFile) Seek(offset int64, whence int) (int64, error) {
	return g.content.Seek(offset, whence)
}

func (g *growingFile) Close() error { return g.file.Close() }
