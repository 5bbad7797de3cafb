package registry

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

const recordKind = "registry-image" // frozen: stored

func records() store.Table[image] { return store.TableOf[image](recordKind) }

// image is the record of a manifest or index in one repository.
type image struct {
	Repository string        `json:"repository"`
	Digest     images.Digest `json:"digest"`
	Source     string        `json:"source"` // source, as in [api.RegistryImage]
	Tags       []string      `json:"tags,omitempty"`
	// Tags that have moved to an image whose download has not finished.
	FormerTags []string        `json:"formerTags,omitempty"`
	Children   []images.Digest `json:"children,omitempty"` // manifests that its index lists
	Blobs      []blob          `json:"blobs"`              // its manifest, and the content of the stored platforms
	Secrets    []string        `json:"secrets,omitempty"`  // hashes of accepted pull secrets, oldest first
	LastUsed   time.Time       `json:"lastUsed"`
	// Packaged marks a pushed image that only packages have brought, and a package itself. Release 0.4 ignores the
	// field, and so serves and keeps the image like any pushed one.
	Packaged bool `json:"packaged,omitempty"`
}

// blob is a manifest, an image configuration or a layer.
type blob struct {
	Digest    images.Digest `json:"digest"`
	Size      int64         `json:"size"`
	MediaType string        `json:"mediaType,omitempty"` // only of a manifest
	Pending   bool          `json:"pending,omitempty"`   // no controller has downloaded it yet
}

func shortHash(text string) string { return images.DigestOf([]byte(text)).Hex()[:24] }

func (i *image) id() string { return shortHash(i.Source + " " + i.Repository + "@" + string(i.Digest)) }

func (i *image) name() Name {
	if len(i.Tags) > 0 {
		return Name{Repository: i.Repository, Tag: i.Tags[0]}
	}
	return Name{Repository: i.Repository, Digest: i.Digest}
}

// key returns the name of a blob's file. The blobs of private images are kept apart for each upstream registry.
// Otherwise anyone who knows a digest could read the blob, by listing it in a manifest on a registry of their own.
func (i *image) key(digest images.Digest) string {
	if i.Source != api.ImagePrivate {
		return digest.Hex()
	}
	host, _ := i.name().upstream()
	return digest.Hex() + "-" + shortHash(host)
}

func (i *image) blob(digest images.Digest) (blob, bool) {
	if at := slices.IndexFunc(i.Blobs, func(b blob) bool { return b.Digest == digest }); at >= 0 {
		return i.Blobs[at], true
	}
	return blob{}, false
}

func (i *image) hasManifest(digest images.Digest) bool {
	b, _ := i.blob(digest)
	return b.MediaType != ""
}

// awaits reports whether the image's index lists a manifest that no node has requested yet.
func (i *image) awaits(digest images.Digest) bool {
	return i.Source != api.ImagePushed && slices.Contains(i.Children, digest) && !i.hasManifest(digest)
}

func (i *image) isPending() bool {
	return slices.ContainsFunc(i.Blobs, func(b blob) bool { return b.Pending })
}

// isComplete reports whether the site has downloaded at least one platform, and all that it has begun.
func (i *image) isComplete() bool {
	return !i.isPending() && slices.ContainsFunc(i.Blobs, func(b blob) bool { return b.MediaType == "" })
}

// isIn reports whether a controller with these files has the complete image.
func (i *image) isIn(files map[string]int64) bool {
	return i.isComplete() && !slices.ContainsFunc(i.Blobs, func(b blob) bool {
		_, ok := files[i.key(b.Digest)]
		return !ok
	})
}

// entries measures the size of the record.
func (i *image) entries() int {
	return 3 + len(i.Tags) + len(i.FormerTags) + len(i.Children) + len(i.Blobs)
}

func (i *image) clone() *image {
	c := *i
	c.Tags = slices.Clone(c.Tags)
	c.FormerTags = slices.Clone(c.FormerTags)
	c.Secrets = slices.Clone(c.Secrets)
	c.Children = slices.Clone(c.Children)
	c.Blobs = slices.Clone(c.Blobs)
	return &c
}

// add adds a manifest and what it lists.
func (i *image) add(m *manifest) {
	for _, b := range append([]blob{m.blob}, m.content...) {
		if _, ok := i.blob(b.Digest); !ok {
			b.Pending = b.MediaType == "" && i.Source != api.ImagePushed
			i.Blobs = append(i.Blobs, b)
		}
	}
	for _, child := range m.children {
		i.Children = with(i.Children, child)
	}
}

func with[T comparable](list []T, item T) []T {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(list, func(other T) bool { return other == item })
}

// repository holds the records of one repository by ID.
type repository map[string]*image

// find returns the most recently used image that matches, or nil.
func (r repository) find(matches func(*image) bool) (found *image) {
	for _, i := range r {
		if matches(i) && (found == nil || i.LastUsed.After(found.LastUsed)) {
			found = i
		}
	}
	return found
}

// ensure returns the record with the identity of i, and adds i if there is none.
func (r repository) ensure(i *image) *image {
	r[i.id()] = cmp.Or(r[i.id()], i)
	return r[i.id()]
}

// tag moves a tag to an image. A cached image never takes it from a pushed one.
func (r repository) tag(to *image, tag string) {
	for _, i := range r {
		if i == to || !slices.Contains(i.Tags, tag) {
			continue
		}
		if i.Source == api.ImagePushed && to.Source != api.ImagePushed {
			return
		}
		i.Tags = without(i.Tags, tag)
		if i.isComplete() {
			i.FormerTags = with(i.FormerTags, tag)
		}
	}
	to.Tags = with(to.Tags, tag)
}

// dropFormerTags keeps only the former tags whose new image is incomplete.
func (r repository) dropFormerTags() {
	for _, i := range r {
		i.FormerTags = slices.DeleteFunc(i.FormerTags, func(tag string) bool {
			return r.find(func(next *image) bool { return slices.Contains(next.Tags, tag) && next.isComplete() }) != nil
		})
	}
}

const (
	maxManifest = 4 << 20 // bytes, as in containerd
	maxBlob     = 1 << 40 // bytes; sums cannot overflow
)

// manifest is a parsed image manifest or index.
type manifest struct {
	blob
	data     []byte
	content  []blob          // blobs of an image
	children []images.Digest // manifests of an index
	// The child that a node pulls, by its architecture.
	platforms map[string]images.Digest
}

// parseManifest omits layers that clients download from URLs of their own.
func parseManifest(data []byte, mediaType string) (*manifest, error) {
	m := &manifest{data: data, blob: blob{Digest: images.DigestOf(data), Size: int64(len(data)), MediaType: mediaType}}
	var listed []gcr.Descriptor
	switch kind := types.MediaType(mediaType); {
	case len(data) > maxManifest:
		return nil, fmt.Errorf("the manifest is larger than %d bytes", maxManifest)
	case kind.IsIndex():
		index, err := gcr.ParseIndexManifest(bytes.NewReader(data))
		if err != nil {
			return nil, fmt.Errorf("cannot parse the index: %w", err)
		}
		listed = index.Manifests
	case kind.IsImage():
		parsed, err := gcr.ParseManifest(bytes.NewReader(data))
		if err != nil {
			return nil, fmt.Errorf("cannot parse the manifest: %w", err)
		}
		listed = append([]gcr.Descriptor{parsed.Config}, parsed.Layers...)
	default:
		return nil, fmt.Errorf("the media type %.100q is not that of an OCI or Docker v2 manifest", mediaType)
	}
	if len(listed) > maxImageEntries {
		return nil, fmt.Errorf("the manifest lists more than %d blobs", maxImageEntries)
	}
	for _, d := range listed {
		digest, err := images.ParseDigest(d.Digest.String())
		switch {
		case err != nil || d.Size < 0 || d.Size > maxBlob:
			return nil, errors.New("the manifest lists a blob without a SHA-256 digest or a valid size")
		case types.MediaType(mediaType).IsIndex():
			m.addChild(digest, d.Platform)
		case len(d.URLs) == 0:
			m.content = append(m.content, blob{Digest: digest, Size: d.Size})
		}
	}
	return m, nil
}

func (m *manifest) addChild(digest images.Digest, p *gcr.Platform) {
	m.children = append(m.children, digest)
	if p == nil || p.OS != "linux" || !slices.Contains([]string{"", "v1", "v8"}, p.Variant) {
		return
	}
	if m.platforms == nil {
		m.platforms = map[string]images.Digest{}
	}
	m.platforms[p.Architecture] = cmp.Or(m.platforms[p.Architecture], digest)
}
