package depot_test

import (
	"bytes"
	"crypto/ecdsa"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/images"
	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release"
	"roost/images/release/releasetest"
)

// TestProgram shares a compiled program through a directory and through a registry, among two who sign and one whom
// nobody trusts. Releases beside it are listed as before.
func TestProgram(t *testing.T) {
	text := bytes.Repeat([]byte("compiled "), 100_000)
	file := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
	key := strings.Repeat("ab", 32)
	ann := releasetest.Key(t)
	bob := releasetest.Key(t)
	eve := releasetest.Key(t)
	host, _ := newRegistry(t)
	for _, ref := range []string{
		"oci:" + filepath.Join(tempDir(t), "layout"),
		"docker://" + host,
		"docker://" + host + "/team/cache",
	} {
		d := depottest.Open(t, ref)
		read := func(key string, keys ...*ecdsa.PublicKey) ([]byte, error) {
			body, err := d.Program(t.Context(), key, keys)
			if err != nil {
				return nil, err
			}
			defer body.Close()
			return io.ReadAll(body)
		}
		if _, err := read(key, &ann.PublicKey); !errors.Is(err, depot.ErrNotFound) {
			t.Errorf("%s: before it is there: %v", ref, err)
		}
		for _, signer := range []*ecdsa.PrivateKey{ann, bob, ann} {
			if err := d.PutProgram(t.Context(), key, file, signer); err != nil {
				t.Fatal(err)
			}
		}
		for _, trusted := range []*ecdsa.PrivateKey{ann, bob} {
			if got, err := read(key, &eve.PublicKey, &trusted.PublicKey); err != nil || !bytes.Equal(got, text) {
				t.Errorf("%s: got %d bytes, %v", ref, len(got), err)
			}
		}
		if _, err := read(key, &eve.PublicKey); !errors.Is(err, release.ErrForeign) {
			t.Errorf("%s: who trusts neither gets %v", ref, err)
		}
		depottest.Publish(t, ref, imagestest.Release("edge", "1"), ann)
		if list, err := d.List(t.Context()); err != nil || len(list) != 1 || list[0].Name != "edge" {
			t.Errorf("%s: listed %+v, %v", ref, list, err)
		}
	}
}

// TestProgramSwapped: a signed program under the key of another is refused, and so is one with other bytes.
func TestProgramSwapped(t *testing.T) {
	signer := releasetest.Key(t)
	dir := filepath.Join(tempDir(t), "layout")
	d := depottest.Open(t, "oci:"+dir)
	file := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(file, []byte("old, with a fault"), 0o644); err != nil {
		t.Fatal(err)
	}
	old := strings.Repeat("01", 32)
	current := strings.Repeat("02", 32)
	if err := d.PutProgram(t.Context(), old, file, signer); err != nil {
		t.Fatal(err)
	}
	index := filepath.Join(dir, "index.json")
	text, err := os.ReadFile(index)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(index, bytes.ReplaceAll(text, []byte(old), []byte(current)), 0o644); err != nil {
		t.Fatal(err)
	}
	trusted := []*ecdsa.PublicKey{&signer.PublicKey}
	if _, err := d.Program(t.Context(), current, trusted); !errors.Is(err, release.ErrIdentity) {
		t.Errorf("under another key: %v", err)
	}
	if err := os.WriteFile(index, text, 0o644); err != nil {
		t.Fatal(err)
	}
	blobs, err := filepath.Glob(filepath.Join(dir, "blobs/sha256/*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, blob := range blobs {
		whole, err := os.ReadFile(blob)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.HasPrefix(whole, []byte("\x28\xb5\x2f\xfd")) { // zstd
			continue
		}
		whole[len(whole)-1] ^= 1
		if err := os.WriteFile(blob, whole, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	body, err := d.Program(t.Context(), old, trusted)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if got, err := io.ReadAll(body); !errors.Is(err, depot.ErrCorrupt) {
		t.Errorf("with other bytes: %q, %v", got, err)
	}
}

// TestProgramIsNoRelease: what the two signatures name is kept apart by the type of what is signed.
func TestProgramIsNoRelease(t *testing.T) {
	signer := releasetest.Key(t)
	trusted := []*ecdsa.PublicKey{&signer.PublicKey}
	a, err := release.BuildProgram("k", release.Descriptor{Digest: images.DigestOf(nil), Size: 1})
	if err != nil {
		t.Fatal(err)
	}
	signature, err := release.Sign(signer, release.ProgramName, images.DigestOf(a.Manifest))
	if err != nil {
		t.Fatal(err)
	}
	bundle := release.Bundle{Manifest: a.Manifest, Document: []byte("{}"), Signatures: []release.Signature{signature}}
	if _, err := release.Verify(bundle, release.Policy{Keys: trusted}); err == nil {
		t.Error("a program is taken for a release")
	}
	b := releasetest.Bundle(t, imagestest.Release(release.ProgramName, "1"), signer)
	if _, err := release.VerifyProgram(b.Manifest, b.Signatures, "1", trusted); err == nil {
		t.Error("a release is taken for a program")
	}
}
