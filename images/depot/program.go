package depot

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"

	"roost/images"
	"roost/images/release"
)

// programTag returns the tag of a compiled program. It has the form of an attachment tag, so release listings omit it.
func programTag(key string) string { return "sha256-" + key + ".program" }

// programs returns the repository for compiled programs: that of the reference, or a dedicated one.
func (d *Depot) programs() string {
	if d.reference.Repository != "" {
		return d.reference.Repository
	}
	return release.ProgramName
}

// Program streams the compiled program with the given key, the hexadecimal digest of its build inputs. It returns
// release.ErrForeign if none of keys signed the program, and ErrNotFound if it is missing. The reader returns io.EOF
// only if all bytes match the signed digest.
func (d *Depot) Program(ctx context.Context, key string, keys []*ecdsa.PublicKey) (io.ReadCloser, error) {
	body, err := d.program(ctx, key, keys)
	if err != nil {
		return nil, fmt.Errorf("cannot read program %s in %s: %w", key, d, err)
	}
	return body, nil
}

func (d *Depot) program(ctx context.Context, key string, keys []*ecdsa.PublicKey) (io.ReadCloser, error) {
	blob, err := d.findProgram(ctx, key, keys)
	if err != nil {
		return nil, err
	}
	body := d.stream(ctx, d.programs(), blob)
	decoder, err := zstd.NewReader(
		body,
		zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(maxWindow),
	)
	if err != nil {
		return nil, errors.Join(err, body.Close())
	}
	return programReader{&decompressor{decoder, body}}, nil
}

type programReader struct{ *decompressor }

// Read drains the transfer before it returns io.EOF, because the digest is checked at the end.
func (r programReader) Read(p []byte) (int, error) {
	n, err := r.decompressor.Read(p)
	if err == io.EOF {
		if _, failed := io.Copy(io.Discard, r.body); failed != nil {
			err = failed
		}
	}
	return n, err
}

func (r programReader) Close() error {
	r.Decoder.Close()
	return r.body.Close()
}

// findProgram returns the blob of a program that one of the keys has signed.
func (d *Depot) findProgram(ctx context.Context, key string, keys []*ecdsa.PublicKey) (release.Descriptor, error) {
	manifest, err := d.storage.manifest(ctx, d.programs(), programTag(key))
	if err != nil {
		return release.Descriptor{}, err
	}
	r := &Release{Manifest: &release.Manifest{Digest: images.DigestOf(manifest)}, repository: d.programs()}
	signatures, err := d.signatures(ctx, r)
	if err != nil {
		return release.Descriptor{}, err
	}
	return release.VerifyProgram(manifest, signatures, key, keys)
}

// PutProgram signs a compiled program and stores it under its key. It does nothing if signer has already signed one.
func (d *Depot) PutProgram(ctx context.Context, key, file string, signer crypto.Signer) error {
	if err := d.putProgram(ctx, key, file, signer); err != nil {
		return fmt.Errorf("cannot put program %s into %s: %w", key, d, err)
	}
	return nil
}

func (d *Depot) putProgram(ctx context.Context, key, file string, signer crypto.Signer) error {
	w, ok := d.storage.(writer)
	if !ok {
		return ErrReadOnly
	}
	public, ok := signer.Public().(*ecdsa.PublicKey)
	if !ok {
		return fmt.Errorf("want an ECDSA key, got %T", signer.Public())
	}
	if _, err := d.findProgram(ctx, key, []*ecdsa.PublicKey{public}); err == nil {
		return nil
	}
	packed, err := compressed(file)
	if err != nil {
		return err
	}
	defer os.Remove(packed)
	digest, size, err := digestFile(packed)
	if err != nil {
		return err
	}
	blob := release.Descriptor{Digest: digest, Size: size}
	a, err := release.BuildProgram(key, blob)
	if err != nil {
		return err
	}
	if err := w.putBlob(ctx, d.programs(), blob, openFile(packed)); err != nil {
		return err
	}
	manifest := images.DigestOf(a.Manifest)
	if err := putAttachment(ctx, w, d.programs(), string(manifest), a); err != nil {
		return err
	}
	p := Publication{Document: &images.Release{Name: release.ProgramName}, Signer: signer}
	signature, err := p.sign(manifest)
	if err != nil {
		return err
	}
	if err := d.attachSignature(ctx, w, d.programs(), p, manifest, signature); err != nil {
		return err
	}
	return w.putManifest(ctx, d.programs(), programTag(key), release.MediaTypeManifest, a.Manifest)
}

// compressed compresses file into a temporary file and returns its path. The output is deterministic, so different
// signers sign the same digest.
func compressed(file string) (path string, err error) {
	in, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer in.Close()
	out, err := os.CreateTemp("", "roost-program-")
	if err != nil {
		return "", err
	}
	encoder, err := zstd.NewWriter(out, zstd.WithEncoderConcurrency(1))
	if err == nil {
		_, err = io.Copy(encoder, in)
		err = errors.Join(err, encoder.Close())
	}
	if err = errors.Join(err, out.Close()); err != nil {
		return "", errors.Join(err, os.Remove(out.Name()))
	}
	return out.Name(), nil
}
