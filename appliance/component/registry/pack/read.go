package pack

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"roost/images"
	"roost/images/release"
)

// Source has packages. A depot is one, in any of its forms.
type Source interface {
	// Manifest returns the index of a package by its digest.
	Manifest(ctx context.Context, repository, reference string) ([]byte, error)
	// Blob returns any other part of a package, also a manifest, from an offset. Its reader reports all errors.
	Blob(ctx context.Context, repository string, b Blob, offset int64) io.ReadCloser
}

var imagePattern = regexp.MustCompile(`^[a-z0-9.:-]+/[a-z0-9._/-]+(?::\w[\w.-]{0,127}|@sha256:[0-9a-f]{64})$`)

const maxImageName = 400 // bytes

// Read reads and verifies the documents of a package, but neither its chart nor its layers. It accepts any name if ref
// has none. The error is an [*InvalidError] unless the source has failed.
func Read(ctx context.Context, from Source, ref Ref) (*Package, error) {
	p, err := read(ctx, from, ref)
	if err != nil {
		return nil, fmt.Errorf("cannot read package %s: %w", strings.TrimPrefix(ref.String(), "@"), err)
	}
	return p, nil
}

func read(ctx context.Context, from Source, ref Ref) (*Package, error) {
	data, err := from.Manifest(ctx, ref.Repository(), string(ref.Digest))
	if err != nil {
		return nil, err
	}
	if images.DigestOf(data) != ref.Digest {
		return nil, damaged(ref.Digest)
	}
	index, err := parseDocument(data, release.MediaTypeIndex)
	switch {
	case err != nil || index.ArtifactType != ArtifactType || len(index.Manifests) == 0:
		return nil, invalidf("it is not a package; create one with roost app pack")
	case len(index.Manifests) > 1+maxImages:
		return nil, invalidf("it has more than %d images", maxImages)
	}
	r := &reader{from: from, repository: ref.Repository(), sizes: map[images.Digest]int64{}}
	p := &Package{Digest: ref.Digest, Index: data}
	p.Chart, p.ChartBlobs, err = r.chart(ctx, index.Manifests[0])
	if err != nil {
		return nil, err
	}
	if ref.Name != "" && ref.Name != p.Chart.Name {
		return nil, invalidf("its name is %s", p.Chart.Name)
	}
	for _, e := range index.Manifests[1:] {
		i, err := r.image(ctx, e)
		if err != nil {
			return nil, fmt.Errorf("image %.400q: %w", e.Annotations[annotationName], err)
		}
		if len(p.Images) > 0 && p.Images[len(p.Images)-1].Name >= i.Name {
			return nil, invalidf("its image %s is repeated or out of order", i.Name)
		}
		p.Images = append(p.Images, i)
	}
	return p, nil
}

// reader reads the documents of one package, within its limits.
type reader struct {
	from       Source
	repository string

	sizes     map[images.Digest]int64 // sizes of the blobs so far
	blobs     int                     // number of entries so far
	documents int64                   // bytes that were read
}

// count checks a blob against the limits, and against the others.
func (r *reader) count(b Blob) error {
	if err := checkBlob(b); err != nil {
		return err
	}
	if size, ok := r.sizes[b.Digest]; ok && size != b.Size {
		return invalidf("it lists blob %s with two sizes", b.Digest)
	}
	r.sizes[b.Digest] = b.Size
	r.blobs++
	if r.blobs > maxBlobs {
		return invalidf("it has more than %d blobs", maxBlobs)
	}
	return nil
}

func (r *reader) load(ctx context.Context, b Blob) ([]byte, error) {
	r.documents += b.Size
	if r.documents > maxDocuments {
		return nil, invalidf("its manifests have more than %d bytes", maxDocuments)
	}
	return readSmall(b, func() io.ReadCloser { return r.from.Blob(ctx, r.repository, b, 0) })
}

func (r *reader) document(ctx context.Context, b Blob) (*document, error) {
	if err := r.count(b); err != nil {
		return nil, err
	}
	data, err := r.load(ctx, b)
	if err != nil {
		return nil, err
	}
	return parseDocument(data, b.MediaType)
}

// manifest returns a manifest, and its blobs: itself, its configuration and its layers.
func (r *reader) manifest(ctx context.Context, b Blob) (*document, []Blob, error) {
	if !isManifest(b.MediaType) {
		return nil, nil, invalidf("the media type %.100q is not that of an OCI or Docker v2 manifest", b.MediaType)
	}
	m, err := r.document(ctx, b)
	if err != nil {
		return nil, nil, err
	}
	blobs := []Blob{b}
	for _, e := range slices.Concat([]entry{*m.Config}, m.Layers) {
		if len(e.URLs) > 0 {
			return nil, nil, invalidf("it has a layer that nodes would download from another server")
		}
		if err := r.count(e.content()); err != nil {
			return nil, nil, err
		}
		blobs = append(blobs, e.content())
	}
	return m, blobs, nil
}

// chartConfig is the part of Chart.yaml that the configuration of a chart's manifest has.
type chartConfig struct {
	Name       string `json:"name"`
	Version    string `json:"version"`
	AppVersion string `json:"appVersion,omitempty"`
}

func (r *reader) chart(ctx context.Context, e entry) (Chart, []Blob, error) {
	m, blobs, err := r.manifest(ctx, e.manifest())
	switch {
	case err != nil:
		return Chart{}, nil, err
	case m.Config.MediaType != mediaTypeChartConfig || len(m.Layers) != 1 || m.Layers[0].MediaType != mediaTypeChart:
		return Chart{}, nil, invalidf("its first manifest is not that of a Helm chart")
	case m.Layers[0].Size > MaxChart:
		return Chart{}, nil, invalidf("its chart is larger than %d MiB", MaxChart>>20)
	}
	data, err := r.load(ctx, m.Config.content())
	if err != nil {
		return Chart{}, nil, err
	}
	var c chartConfig
	if err := json.Unmarshal(data, &c); err != nil {
		return Chart{}, nil, invalidf("the configuration of its chart is not valid: %v", err)
	}
	chart := Chart{c.Name, c.Version, c.AppVersion, m.Layers[0].Digest, m.Layers[0].Size}
	return chart, blobs, chart.Check()
}

// Check returns an error unless a package can have the name and the versions of the chart.
func (c Chart) Check() error {
	isText := func(s string) bool {
		return len(s) <= maxText && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
	}
	switch {
	case !isName(c.Name):
		return invalidf("the name of the chart, %.140q, must consist of lower-case letters, digits and hyphens", c.Name)
	case c.Version == "" || !isText(c.Version) || !isText(c.AppVersion):
		return invalidf("the chart needs a version, and each of its versions must be a line of at most %d bytes", maxText)
	}
	return nil
}

func (r *reader) image(ctx context.Context, e entry) (i Image, err error) {
	i = Image{Name: e.Annotations[annotationName], Digest: e.Digest, Extra: e.Annotations[annotationExtra] == "true"}
	_, pinned, _ := strings.Cut(i.Name, "@")
	switch {
	case len(i.Name) > maxImageName || !imagePattern.MatchString(i.Name) || strings.HasPrefix(i.Name, RepositoryPrefix):
		return i, invalidf("that is not a valid name")
	case pinned != "" && pinned != string(i.Digest):
		return i, invalidf("it has another digest")
	case isIndex(e.MediaType):
		i.Blobs, err = r.platforms(ctx, e)
	default:
		_, i.Blobs, err = r.manifest(ctx, e.manifest())
	}
	i.Blobs = distinct(i.Blobs)
	return i, err
}

// platforms returns an index, and the blobs of those of its platforms that the package has.
func (r *reader) platforms(ctx context.Context, e entry) ([]Blob, error) {
	index, err := r.document(ctx, e.manifest())
	if err != nil {
		return nil, err
	}
	all := []Blob{e.manifest()}
	for digest := range strings.SplitSeq(e.Annotations[annotationManifests], ",") {
		at := slices.IndexFunc(index.Manifests, func(child entry) bool { return string(child.Digest) == digest })
		if at < 0 {
			return nil, invalidf("its index does not list the manifest %.80q", digest)
		}
		_, blobs, err := r.manifest(ctx, index.Manifests[at].manifest())
		if err != nil {
			return nil, err
		}
		all = append(all, blobs...)
	}
	return all, nil
}
