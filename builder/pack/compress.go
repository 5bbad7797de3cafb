package pack

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"

	"roost/images/frame"
)

// compress returns the transport copy of a file.
func compress(ctx context.Context, s stages, f File) (File, error) {
	key := keyOf("zstd 3", frame.Fingerprint, string(f.Digest))
	return s.one(ctx, "transport copy", key, func(w io.Writer) error {
		in, err := os.Open(f.Path)
		if err != nil {
			return err
		}
		frames, err := newFrameWriter(w, nil)
		if err == nil {
			_, err = io.Copy(io.MultiWriter(frames, contextWriter{ctx}), in)
			err = errors.Join(err, frames.Close())
		}
		return errors.Join(err, in.Close())
	})
}

// frameWriter produces the output of frame.Compress on all CPUs. The output is complete only after Close.
type frameWriter struct {
	encoder *zstd.Encoder
	cache   *frameCache // frames of an earlier build; may be nil
	pending []byte      // at most one frame
	checked int         // bytes of pending that contain no frame boundary
	frames  chan *job   // in order; bounds memory use
	free    sync.Pool
	written chan error  // result of writing all frames
	made    []frameInfo // the written frames; complete after Close
}

// job is a frame that is being compressed.
type job struct {
	plain  uint32 // CRC of the content
	packed []byte
	done   chan struct{}
}

func newFrameWriter(w io.Writer, known *frameCache) (*frameWriter, error) {
	encoder, err := frame.NewEncoder(runtime.GOMAXPROCS(0))
	if err != nil {
		return nil, err
	}
	f := &frameWriter{encoder: encoder, cache: known, frames: make(chan *job, runtime.GOMAXPROCS(0)),
		written: make(chan error, 1)}
	go func() {
		var err error
		for x := range f.frames {
			<-x.done
			if err == nil {
				_, err = w.Write(x.packed)
				f.made = append(f.made, frameInfo{Plain: x.plain, Packed: crc32.ChecksumIEEE(x.packed),
					Size: int64(len(x.packed))})
			}
		}
		f.written <- err
	}()
	return f, nil
}

// Write never fails. Close returns any error from w.
func (f *frameWriter) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		if f.pending == nil {
			f.pending, f.checked = f.buffer(), frame.Min-frame.Block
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
			f.pending, f.checked = next, frame.Min-frame.Block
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
	plain, x := f.pending, &job{done: make(chan struct{})}
	f.pending = nil
	f.frames <- x
	go func() {
		x.plain = crc32.ChecksumIEEE(plain)
		scratch := f.buffer()
		if x.packed = f.cache.get(plain, x.plain, scratch); x.packed == nil {
			x.packed = f.encoder.EncodeAll(plain, make([]byte, 0, len(plain)/2))
		}
		f.free.Put(&plain)
		f.free.Put(&scratch)
		close(x.done)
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
