package release

import (
	"crypto/ecdsa"
	"errors"
	"fmt"

	"roost/images"
)

// MediaTypeProgram is the media type of a compiled program: a zstd-compressed ELF file.
const MediaTypeProgram = "application/vnd.roost.program.v1+zstd"

// ProgramName replaces the release name in signatures of compiled programs.
const ProgramName = "programs"

// ErrForeign is returned for a compiled program that no trusted key has signed.
var ErrForeign = errors.New("no trusted key has signed it")

// BuildProgram returns the manifest of a compiled program. key identifies all build inputs. It is covered by the
// signature, so one program cannot be substituted for another.
func BuildProgram(key string, blob Descriptor) (*Attachment, error) {
	empty := []byte("{}")
	m := manifestJSON{
		SchemaVersion: 2, MediaType: MediaTypeManifest, ArtifactType: MediaTypeProgram,
		Config:      Descriptor{MediaType: mediaTypeEmpty, Digest: images.DigestOf(empty), Size: int64(len(empty))},
		Layers:      []Descriptor{{MediaType: MediaTypeProgram, Digest: blob.Digest, Size: blob.Size}},
		Annotations: map[string]string{annotationTitle: key},
	}
	data, err := encode(m)
	if err != nil {
		return nil, fmt.Errorf("cannot build manifest of program: %w", err)
	}
	return &Attachment{Manifest: data, Blobs: map[images.Digest][]byte{m.Config.Digest: empty}}, nil
}

// VerifyProgram returns the blob of the program with that key, if one of keys signed its manifest.
func VerifyProgram(manifest []byte, signatures []Signature, key string, keys []*ecdsa.PublicKey) (Descriptor, error) {
	policy := Policy{Keys: keys, Name: ProgramName}
	if _, _, err := verifySignatures(images.DigestOf(manifest), signatures, policy); err != nil {
		return Descriptor{}, ErrForeign
	}
	m, err := parse(manifest, MediaTypeProgram)
	if err != nil {
		return Descriptor{}, fmt.Errorf("cannot parse manifest of program: %w", err)
	}
	if m.Annotations[annotationTitle] != key || len(m.Layers) != 1 {
		return Descriptor{}, fmt.Errorf("%w: it is program %s", ErrIdentity, shorten(m.Annotations[annotationTitle]))
	}
	return m.Layers[0], m.Layers[0].validate(MediaTypeProgram, maxBlob)
}
