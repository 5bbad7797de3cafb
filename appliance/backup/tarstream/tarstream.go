// Package tarstream defines the stream in which hosts and controllers exchange a tree of files.
//
// It is a tar archive in the PAX format. Its names begin with "./", those of directories end with a slash, and they are
// in the order of their bytes. Each name of a file with hard links has the content, and the record [Inode]. Global
// headers are keepalives, and the last one marks the end, because tar's readers accept an archive that is cut between
// two files.
package tarstream

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"

	"roost/appliance/linux/sparse"
)

// Keys of PAX records. frozen: hosts and controllers may have different releases
const (
	Inode           = "ROOST.inode"
	AttributePrefix = "SCHILY.xattr."

	endRecord = "ROOST.end"
)

// Writer writes a stream.
type Writer struct{ tar *tar.Writer }

// NewWriter returns a writer. Its errors from to wrap [sparse.ErrInterrupted].
func NewWriter(to io.Writer) *Writer { return &Writer{tar.NewWriter(connection{to})} }

type connection struct{ to io.Writer }

func (c connection) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	if err != nil {
		err = fmt.Errorf("%w: %v", sparse.ErrInterrupted, err)
	}
	return n, err
}

// Add adds a file with the bytes of content that its header announces.
func (w *Writer) Add(h tar.Header, content io.Reader) error {
	h.Format = tar.FormatPAX
	err := w.tar.WriteHeader(&h)
	if err == nil && h.Size > 0 {
		_, err = io.CopyN(w.tar, content, h.Size)
	}
	return err
}

// KeepAlive shows the receiver that a sender without new files makes progress.
func (w *Writer) KeepAlive() error {
	return w.Add(tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "wait"}}, nil)
}

// End ends the stream. The sender calls it only if all before is valid.
func (w *Writer) End() error {
	end := tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{endRecord: "yes"}}
	if err := w.Add(end, nil); err != nil {
		return err
	}
	return w.tar.Flush() // the receiver reads no further
}

// Reader reads a stream. Read returns the content of the current file.
type Reader struct{ tar *tar.Reader }

// NewReader returns a reader.
func NewReader(from io.Reader) *Reader { return &Reader{tar.NewReader(from)} }

// Next returns the next file, or [io.EOF] at the end of a complete stream.
func (r *Reader) Next() (*tar.Header, error) {
	for {
		switch h, err := r.tar.Next(); {
		case err != nil:
			return nil, fmt.Errorf("%w: %v", sparse.ErrInterrupted, err)
		case h.Typeflag != tar.TypeXGlobalHeader:
			return h, nil
		case h.PAXRecords[endRecord] != "":
			return nil, io.EOF
		}
	}
}

func (r *Reader) Read(p []byte) (int, error) {
	n, err := r.tar.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %v", sparse.ErrInterrupted, err)
	}
	return n, err
}
