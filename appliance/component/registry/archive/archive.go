// Package archive reads container images from files, and pushes them to a site's registry.
//
// It accepts an OCI layout, skopeo's format dir and the older format of docker save, as a directory or a tar file, also
// compressed. An archive that is truncated or damaged is refused before anything is sent. OCI images keep their
// digests, except those that docker save has written with uncompressed layers.
package archive

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	gcr "github.com/google/go-containerregistry/pkg/v1"

	"roost/appliance/component/registry"
	"roost/images"
)

const (
	maxDocument = 4 << 20 // bytes of a manifest or index
	maxDepth    = 4       // depth of nested indexes
	tarTrailer  = 1024    // bytes
)

var errTruncated = errors.New("it is truncated; copy or export it again")

// ErrUnnamed is the error of [Read] for an image that needs a name.
var ErrUnnamed = errors.New("an image in it has no full name; give the one that pods use with --name")

// Contents is what an archive has.
type Contents struct {
	Images []*Image
	// Skipped has the digests of the entries without a name beside named ones, such as the former image of a tag.
	Skipped []images.Digest
}

// Read returns the images in a file or directory, which stays open for as long as they are reachable. A name, if given,
// replaces those of its only image.
func Read(file, rename string) (*Contents, error) {
	contents, err := read(file)
	if err == nil {
		contents.Images, err = nameImages(contents.Images, rename)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot import %s: %w", file, err)
	}
	return contents, nil
}

func read(file string) (*Contents, error) {
	a, err := open(file)
	if err != nil {
		return nil, err
	}
	a.nameOf = blobName
	a.verified = map[gcr.Hash]bool{}
	out := &Contents{}
	switch {
	case a.has("index.json"):
		out, err = a.ociImages()
		// Docker's classic store writes both formats. Its index has uncompressed layers, which would take several times
		// as long on the uplink, and is empty if the image was saved by digest.
		if err == nil && a.has("manifest.json") && !slices.ContainsFunc(out.Images, (*Image).mustKeepDigest) {
			out.Images, err = a.dockerImages()
		}
	case a.isPlainDirectory():
		out.Images, err = a.plainImage()
	case a.has("manifest.json"):
		out.Images, err = a.dockerImages()
	default:
		err = errors.New("it has neither index.json nor manifest.json; create it with skopeo copy or docker save")
	}
	return out, err
}

// nameImages sets the names of the images, and checks them.
func nameImages(list []*Image, rename string) (_ []*Image, err error) {
	if rename != "" {
		list = slices.CompactFunc(list, func(a, b *Image) bool { return a.Digest() == b.Digest() })
	}
	switch {
	case len(list) == 0:
		return nil, errors.New("it has no image")
	case rename != "" && len(list) > 1:
		return nil, fmt.Errorf("it has %d images, and --name needs one", len(list))
	}
	for _, i := range list {
		text := cmp.Or(rename, i.label)
		if text == "" {
			return nil, ErrUnnamed
		}
		i.Name, err = registry.ParseName(text)
		if err != nil {
			return nil, err
		}
		if !registry.Serves("/v2/" + i.Name.Path() + "/tags/list") {
			return nil, fmt.Errorf("the site's registry cannot store the name %s; give another with --name", i.Name)
		}
		if i.Name.Digest != "" && i.Name.Digest != i.Digest() {
			return nil, fmt.Errorf("the image has the digest %s, not that of %s", i.Digest(), i.Name)
		}
	}
	return list, nil
}

// archive is a directory, or a tar file that is read in place.
type archive struct {
	path    string
	members map[string]member // nil for a directory
	links   map[string]string // targets of links

	nameOf   func(gcr.Descriptor) string // returns the name of a blob's member
	verified map[gcr.Hash]bool
}

type member struct {
	tar          *os.File // nil in a directory
	file         string
	offset, size int64
}

func open(file string) (*archive, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		return &archive{path: file}, errors.Join(err, f.Close())
	}
	f, err = seekable(f, info)
	if err != nil {
		return nil, err
	}
	info, err = f.Stat()
	if err != nil {
		return nil, err
	}
	a := &archive{path: file, members: map[string]member{}, links: map[string]string{}}
	end := int64(0)
	content := io.NewSectionReader(f, 0, info.Size())
	for r := tar.NewReader(content); ; {
		header, err := r.Next()
		switch {
		case err == io.EOF && end+tarTrailer <= info.Size():
			return a, nil
		case err != nil && end == 0:
			return nil, errors.New("it is not a tar file; create it with skopeo copy or docker save")
		case err == io.EOF, errors.Is(err, io.ErrUnexpectedEOF):
			return nil, errTruncated
		case err != nil:
			return nil, fmt.Errorf("it is damaged after byte %d: %w", end, err)
		}
		offset, err := content.Seek(0, io.SeekCurrent)
		if err != nil {
			return nil, err
		}
		end = offset + header.Size
		switch header.Typeflag {
		case tar.TypeReg:
			a.members[path.Clean(header.Name)] = member{f, "", offset, header.Size}
		case tar.TypeSymlink: // docker save links a repeated layer
			a.links[path.Clean(header.Name)] = path.Join(path.Dir(header.Name), header.Linkname)
		case tar.TypeLink:
			a.links[path.Clean(header.Name)] = path.Clean(header.Linkname)
		}
	}
}

func (a *archive) member(name string) (member, bool) {
	if a.members != nil {
		m, ok := a.members[cmp.Or(a.links[name], name)]
		return m, ok
	}
	file := filepath.Join(a.path, name)
	info, err := os.Stat(file)
	if err != nil {
		return member{}, false
	}
	return member{file: file, size: info.Size()}, true
}

func (a *archive) has(name string) bool {
	_, ok := a.member(name)
	return ok
}

func (m member) open(_ context.Context, offset int64) (io.ReadCloser, error) {
	if m.tar != nil {
		return io.NopCloser(io.NewSectionReader(m.tar, m.offset+offset, m.size-offset)), nil
	}
	f, err := os.Open(m.file)
	if err != nil {
		return nil, err
	}
	return readCloser{io.NewSectionReader(f, m.offset+offset, m.size-offset), f}, nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

func (a *archive) document(name string) ([]byte, error) {
	m, ok := a.member(name)
	if !ok {
		return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	if m.size > maxDocument {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, maxDocument)
	}
	r, err := m.open(context.Background(), 0)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}
