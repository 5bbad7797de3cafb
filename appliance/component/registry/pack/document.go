package pack

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"strings"

	"roost/images"
	"roost/images/release"
)

// document is an index or a manifest, of OCI or of Docker.
type document struct {
	SchemaVersion int     `json:"schemaVersion"`
	MediaType     string  `json:"mediaType"`
	ArtifactType  string  `json:"artifactType,omitempty"`
	Manifests     []entry `json:"manifests,omitempty"`
	Config        *entry  `json:"config,omitempty"`
	Layers        []entry `json:"layers,omitempty"`
}

// entry is a descriptor in a document.
type entry struct {
	Blob
	URLs     []string  `json:"urls,omitempty"`
	Platform *platform `json:"platform,omitempty"`
}

// manifest returns the blob of an entry that names a manifest or an index.
func (e entry) manifest() Blob { return Blob{MediaType: e.MediaType, Digest: e.Digest, Size: e.Size} }

// content returns the blob of an entry that names a configuration or a layer.
func (e entry) content() Blob { return Blob{Digest: e.Digest, Size: e.Size} }

func isIndex(mediaType string) bool {
	return mediaType == release.MediaTypeIndex || mediaType == mediaTypeDockerIndex
}

func isManifest(mediaType string) bool {
	return mediaType == release.MediaTypeManifest || mediaType == mediaTypeDockerManifest
}

// parseDocument also verifies the media type, which a registry repeats to everyone who pulls the digest.
func parseDocument(data []byte, mediaType string) (*document, error) {
	d := &document{}
	if err := json.Unmarshal(data, d); err != nil {
		return nil, invalidf("a manifest is not valid: %v", err)
	}
	switch {
	case d.SchemaVersion != 2 || !isIndex(mediaType) && !isManifest(mediaType):
		return nil, invalidf("the media type %.100q is not that of an OCI or Docker v2 manifest", mediaType)
	case d.mediaType() != mediaType || isManifest(mediaType) != (d.Config != nil):
		return nil, invalidf("a manifest does not have its media type %s", mediaType)
	}
	return d, nil
}

// mediaType returns the stated media type, or else the one of OCI that the fields imply.
func (d *document) mediaType() string {
	if d.Config == nil {
		return cmp.Or(d.MediaType, release.MediaTypeIndex)
	}
	return cmp.Or(d.MediaType, release.MediaTypeManifest)
}

// Describe returns the blob of a manifest or an index. It validates nothing.
func Describe(data []byte) Blob {
	d := &document{}
	_ = json.Unmarshal(data, d) // a draft reports what is wrong with it
	return Blob{MediaType: d.mediaType(), Digest: images.DigestOf(data), Size: int64(len(data))}
}

func (d *document) encode() []byte {
	data, _ := json.Marshal(d) // these types always encode
	return data
}

func checkBlob(b Blob) error {
	if _, err := images.ParseDigest(string(b.Digest)); err != nil || b.Size < 0 || b.Size > maxBlob {
		return invalidf("it lists a blob without a SHA-256 digest or a valid size")
	}
	return nil
}

// readSmall reads and verifies a blob that fits into memory.
func readSmall(b Blob, open func() io.ReadCloser) ([]byte, error) {
	if err := checkBlob(b); err != nil {
		return nil, err
	}
	if b.Size > images.MaxDocument {
		return nil, invalidf("its document %s is larger than %d bytes", b.Digest, images.MaxDocument)
	}
	content := verify(open(), b)
	defer content.Close()
	return io.ReadAll(content)
}

// platform is a part of an entry of an index, and of an image's configuration.
type platform struct {
	OS           string `json:"os"`
	Architecture string `json:"architecture"`
	Variant      string `json:"variant,omitempty"`
}

func (p platform) String() string {
	return withoutDefaultVariant(strings.TrimSuffix(p.OS+"/"+p.Architecture+"/"+p.Variant, "/"))
}

// withoutDefaultVariant normalizes a platform as containerd does.
func withoutDefaultVariant(text string) string {
	if strings.HasSuffix(text, "/amd64/v1") || strings.HasSuffix(text, "/arm64/v8") {
		return path.Dir(text)
	}
	return text
}

// InvalidError means that content has its digest, but is not a valid package. Another attempt would fail too.
type InvalidError struct{ reason string }

func (e *InvalidError) Error() string { return e.reason }

func invalidf(format string, args ...any) error { return &InvalidError{fmt.Sprintf(format, args...)} }
