package release

import (
	"fmt"
	"maps"
	"slices"

	"roost/images"
)

// Media types and annotations of a delta.
const (
	MediaTypeDelta       = "application/vnd.roost.delta.v1" // artifactType of the manifest
	mediaTypeDeltaConfig = "application/vnd.roost.delta.config.v1+json"
	mediaTypeDeltaLayer  = "application/vnd.roost.delta.layer.v1"

	annotationBase        = "vnd.roost.delta.base"
	annotationBaseVersion = "vnd.roost.delta.base.version"
	annotationPart        = "vnd.roost.delta.part"
)

// DeltaLayer is the maximum size of a delta's layer in bytes. A transfer repeats at most one layer after an
// interruption, even with a registry that cannot resume a blob.
const DeltaLayer = 4 << 20

// Delta is the manifest of a delta: an unsigned referrer of its target. Package delta defines the content of its blobs.
type Delta struct {
	Target      Descriptor
	Base        images.Digest  // manifest digest
	BaseVersion images.Version // version for messages only
	Config      Descriptor
	Patches     map[images.Kind][]Descriptor // the layers that form the patch of each part, in order
}

// Size returns the number of bytes in all layers.
func (d *Delta) Size() (size int64) {
	for _, layers := range d.Patches {
		for _, layer := range layers {
			size += layer.Size
		}
	}
	return size
}

// Encode returns the manifest. It uses only the Digest and Size of each descriptor. The output is deterministic.
func (d *Delta) Encode() ([]byte, error) {
	m := manifestJSON{
		SchemaVersion: 2, MediaType: MediaTypeManifest, ArtifactType: MediaTypeDelta,
		Config:      Descriptor{MediaType: mediaTypeDeltaConfig, Digest: d.Config.Digest, Size: d.Config.Size},
		Subject:     &Descriptor{MediaType: MediaTypeManifest, Digest: d.Target.Digest, Size: d.Target.Size},
		Annotations: map[string]string{annotationBase: string(d.Base), annotationBaseVersion: string(d.BaseVersion)},
	}
	for _, kind := range slices.Sorted(maps.Keys(d.Patches)) {
		for _, layer := range d.Patches[kind] {
			m.Layers = append(m.Layers, Descriptor{MediaType: mediaTypeDeltaLayer, Digest: layer.Digest,
				Size: layer.Size, Annotations: map[string]string{annotationPart: string(kind)}})
		}
	}
	return encode(m)
}

// ParseDelta parses the manifest of a delta.
func ParseDelta(data []byte) (*Delta, error) {
	d, err := parseDelta(data)
	if err != nil {
		return nil, fmt.Errorf("cannot parse delta manifest: %w", err)
	}
	return d, nil
}

func parseDelta(data []byte) (*Delta, error) {
	m, err := parse(data, MediaTypeDelta)
	if err != nil {
		return nil, err
	}
	// Earlier releases read a referrer with one layer into memory, and skip all others.
	if m.Subject == nil || len(m.Layers) < 2 {
		return nil, fmt.Errorf("want a subject and at least two layers")
	}
	d := &Delta{Target: *m.Subject, Config: m.Config, Patches: map[images.Kind][]Descriptor{}}
	d.Base, err = images.ParseDigest(m.Annotations[annotationBase])
	if err != nil {
		return nil, err
	}
	d.BaseVersion, err = images.ParseVersion(m.Annotations[annotationBaseVersion])
	if err != nil {
		return nil, err
	}
	if err := m.Config.validate(mediaTypeDeltaConfig, images.MaxDocument); err != nil {
		return nil, err
	}
	for _, layer := range m.Layers {
		if err := layer.validate(mediaTypeDeltaLayer, DeltaLayer); err != nil {
			return nil, err
		}
		kind := images.Kind(layer.Annotations[annotationPart])
		d.Patches[kind] = append(d.Patches[kind], layer)
	}
	return d, nil
}
