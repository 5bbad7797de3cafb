package deb

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"roost/images/xz"
)

// Limits of the memory that a stream may require. xz -9 needs 64 MiB; Debian builds with -6, which needs 8 MiB.
const (
	maxXZDictionary = 128 << 20
	maxZstdWindow   = 128 << 20
)

// DecoderPool reuses the buffers of closed decoders. The zero value is ready to use, and it is safe for concurrent
// use.
type DecoderPool struct{ decoders sync.Pool }

// decoder holds the reusable buffers of one decoder.
type decoder struct {
	buffer *bufio.Reader
	xz     *xz.Reader
}

// Decompress returns the content of r, which may be xz, gzip, zstd, bzip2 or uncompressed. The format is detected from
// the first bytes, not from a file name. Close frees the decoder; it does not close r.
func Decompress(r io.Reader) (io.ReadCloser, error) { return new(DecoderPool).Decompress(r) }

// Decompress is like the function Decompress, but reuses the buffers of closed decoders.
func (m *DecoderPool) Decompress(r io.Reader) (io.ReadCloser, error) {
	d, ok := m.decoders.Get().(*decoder)
	if !ok {
		d = &decoder{buffer: bufio.NewReaderSize(nil, 64<<10)}
	}
	d.buffer.Reset(r)
	head, err := d.buffer.Peek(6)
	if err != nil && err != io.EOF {
		return nil, fmt.Errorf("cannot decompress: %w", err)
	}
	x := &decompressed{pool: m, decoder: d}
	switch {
	case bytes.HasPrefix(head, []byte("\xfd7zXZ\x00")):
		if d.xz == nil {
			d.xz, err = xz.NewReader(d.buffer, maxXZDictionary)
		} else {
			err = d.xz.Reset(d.buffer, maxXZDictionary)
		}
		x.Reader = d.xz
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		x.Reader, err = gzip.NewReader(d.buffer)
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")):
		var z *zstd.Decoder
		z, err = zstd.NewReader(d.buffer, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err == nil {
			x.Reader = z
			x.end = z.Close
		}
	case bytes.HasPrefix(head, []byte("BZh")):
		x.Reader = bzip2.NewReader(d.buffer)
	default:
		x.Reader = d.buffer
	}
	if err != nil {
		return nil, fmt.Errorf("cannot decompress: %w", err)
	}
	return x, nil
}

// decompressed is the content of a stream.
type decompressed struct {
	io.Reader
	end     func() // closes the decoder; may be nil
	pool    *DecoderPool
	decoder *decoder
}

// Close returns the buffers to the pool. It is idempotent.
func (x *decompressed) Close() error {
	if x.end != nil {
		x.end()
	}
	if x.decoder != nil {
		x.decoder.buffer.Reset(nil)
		x.pool.decoders.Put(x.decoder)
	}
	x.Reader = closed{}
	x.end = nil
	x.decoder = nil
	return nil
}

// closed is the reader of a closed stream.
type closed struct{}

func (closed) Read([]byte) (int, error) { return 0, fs.ErrClosed }
