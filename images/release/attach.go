package release

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"roost/images"
)

// Media types and annotation of cosign's signature attachment.
const (
	mediaTypeSimpleSigning = "application/vnd.dev.cosign.simplesigning.v1+json"
	mediaTypeImageConfig   = "application/vnd.oci.image.config.v1+json"
	mediaTypeEmpty         = "application/vnd.oci.empty.v1+json"
	annotationSignature    = "dev.cosignproject.cosign/signature"
)

// maxSignatures limits the number of signatures of a release, and maxPayload the size of a payload in bytes.
const (
	maxSignatures = 64
	maxPayload    = 64 << 10
)

// SignatureTag returns the tag under which a registry holds the signatures of a manifest.
func SignatureTag(manifest images.Digest) string { return "sha256-" + manifest.Hex() + ".sig" }

// ReferrersTag returns the fallback tag of a manifest's referrers index (OCI distribution-spec 1.1, for registries
// without the referrers API).
func ReferrersTag(manifest images.Digest) string { return "sha256-" + manifest.Hex() }

// Attachment is a manifest attached to a release, with its small blobs (config and payloads) keyed by digest.
type Attachment struct {
	Manifest []byte
	Blobs    map[images.Digest][]byte
}

// BuildSignatures returns cosign's attachment for signatures.
func BuildSignatures(signatures []Signature) (*Attachment, error) {
	if len(signatures) == 0 || len(signatures) > maxSignatures {
		return nil, fmt.Errorf("cannot build signature attachment: want 1 to %d signatures, got %d",
			maxSignatures, len(signatures))
	}
	type history struct{} // cosign's readers count one entry per layer
	config := struct {
		Architecture string    `json:"architecture"`
		OS           string    `json:"os"`
		Config       struct{}  `json:"config"`
		History      []history `json:"history"`
		RootFS       struct {
			Type    string          `json:"type"`
			DiffIDs []images.Digest `json:"diff_ids"`
		} `json:"rootfs"`
	}{}
	config.RootFS.Type = "layers"
	m := manifestJSON{SchemaVersion: 2, MediaType: MediaTypeManifest}
	a := &Attachment{Blobs: map[images.Digest][]byte{}}
	for _, s := range signatures {
		digest := images.DigestOf(s.Payload)
		a.Blobs[digest] = s.Payload
		config.History = append(config.History, history{})
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, digest)
		m.Layers = append(m.Layers, Descriptor{
			MediaType: mediaTypeSimpleSigning, Digest: digest, Size: int64(len(s.Payload)),
			Annotations: map[string]string{annotationSignature: base64.StdEncoding.EncodeToString(s.Bytes)},
		})
	}
	configData, err := encode(config)
	if err != nil {
		return nil, fmt.Errorf("cannot build signature attachment: %w", err)
	}
	m.Config = Descriptor{MediaType: mediaTypeImageConfig, Digest: images.DigestOf(configData),
		Size: int64(len(configData))}
	a.Blobs[m.Config.Digest] = configData
	a.Manifest, err = encode(m)
	if err != nil {
		return nil, fmt.Errorf("cannot build signature attachment: %w", err)
	}
	return a, nil
}

// ParseSignatures parses a signature attachment. It calls read to fetch each payload and verifies the digest of the
// result. It skips layers of other media types.
func ParseSignatures(manifest []byte, read func(Descriptor) ([]byte, error)) ([]Signature, error) {
	m, err := parse(manifest, "")
	if err != nil {
		return nil, fmt.Errorf("cannot parse signature attachment: %w", err)
	}
	if len(m.Layers) > maxSignatures {
		return nil, fmt.Errorf("cannot parse signature attachment: %d signatures, limit %d",
			len(m.Layers), maxSignatures)
	}
	var signatures []Signature
	for i, layer := range m.Layers {
		if layer.MediaType != mediaTypeSimpleSigning {
			continue
		}
		if err := layer.validate(mediaTypeSimpleSigning, maxPayload); err != nil {
			return nil, fmt.Errorf("cannot parse signature attachment: layer %d: %w", i, err)
		}
		signature, err := base64.StdEncoding.DecodeString(layer.Annotations[annotationSignature])
		if err != nil {
			return nil, fmt.Errorf("cannot parse signature attachment: layer %d: %w", i, err)
		}
		data, err := read(layer)
		if err != nil {
			return nil, fmt.Errorf("cannot read signature payload: %w", err)
		}
		if got := images.DigestOf(data); got != layer.Digest {
			return nil, fmt.Errorf("cannot parse signature attachment: %w: payload is %s, want %s",
				ErrTampered, got, layer.Digest)
		}
		signatures = append(signatures, Signature{Payload: data, Bytes: signature})
	}
	return signatures, nil
}

// BuildReferrer returns the manifest that attaches a document (SBOM, provenance) of the given media type to subject.
func BuildReferrer(subject Descriptor, mediaType string, document []byte) (*Attachment, error) {
	empty := []byte("{}")
	subject = Descriptor{MediaType: subject.MediaType, Digest: subject.Digest, Size: subject.Size}
	m := manifestJSON{
		SchemaVersion: 2, MediaType: MediaTypeManifest, ArtifactType: mediaType,
		Config:  Descriptor{MediaType: mediaTypeEmpty, Digest: images.DigestOf(empty), Size: int64(len(empty))},
		Layers:  []Descriptor{{MediaType: mediaType, Digest: images.DigestOf(document), Size: int64(len(document))}},
		Subject: &subject,
	}
	data, err := encode(m)
	if err != nil {
		return nil, fmt.Errorf("cannot build referrer: %w", err)
	}
	return &Attachment{Manifest: data, Blobs: map[images.Digest][]byte{m.Config.Digest: empty,
		m.Layers[0].Digest: document}}, nil
}

// ParseReferrer parses a manifest from BuildReferrer and returns its subject and the attached document.
func ParseReferrer(manifest []byte) (subject, document Descriptor, err error) {
	m := new(manifestJSON)
	if err := images.DecodeJSON(manifest, m); err != nil {
		return subject, document, fmt.Errorf("cannot parse referrer: %w", err)
	}
	if m.MediaType != MediaTypeManifest || m.Subject == nil || len(m.Layers) != 1 {
		return subject, document, fmt.Errorf("cannot parse referrer: want a manifest with a subject and one layer")
	}
	for _, d := range []Descriptor{*m.Subject, m.Layers[0]} {
		if err := d.validate(d.MediaType, maxBlob); err != nil {
			return subject, document, fmt.Errorf("cannot parse referrer: %w", err)
		}
	}
	return *m.Subject, m.Layers[0], nil
}

// Index is an OCI image index: the contents of a layout directory, or the referrers of a manifest.
type Index struct {
	Manifests []Descriptor
}

// Encode returns the index as JSON.
func (x Index) Encode() ([]byte, error) {
	manifests := x.Manifests
	if manifests == nil {
		manifests = []Descriptor{} // the specification requires the list even if it is empty
	}
	return encode(struct {
		SchemaVersion int          `json:"schemaVersion"`
		MediaType     string       `json:"mediaType"`
		Manifests     []Descriptor `json:"manifests"`
	}{2, MediaTypeIndex, manifests})
}

// ParseIndex reads an OCI image index.
func ParseIndex(data []byte) (Index, error) {
	var x struct {
		SchemaVersion int          `json:"schemaVersion"`
		MediaType     string       `json:"mediaType"`
		Manifests     []Descriptor `json:"manifests"`
	}
	if err := images.DecodeJSON(data, &x); err != nil {
		return Index{}, fmt.Errorf("cannot parse index: %w", err)
	}
	if x.SchemaVersion != 2 || (x.MediaType != "" && x.MediaType != MediaTypeIndex) {
		return Index{}, fmt.Errorf("cannot parse index: schema version %d, media type %q", x.SchemaVersion, x.MediaType)
	}
	for _, d := range x.Manifests {
		if _, err := images.ParseDigest(string(d.Digest)); err != nil {
			return Index{}, fmt.Errorf("cannot parse index: %w", err)
		}
		if d.Size < 0 {
			return Index{}, fmt.Errorf("cannot parse index: size of %s is %d", d.Digest, d.Size)
		}
	}
	return Index{Manifests: x.Manifests}, nil
}

// Blobs returns the config and layers of any OCI image manifest, that is, the blobs to copy with it. It omits
// non-distributable layers, which by definition are stored elsewhere.
func Blobs(manifest []byte) ([]Descriptor, error) {
	m := new(manifestJSON)
	if err := images.DecodeJSON(manifest, m); err != nil {
		return nil, fmt.Errorf("cannot parse manifest: %w", err)
	}
	if m.SchemaVersion != 2 || m.Config.Digest == "" {
		return nil, fmt.Errorf("cannot parse manifest: want an OCI image manifest")
	}
	blobs := append([]Descriptor{m.Config}, m.Layers...)
	blobs = slices.DeleteFunc(blobs,
		func(d Descriptor) bool { return strings.Contains(d.MediaType, ".nondistributable.") })
	for _, d := range blobs {
		if _, err := images.ParseDigest(string(d.Digest)); err != nil {
			return nil, fmt.Errorf("cannot parse manifest: %w", err)
		}
		if d.Size < 0 || d.Size > maxBlob {
			return nil, fmt.Errorf("cannot parse manifest: blob %s has %d bytes, limit %d", d.Digest,
				d.Size, int64(maxBlob))
		}
	}
	return blobs, nil
}
