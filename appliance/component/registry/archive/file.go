package archive

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"

	"github.com/klauspost/compress/zstd"

	"roost/images/filesystem"
	"roost/images/xz"
)

// maxXZDictionary is the largest dictionary that the program xz can write.
const maxXZDictionary = 1536 << 20

// seekable returns a tar file that can be read in place: f itself, or a temporary copy if f is compressed or a pipe.
// The copy has no name, so it never outlasts the process.
func seekable(f *os.File, info fs.FileInfo) (*os.File, error) {
	raw := bufio.NewReader(f)
	var content io.Reader = raw
	var err error
	switch head, _ := raw.Peek(10); { // a shorter file is no archive
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		content, err = gzip.NewReader(raw)
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")), bytes.HasPrefix(head, []byte("\x50\x2a\x4d\x18")): // pzstd
		content, err = zstd.NewReader(raw, zstd.WithDecoderConcurrency(1)) // so it has no goroutine to end
	case bytes.HasPrefix(head, []byte("\xfd7zXZ\x00")):
		content, err = xz.NewReader(raw, maxXZDictionary)
	case bytes.HasPrefix(head, []byte("BZh")) && bytes.HasSuffix(head, []byte("1AY&SY")):
		content = bzip2.NewReader(raw)
	case info.Mode().IsRegular():
		return f, nil
	}
	defer f.Close()
	var spool *os.File
	if err == nil {
		spool, err = spoolOf(content)
	}
	_, ofFile := errors.AsType[*fs.PathError](err)
	switch {
	case err == nil:
		return spool, nil
	case ofFile:
		name := "TMPDIR"
		if runtime.GOOS == "windows" {
			name = "TMP"
		}
		return nil, fmt.Errorf("cannot unpack it to a temporary file: %w; set %s to a directory with space", err, name)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return nil, errTruncated
	}
	return nil, fmt.Errorf("it is damaged: %w; copy or export it again", err)
}

func spoolOf(content io.Reader) (*os.File, error) {
	spool, err := filesystem.CreateUnnamed("")
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(struct{ io.Writer }{spool}, content) // File.ReadFrom would blame the file for all errors
	if err != nil {
		return nil, errors.Join(err, spool.Close())
	}
	return spool, nil
}
