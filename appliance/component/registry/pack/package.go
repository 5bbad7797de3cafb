// Package pack is the format of an application's package: a Helm chart and its container images.
//
// A package is one OCI index, whose digest identifies the version. It lists the chart's manifest, with Helm's own media
// types, and then the images. The entry of an image has the name by which the chart refers to it. An image keeps its
// upstream digest, so the package may have only some platforms of a multi-platform index. The entry lists those.
//
// Promises: the digest determines every blob, so a [Source] needs no trust; the same inputs give the same digest; the
// number and the size of all documents are limited; the package does no I/O except through its arguments.
//
// Rejected: one archive with everything, of which a new version would cross the uplink entirely; rewriting an index to
// its packed platforms, which would change the digest that a chart or a signature names.
package pack

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"roost/images"
	"roost/images/release"
)

// Media types and annotations. Frozen: stored.
const (
	ArtifactType = "application/vnd.roost.package.v1"

	mediaTypeChartConfig    = "application/vnd.cncf.helm.config.v1+json"
	mediaTypeChart          = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
	mediaTypeDockerIndex    = "application/vnd.docker.distribution.manifest.list.v2+json"
	mediaTypeDockerManifest = "application/vnd.docker.distribution.manifest.v2+json"

	annotationName      = "vnd.roost.package.image"     // the name of an image
	annotationExtra     = "vnd.roost.package.extra"     // "true" for [Image.Extra]
	annotationManifests = "vnd.roost.package.manifests" // digests of the packed platforms of an index, with commas
)

// Limits of a package.
const (
	MaxChart = 20 << 20 // bytes of the compressed chart

	maxImages    = 100
	maxBlobs     = 5000     // blobs of all images, where a shared one counts for each
	maxBlob      = 64 << 30 // bytes
	maxDocuments = 32 << 20 // bytes of all manifests
	maxText      = 128      // bytes of a chart's name or version
)

// RepositoryPrefix precedes the name of a package in its repository. No image has this registry. Frozen: stored.
const RepositoryPrefix = "roost.invalid/packages/"

var namePattern = regexp.MustCompile(`^[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*$`)

// Ref identifies a package. Its text is NAME@DIGEST.
type Ref struct {
	Name   string // name of the chart
	Digest images.Digest
}

// ParseRef reads the text of a [Ref].
func ParseRef(text string) (Ref, error) {
	name, rest, _ := strings.Cut(text, "@")
	digest, err := images.ParseDigest(rest)
	if err != nil || !isName(name) {
		return Ref{}, fmt.Errorf("%.240q is not a package such as feeds@sha256:…, which roost app pack prints", text)
	}
	return Ref{name, digest}, nil
}

func isName(name string) bool { return len(name) <= maxText && namePattern.MatchString(name) }

func (r Ref) String() string { return r.Name + "@" + string(r.Digest) }

// Repository returns the repository of the package in a site's registry and in a depot.
func (r Ref) Repository() string { return RepositoryPrefix + r.Name }

// Blob is a manifest, an index, a configuration or a layer. Only the first two have a media type.
type Blob = release.Descriptor

// Package describes a package.
type Package struct {
	Digest images.Digest
	Chart  Chart
	Images []Image // sorted by name
	Index  []byte  // the document that has the digest
	// ChartBlobs has the chart's manifest, its configuration and its archive.
	ChartBlobs []Blob
}

// Chart is the Helm chart of a package.
type Chart struct {
	Name, Version, AppVersion string

	Blob images.Digest // digest of its archive, a tar file with gzip
	Size int64         // bytes of its archive
}

// Image is a container image of a package.
type Image struct {
	Name   string        // name as registry.ParseName normalizes it
	Digest images.Digest // digest of its manifest or index
	Extra  bool          // the operator has named it, because the chart's pods do not
	Blobs  []Blob        // its manifest or index, and then what the package has of its content
}

// Ref returns the reference to the package.
func (p *Package) Ref() Ref { return Ref{p.Chart.Name, p.Digest} }

// Root returns the descriptor of the package's index.
func (p *Package) Root() Blob {
	return Blob{MediaType: release.MediaTypeIndex, Digest: p.Digest, Size: int64(len(p.Index))}
}

// Blobs returns each blob once, except the package's index.
func (p *Package) Blobs() []Blob {
	all := slices.Clone(p.ChartBlobs)
	for _, i := range p.Images {
		all = append(all, i.Blobs...)
	}
	return distinct(all)
}

// Size returns the bytes of [Package.Blobs].
func (p *Package) Size() (bytes int64) {
	for _, b := range p.Blobs() {
		bytes += b.Size
	}
	return bytes
}

func distinct(blobs []Blob) (out []Blob) {
	seen := map[images.Digest]bool{}
	for _, b := range blobs {
		if !seen[b.Digest] {
			seen[b.Digest] = true
			out = append(out, b)
		}
	}
	return out
}
