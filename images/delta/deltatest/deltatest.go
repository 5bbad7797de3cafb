// Package deltatest makes releases that resemble each other, with real hash trees and transport copies.
package deltatest

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"roost/images"
	"roost/images/delta"
	"roost/images/depot"
	"roost/images/frame"
	"roost/images/imagestest"
	"roost/images/rootfs"
)

// Release is a release with its content.
type Release struct {
	Document *images.Release
	Parts    map[images.Kind][]byte // decompressed; includes delta.KindSBOM
}

// New returns a version of edge with a root image of 1 MiB. Releases with the same seed share 15/16 of each part, at
// different offsets.
func New(t testing.TB, version images.Version, seed byte) *Release {
	t.Helper()
	r := &Release{Document: imagestest.Release("edge", version), Parts: map[images.Kind][]byte{}}

	for kind, size := range map[images.Kind]int{
		images.KindRoot: 1 << 20, images.KindUKI: 64 << 10, images.KindLoader: 4 << 10, delta.KindSBOM: 32 << 10,
	} {
		shared := make([]byte, size-size/16)
		added := make([]byte, size/16)
		rand.NewChaCha8([32]byte{seed, kind[0]}).Read(shared)
		own := rand.NewChaCha8([32]byte([]byte(images.DigestOf([]byte(string(kind) + string(version))).Hex())))
		own.Read(added)
		r.Parts[kind] = slices.Insert(shared, int(own.Uint64()%uint64(len(shared))), added...)
	}
	hasher := rootfs.NewHasher([]byte("salt of "+version), [16]byte{seed})
	hasher.Write(r.Parts[images.KindRoot])
	tree, err := hasher.Tree()
	if err != nil {
		t.Fatal(err)
	}
	var verity bytes.Buffer
	tree.WriteTo(&verity)
	r.Parts[images.KindVerity] = verity.Bytes()
	part := func(kind images.Kind) images.Part {
		return images.Part{Digest: images.DigestOf(r.Parts[kind]), Size: int64(len(r.Parts[kind]))}
	}
	d := r.Document
	d.RootHash = tree.RootHash()
	d.CommandLine = "roothash=" + tree.RootHash()
	d.Root = part(images.KindRoot)
	d.Verity = part(images.KindVerity)
	d.UKI = part(images.KindUKI)
	d.Loader = part(images.KindLoader)
	return r
}

// Publication returns the release as the builder would publish it.
func (r *Release) Publication(t testing.TB, key *ecdsa.PrivateKey) depot.Publication {
	t.Helper()
	p := depot.Publication{Document: r.Document, Parts: map[images.Kind]string{}, Signer: key,
		Attachments: map[string][]byte{images.MediaTypeSBOM: r.Parts[delta.KindSBOM], images.MediaTypeInToto: {'1'}}}
	dir := t.TempDir()
	for _, kind := range images.Kinds() {
		var content io.Reader = bytes.NewReader(r.Parts[kind])
		if kind.Compressed() {
			content = frame.Compress(content)
		}
		blob, err := io.ReadAll(content)
		p.Parts[kind] = filepath.Join(dir, string(kind))
		if err := errors.Join(err, os.WriteFile(p.Parts[kind], blob, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// Publish publishes the release.
func (r *Release) Publish(t testing.TB, to *depot.Depot, key *ecdsa.PrivateKey) *depot.Release {
	t.Helper()
	published, err := to.Publish(t.Context(), r.Publication(t, key))
	if err != nil {
		t.Fatal(err)
	}
	return published
}

// DeltaFrom returns the delta from base to the release, in memory.
func (r *Release) DeltaFrom(t testing.TB, base *Release) *delta.Delta {
	t.Helper()
	config, err := delta.NewConfig(delta.SchemaFor(base.Document), bytes.NewReader(r.Parts[images.KindVerity]))
	if err != nil {
		t.Fatal(err)
	}
	return &delta.Delta{Config: config, Target: r.Document,
		Patch: func(ctx context.Context, kind images.Kind) (io.ReadCloser, error) {
			var patch bytes.Buffer
			err := delta.Encode(ctx, config.Schema, &patch, base.Parts[kind], bytes.NewReader(r.Parts[kind]))
			return io.NopCloser(&patch), err
		}}
}

// WithInitrd replaces the UKI with one that has a compressed archive, and a compressed driver in that. All seeds give
// nearly the same content, which compresses to different bytes.
func (r *Release) WithInitrd(t testing.TB, seed byte) *Release {
	t.Helper()
	text := func(kind byte) []byte {
		random := rand.New(rand.NewChaCha8([32]byte{kind}))
		out := bytes.Repeat([]byte{seed}, int(seed))
		for range 50_000 {
			out = fmt.Appendf(out, "%d ", random.IntN(5000))
		}
		return out
	}
	encoder, err := frame.NewEncoder(1)
	if err != nil {
		t.Fatal(err)
	}
	uki := bytes.NewBufferString("kernel")
	archive, err := frame.NewArchiveWriter(uki)
	if err != nil {
		t.Fatal(err)
	}
	_, err = archive.Write(slices.Concat(text(1), encoder.EncodeAll(text(2), nil), []byte("trailer")))
	if err := errors.Join(err, archive.Close()); err != nil {
		t.Fatal(err)
	}
	uki.WriteString("signature")
	r.Parts[images.KindUKI] = uki.Bytes()
	r.Document.UKI = images.Part{Digest: images.DigestOf(uki.Bytes()), Size: int64(uki.Len())}
	return r
}
