// Package sparse defines the stream in which hosts and controllers exchange disks.
//
// A stream is a sequence of records: a length of four bytes, a header in JSON, and the data that the header announces.
// A disk reads as zeros until records write to it, and a later record overwrites an earlier one. The last record is a
// [Trailer], which the sender writes only when all before it is valid. A stream without one must be discarded.
//
// Rejected: tar, whose sparse files need their map first and cannot be overwritten; NBD, which has no end and no names.
package sparse

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	// MaxData is the size limit of a record's header, and of its data.
	MaxData = 4 << 20

	maxSize   = 1 << 50 // bytes of a disk
	maxDisks  = 64
	keepalive = 10 * time.Second
)

// ErrInterrupted reports that the other end of a stream, or the connection to it, has failed.
var ErrInterrupted = errors.New("the transfer was interrupted") // frozen: release 0.4 matches it

// ErrStarted reports that a sender has read disks that were not in use, and that they have changed meanwhile.
var ErrStarted = errors.New("its VM or pod has started during the backup") // frozen: release 0.4 matches it

// Trailer ends a stream.
type Trailer struct {
	Consistency string            `json:"consistency,omitempty"`
	Files       map[string][]byte `json:"files,omitempty"` // small ones that belong to the disks
}

// header starts a disk, announces data of the current one, or ends the stream. An empty one is a keepalive.
// frozen: hosts and controllers may have different releases
type header struct {
	Disk   string   `json:"disk,omitempty"`
	Size   int64    `json:"size,omitempty"`
	Offset int64    `json:"offset,omitempty"`
	Length int64    `json:"length,omitempty"`
	End    *Trailer `json:"end,omitempty"`
}

// Writer writes a stream. It is not safe for concurrent use.
type Writer struct {
	To   io.Writer
	last time.Time
}

func (w *Writer) write(h header, data []byte) error {
	text, _ := json.Marshal(h) // these types always encode
	if len(text) > MaxData || len(data) > MaxData {
		return fmt.Errorf("cannot send a record of more than %d MiB", MaxData>>20)
	}
	_, err := w.To.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...))
	if err == nil && len(data) > 0 {
		_, err = w.To.Write(data)
	}
	w.last = time.Now()
	if err != nil {
		return fmt.Errorf("%w: %v", ErrInterrupted, err)
	}
	return nil
}

// Disk starts the next disk. Its size is in bytes.
func (w *Writer) Disk(name string, size int64) error {
	return w.write(header{Disk: name, Size: size}, nil)
}

// WriteAt writes at most [MaxData] bytes to the current disk.
func (w *Writer) WriteAt(p []byte, offset int64) (int, error) {
	if err := w.write(header{Offset: offset, Length: int64(len(p))}, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// KeepAlive shows the receiver that a sender without new data makes progress. It may be called often.
func (w *Writer) KeepAlive() error {
	if time.Since(w.last) < keepalive {
		return nil
	}
	return w.write(header{}, nil)
}

// End completes the stream.
func (w *Writer) End(t Trailer) error { return w.write(header{End: &t}, nil) }

// IsZero reports whether all bytes are zero.
func IsZero(p []byte) bool { return len(p) == 0 || p[0] == 0 && bytes.Equal(p[1:], p[:len(p)-1]) }

// Copy fills a buffer from a disk, and sends it unless it is all zeros.
func (w *Writer) Copy(from io.ReaderAt, buffer []byte, offset int64) error {
	if _, err := from.ReadAt(buffer, offset); err != nil {
		return fmt.Errorf("cannot read its disk at byte %d: %w", offset, err)
	} else if IsZero(buffer) {
		return w.KeepAlive()
	}
	_, err := w.WriteAt(buffer, offset)
	return err
}

// Reader reads a stream.
type Reader struct {
	Trailer *Trailer // nil until the stream is complete

	from   io.Reader
	buffer []byte
	names  map[string]bool
	size   int64   // size of the current disk
	next   *header // header that has ended the current disk
}

// NewReader returns a reader.
func NewReader(from io.Reader) *Reader {
	return &Reader{from: from, buffer: make([]byte, MaxData), names: map[string]bool{}}
}

// Next returns the next disk, or [io.EOF] after the trailer. [Reader.WriteDisk] must follow.
func (r *Reader) Next() (name string, size int64, err error) {
	r.size = 0
	if r.next == nil {
		if err := r.WriteDisk(nil); err != nil {
			return "", 0, err
		}
	}
	h := r.next
	r.Trailer = h.End
	if h.End != nil {
		return "", 0, io.EOF
	}
	if r.names[h.Disk] || len(r.names) == maxDisks || h.Size <= 0 || h.Size > maxSize {
		return "", 0, fmt.Errorf("the stream has an invalid disk %.80q", h.Disk)
	}
	r.names[h.Disk] = true
	r.size = h.Size
	r.next = nil
	return h.Disk, h.Size, nil
}

// WriteDisk writes the data of the current disk, and only within its size.
func (r *Reader) WriteDisk(to io.WriterAt) error {
	for {
		h, err := readHeader(r.from, r.buffer)
		switch {
		case err != nil:
		case h.End != nil || h.Disk != "":
			r.next = &h
			return nil
		case h.Length < 0 || h.Length > MaxData || h.Offset < 0 || h.Offset > r.size-h.Length:
			err = errors.New("the stream has data outside of a disk")
		case h.Length > 0:
			if err = readFull(r.from, r.buffer[:h.Length]); err == nil {
				_, err = to.WriteAt(r.buffer[:h.Length], h.Offset)
			}
		}
		if err != nil {
			return err
		}
	}
}

// Read reads a stream up to its trailer. It calls open at the start of each disk.
func Read(from io.Reader, open func(name string, size int64) (io.WriterAt, error)) (*Trailer, error) {
	for r := NewReader(from); ; {
		name, size, err := r.Next()
		if err == io.EOF {
			return r.Trailer, nil
		}
		var disk io.WriterAt
		if err == nil {
			disk, err = open(name, size)
		}
		if err == nil {
			err = r.WriteDisk(disk)
		}
		if err != nil {
			return nil, err
		}
	}
}

// ReadOne is like [Read] for a stream that must have one disk.
func ReadOne(from io.Reader, open func(size int64) (io.WriterAt, error)) error {
	disks := 0
	_, err := Read(from, func(_ string, size int64) (io.WriterAt, error) {
		disks++
		return open(size)
	})
	if err == nil && disks != 1 {
		err = fmt.Errorf("the backup has %d disks instead of one", disks)
	}
	return err
}

func readHeader(from io.Reader, buffer []byte) (h header, err error) {
	if err := readFull(from, buffer[:4]); err != nil {
		return h, err
	}
	length := binary.BigEndian.Uint32(buffer)
	if length <= MaxData {
		err = readFull(from, buffer[:length])
	}
	if err == nil && (length > MaxData || json.Unmarshal(buffer[:length], &h) != nil) {
		err = errors.New("the stream has an invalid header")
	}
	return h, err
}

func readFull(from io.Reader, p []byte) error {
	if _, err := io.ReadFull(from, p); err != nil {
		return fmt.Errorf("%w: %v", ErrInterrupted, err)
	}
	return nil
}
