package pack

import (
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"

	"roost/images/frame"
	"roost/images/rootfs"
)

// compress returns the transport copy of a file.
func compress(ctx context.Context, s stages, f File) (File, error) {
	key := keyOf("zstd 3", frame.Fingerprint, string(f.Digest))
	return s.one(ctx, "transport copy", key, func(w io.Writer) error {
		in, err := os.Open(f.Path)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.MultiWriter(w, contextWriter{ctx}), frame.Compress(in))
		return errors.Join(err, in.Close())
	})
}

// frameWriter produces the output of frame.Compress for a root image on all CPUs, and hashes the image. The results
// are complete only after Close.
type frameWriter struct {
	encoder *zstd.Encoder
	salt    []byte
	cache   *frameCache
	pending []byte    // data of at most one frame
	checked int       // bytes of pending that contain no frame boundary
	frames  chan *job // frames in order; bounds memory use
	free    sync.Pool
	written chan error // result of writing all frames

	plain *counter
	made  frameIndex
}

// job is a frame that is being compressed.
type job struct {
	frameInfo
	plain, packed []byte
	done          chan struct{}
}

func newFrameWriter(w io.Writer, salt []byte, known *frameCache) (*frameWriter, error) {
	encoder, err := frame.NewEncoder(runtime.GOMAXPROCS(0))
	if err != nil {
		return nil, err
	}
	f := &frameWriter{
		encoder: encoder, salt: salt, cache: known, frames: make(chan *job, runtime.GOMAXPROCS(0)),
		written: make(chan error, 1), plain: newCounter(), made: frameIndex{Key: known.key},
	}
	hashed := make(chan *job, runtime.GOMAXPROCS(0))
	go func() { // the digest of the entire image is the critical path of a rebuild
		defer close(hashed)
		for x := range f.frames {
			f.plain.Write(x.plain)
			hashed <- x
		}
	}()
	go func() { f.written <- f.collect(w, hashed) }()
	return f, nil
}

// collect writes the frames in their order.
func (f *frameWriter) collect(w io.Writer, jobs <-chan *job) (err error) {
	offset := int64(0)
	for x := range jobs {
		<-x.done
		f.free.Put(new(x.plain))
		x.Offset = offset
		offset += x.Size
		f.made.Frames = append(f.made.Frames, x.frameInfo)
		if err == nil {
			_, err = w.Write(x.packed)
		}
	}
	return err
}

// leaves returns the dm-verity digests of all blocks.
func (f *frameWriter) leaves() (all []byte) {
	for _, x := range f.made.Frames {
		all = append(all, x.Leaves...)
	}
	return all
}

// Write never fails. Close returns any error from w.
func (f *frameWriter) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		if f.pending == nil {
			f.pending = f.buffer()
			f.checked = frame.Min - frame.Block
		}
		take := min(len(p), frame.Max-len(f.pending))
		f.pending = append(f.pending, p[:take]...)
		p = p[take:]
		f.cut()
	}
	return n, nil
}

// cut dispatches the pending data up to each frame boundary in it.
func (f *frameWriter) cut() {
	for f.checked+frame.Block <= len(f.pending) {
		f.checked += frame.Block
		if frame.Complete(f.pending[:f.checked]) {
			rest := f.pending[f.checked:]
			next := append(f.buffer(), rest...)
			f.pending = f.pending[:f.checked]
			f.dispatch()
			f.pending = next
			f.checked = frame.Min - frame.Block
		}
	}
}

func (f *frameWriter) buffer() []byte {
	if b, ok := f.free.Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, frame.Max)
}

// dispatch compresses the pending frame in a new goroutine.
func (f *frameWriter) dispatch() {
	x := &job{plain: f.pending, done: make(chan struct{})}
	f.pending = nil
	f.frames <- x
	go func() {
		defer close(x.done)
		tag := f.cache.tag(x.plain)
		x.packed, x.frameInfo = f.cache.get(tag)
		if x.packed != nil {
			return
		}
		x.packed = f.encoder.EncodeAll(x.plain, make([]byte, 0, len(x.plain)/2))
		x.frameInfo = frameInfo{
			Plain: tag, Packed: f.cache.tag(x.packed), Size: int64(len(x.packed)),
			Leaves: rootfs.Leaves(f.salt, x.plain),
		}
	}()
}

// Close waits until all frames are written.
func (f *frameWriter) Close() error {
	if len(f.pending) > 0 {
		f.dispatch()
	}
	close(f.frames)
	return errors.Join(<-f.written, f.encoder.Close())
}
