package pack

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"

	"roost/images"
	"roost/images/depot"
	"roost/images/release"
)

// Destination is the repository of a package. A [*depot.Repository] is one.
type Destination interface {
	// PutBlob stores a blob unless it exists.
	PutBlob(ctx context.Context, b Blob, open func(ctx context.Context, offset int64) (io.ReadCloser, error)) error
	PutManifest(ctx context.Context, reference, mediaType string, data []byte) error
}

// Copy sends the blobs of a package, and then its index. The manifests of its images travel as blobs, so that the
// destination needs no support for their media types. progress gets the bytes that the destination has, and may be nil.
func (p *Package) Copy(ctx context.Context, from Source, to Destination, progress func(done int64)) error {
	if progress == nil {
		progress = func(int64) {}
	}
	done := int64(0)
	for _, b := range p.Blobs() {
		err := to.PutBlob(ctx, b, func(ctx context.Context, offset int64) (io.ReadCloser, error) {
			content := from.Blob(ctx, p.Ref().Repository(), b, offset)
			if offset == 0 { // the destination verifies a resumed blob
				content = verify(content, b)
			}
			return Metered(content, done+offset, progress), nil
		})
		if err != nil {
			return err
		}
		done += b.Size
		progress(done)
	}
	return to.PutManifest(ctx, string(p.Digest), release.MediaTypeIndex, p.Index)
}

// Metered returns a reader that reports its position, which begins at start.
func Metered(content io.ReadCloser, start int64, report func(int64)) io.ReadCloser {
	return &meter{content, start, report}
}

type meter struct {
	io.ReadCloser
	done   int64
	report func(int64)
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.ReadCloser.Read(p)
	m.done += int64(n)
	m.report(m.done)
	return n, err
}

func damaged(digest images.Digest) error {
	return fmt.Errorf("blob %s is damaged: %w", digest, depot.ErrCorrupt)
}

// verifier returns io.EOF only after the entire blob.
type verifier struct {
	io.ReadCloser
	blob Blob
	sum  hash.Hash
	read int64 // bytes
}

func verify(content io.ReadCloser, b Blob) io.ReadCloser {
	return &verifier{ReadCloser: content, blob: b, sum: sha256.New()}
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.ReadCloser.Read(p)
	v.sum.Write(p[:n])
	v.read += int64(n)
	isEnd := err == io.EOF || v.read >= v.blob.Size
	if isEnd && (v.read != v.blob.Size || hex.EncodeToString(v.sum.Sum(nil)) != v.blob.Digest.Hex()) {
		return 0, damaged(v.blob.Digest)
	}
	return n, err
}

// Failure returns a reader that reports an error, for [Source.Blob].
func Failure(err error) io.ReadCloser { return io.NopCloser(failure{err}) }

type failure struct{ err error }

func (f failure) Read([]byte) (int, error) { return 0, f.err }
