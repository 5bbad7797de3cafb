package pack

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"roost/images"
	"roost/images/depot"
	"roost/images/release"
)

// Origin is an image in a registry or in an archive.
type Origin struct {
	Root Blob // its manifest or index
	// Open returns any of its blobs from an offset. Its reader reports all errors.
	Open func(ctx context.Context, b Blob, offset int64) io.ReadCloser
}

// Draft assembles a package, and is then its [Source]. It keeps documents in memory, and reads layers on demand.
type Draft struct {
	chart   entry
	images  map[string]entry // entries by the name of their image
	memory  map[images.Digest][]byte
	origins map[images.Digest]Origin // origins of layers
}

// NewDraft begins a package. It uses only the name and the versions of the chart, and its archive.
func NewDraft(c Chart, archive []byte) *Draft {
	d := &Draft{
		images: map[string]entry{}, memory: map[images.Digest][]byte{}, origins: map[images.Digest]Origin{},
	}
	text, _ := json.Marshal(chartConfig{c.Name, c.Version, c.AppVersion}) // this type always encodes
	manifest := document{
		SchemaVersion: 2, MediaType: release.MediaTypeManifest,
		Config: new(d.keep(mediaTypeChartConfig, text)), Layers: []entry{d.keep(mediaTypeChart, archive)},
	}
	d.chart = d.keep(manifest.MediaType, manifest.encode())
	return d
}

func (d *Draft) keep(mediaType string, data []byte) entry {
	b := Blob{MediaType: mediaType, Digest: images.DigestOf(data), Size: int64(len(data))}
	d.memory[b.Digest] = data
	return entry{Blob: b}
}

// AddImage adds platforms of an image, such as linux/amd64. It uses only the fields Name and Extra of i.
func (d *Draft) AddImage(ctx context.Context, i Image, from Origin, platforms []string) error {
	root := entry{Blob: from.Root}.manifest()
	candidates := []entry{{Blob: root}}
	if isIndex(root.MediaType) {
		index, err := d.load(ctx, from, root)
		if err != nil {
			return err
		}
		candidates = index.Manifests
	}
	var packed []string
	for _, want := range platforms {
		b, err := d.choose(ctx, from, candidates, withoutDefaultVariant(want))
		if err != nil {
			return err
		}
		m, err := d.load(ctx, from, b)
		if err != nil {
			return fmt.Errorf("cannot read its platform %s: %w", want, err)
		}
		for _, e := range append(m.Layers, *m.Config) {
			d.origins[e.Digest] = from
		}
		packed = append(packed, string(b.Digest))
	}
	root.Annotations = map[string]string{annotationName: i.Name}
	if i.Extra {
		root.Annotations[annotationExtra] = "true"
	}
	if isIndex(root.MediaType) {
		slices.Sort(packed)
		root.Annotations[annotationManifests] = strings.Join(slices.Compact(packed), ",")
	}
	d.images[i.Name] = entry{Blob: root}
	return nil
}

// choose returns the manifest that a node of a platform would pull, which is the first that matches.
func (d *Draft) choose(ctx context.Context, from Origin, candidates []entry, want string) (Blob, error) {
	var others []string
	for _, e := range candidates {
		if !isManifest(e.MediaType) {
			continue
		}
		p, err := d.platformOf(ctx, from, e)
		if err != nil {
			return Blob{}, err
		}
		if p.String() == want {
			return e.manifest(), nil
		}
		if p.OS != "" && p.OS != "unknown" { // that of an attestation
			others = append(others, p.String())
		}
	}
	if others == nil {
		return Blob{}, invalidf("it is not a container image in the format of OCI or Docker v2")
	}
	return Blob{}, invalidf("it is for %.200q, not for %s; build it for that, or choose with --platform",
		strings.Join(others, ", "), want)
}

func (d *Draft) platformOf(ctx context.Context, from Origin, e entry) (p platform, err error) {
	if e.Platform != nil {
		return *e.Platform, nil
	}
	m, err := d.load(ctx, from, e.manifest())
	if err != nil {
		return p, err
	}
	data, err := d.fetch(ctx, from, m.Config.content())
	_ = json.Unmarshal(data, &p) // the configuration of another artifact has no platform
	return p, err
}

func (d *Draft) load(ctx context.Context, from Origin, b Blob) (*document, error) {
	data, err := d.fetch(ctx, from, b)
	if err != nil {
		return nil, err
	}
	return parseDocument(data, b.MediaType)
}

func (d *Draft) fetch(ctx context.Context, from Origin, b Blob) ([]byte, error) {
	if data, ok := d.memory[b.Digest]; ok {
		return data, nil
	}
	data, err := readSmall(b, func() io.ReadCloser { return from.Open(ctx, b, 0) })
	if err == nil {
		d.memory[b.Digest] = data
	}
	return data, err
}

// Finish returns the package.
func (d *Draft) Finish(ctx context.Context) (*Package, error) {
	index := document{
		SchemaVersion: 2, MediaType: release.MediaTypeIndex, ArtifactType: ArtifactType, Manifests: []entry{d.chart},
	}
	for _, name := range slices.Sorted(maps.Keys(d.images)) {
		index.Manifests = append(index.Manifests, d.images[name])
	}
	root := d.keep(index.MediaType, index.encode())
	return read(ctx, d, Ref{Digest: root.Digest})
}

// Manifest implements [Source].
func (d *Draft) Manifest(_ context.Context, _, reference string) ([]byte, error) {
	data, ok := d.memory[images.Digest(reference)]
	if !ok {
		return nil, depot.ErrNotFound
	}
	return data, nil
}

// Blob implements [Source].
func (d *Draft) Blob(ctx context.Context, _ string, b Blob, offset int64) io.ReadCloser {
	if data, ok := d.memory[b.Digest]; ok {
		return io.NopCloser(bytes.NewReader(data[min(offset, int64(len(data))):]))
	}
	if from, ok := d.origins[b.Digest]; ok {
		return from.Open(ctx, b, offset)
	}
	return Failure(fmt.Errorf("blob %s is missing: %w", b.Digest, depot.ErrNotFound))
}
