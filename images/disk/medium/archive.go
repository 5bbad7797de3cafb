package medium

import (
	"archive/tar"
	"bufio"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"roost/images"
)

const blobs = "blobs/sha256/"

// Verify checks the EFI system partition and every member of the archive against their digests.
func (m *Medium) Verify() error {
	digest, err := copyDigest(io.Discard, m.read(m.ESP))
	if err != nil {
		return err
	}
	if digest != m.ESP.Digest {
		return damaged("its boot partition does not match its digest")
	}
	return m.extract(discard)
}

// Unpack verifies the archive while it extracts it to the OCI layout dir/depot. It writes the settings, if there are
// any, to dir/settings, which only the owner can read. After an error, the content of dir must not be used.
func (m *Medium) Unpack(dir string) error {
	settings, err := m.Settings()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, "depot", blobs), 0o755); err != nil {
		return err
	}
	err = m.extract(func(name string, r io.Reader) (images.Digest, error) {
		f, err := os.Create(filepath.Join(dir, "depot", name))
		if err != nil {
			return "", err
		}
		digest, err := copyDigest(f, r)
		return digest, cmp.Or(err, f.Close())
	})
	if err != nil || settings == nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "settings"), settings, 0o600)
}

// Blob returns the path of a blob that Unpack has written to dir.
func Blob(dir string, d images.Digest) string { return filepath.Join(dir, "depot", blobs, d.Hex()) }

// sink consumes a member of the archive, and returns its digest.
type sink func(name string, r io.Reader) (images.Digest, error)

func discard(_ string, r io.Reader) (images.Digest, error) { return copyDigest(io.Discard, r) }

func (m *Medium) extract(to sink) error {
	digest, err := m.walk(to)
	if err == nil && digest != m.Archive.Digest {
		return damaged("its release does not match its digest")
	}
	return err
}

// walk passes each member of the archive to a sink, and returns the digest of their names and digests. That covers the
// index and missing members without hashing the blobs twice.
func (m *Medium) walk(to sink) (images.Digest, error) {
	var list []byte
	for archive := tar.NewReader(m.read(m.Archive)); ; {
		h, err := archive.Next()
		switch {
		case err == io.EOF:
			return images.DigestOf(list), nil
		case errors.Is(err, errRead):
			return "", err
		case err != nil:
			return "", damaged("its release is not a valid archive")
		}
		want, _ := images.ParseDigest("sha256:" + strings.TrimPrefix(h.Name, blobs)) // empty for other files
		if want == "" && h.Name != "index.json" && h.Name != "oci-layout" || h.Size > m.Archive.Size {
			return "", damaged(fmt.Sprintf("its release has the invalid member %.80q", h.Name))
		}
		got, err := to(h.Name, archive)
		if err != nil {
			return "", err
		}
		if want != "" && got != want {
			return "", damaged(fmt.Sprintf("blob %.12s does not match its digest", want.Hex()))
		}
		list = fmt.Appendln(list, h.Name, got)
	}
}

func copyDigest(w io.Writer, r io.Reader) (images.Digest, error) {
	hash := sha256.New()
	_, err := io.Copy(io.MultiWriter(w, hash), r)
	return images.Digest(fmt.Sprintf("sha256:%x", hash.Sum(nil))), err
}

// read returns the content of an extent. It reads large blocks, because each request to a virtual CD is slow.
func (m *Medium) read(e Extent) io.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(exactReader{m.r}, e.Offset, e.Size), 1<<20)
}

// exactReader fails on a short read. A device that was removed returns EOF, which would look like the end of the data.
type exactReader struct{ r io.ReaderAt }

func (e exactReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := e.r.ReadAt(p, offset)
	if n < len(p) {
		return n, unreadable(err)
	}
	return n, nil
}
