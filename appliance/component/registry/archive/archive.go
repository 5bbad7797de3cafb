// Package archive reads container images from files, and pushes them to a site's registry.
//
// It accepts an OCI layout as a directory or a tar file, and the older format of docker save. An archive that is
// truncated or is missing a blob is refused before anything is sent. OCI images keep their digests.
package archive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	gcr "github.com/google/go-containerregistry/pkg/v1"

	"roost/appliance/component/registry"
)

const (
	maxDocument = 4 << 20 // bytes of a manifest or index
	maxDepth    = 4       // of nested indexes
	tarTrailer  = 1024    // bytes
)

var errTruncated = errors.New("it is truncated; copy or export it again")

// Read returns the images in a file or directory. A name, if given, replaces that of its only image.
func Read(file, rename string) ([]*Image, error) {
	list, err := read(file, rename)
	if err != nil {
		return nil, fmt.Errorf("cannot import %s: %w", file, err)
	}
	return list, nil
}

func read(file, rename string) (list []*Image, err error) {
	a, err := open(file)
	if err != nil {
		return nil, err
	}
	switch {
	case a.has("index.json"):
		list, err = a.ociImages()
	case a.has("manifest.json"):
		list, err = a.dockerImages()
	default:
		err = errors.New("it has neither index.json nor manifest.json; create it with skopeo copy or docker save")
	}
	switch {
	case err != nil:
		return nil, err
	case len(list) == 0:
		return nil, errors.New("it has no image")
	case rename != "" && len(list) > 1:
		return nil, fmt.Errorf("it has %d images, and --name needs one", len(list))
	}
	for _, i := range list {
		text := cmp.Or(rename, i.label)
		if text == "" {
			return nil, errors.New("an image in it has no full name; give the one that pods use with --name")
		}
		if i.Name, err = registry.ParseName(text); err != nil {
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
	links   map[string]string // targets of symbolic links
}

type member struct {
	file         string
	offset, size int64
}

func open(file string) (*archive, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		return &archive{path: file}, err
	}
	a, end := &archive{file, map[string]member{}, map[string]string{}}, int64(0)
	for r := tar.NewReader(f); ; {
		header, err := r.Next()
		switch {
		case err == io.EOF && end+tarTrailer <= info.Size():
			return a, nil
		case err != nil && end == 0:
			return nil, errors.New("it is not a tar file; decompress it first if it is compressed")
		case err == io.EOF, errors.Is(err, io.ErrUnexpectedEOF):
			return nil, errTruncated
		case err != nil:
			return nil, fmt.Errorf("it is damaged after byte %d: %w", end, err)
		}
		offset, err := f.Seek(0, io.SeekCurrent)
		if err != nil {
			return nil, err
		}
		switch end = offset + header.Size; header.Typeflag {
		case tar.TypeReg:
			a.members[path.Clean(header.Name)] = member{file, offset, header.Size}
		case tar.TypeSymlink: // docker save links a repeated layer
			a.links[path.Clean(header.Name)] = path.Join(path.Dir(header.Name), header.Linkname)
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

func blobName(d gcr.Descriptor) string { return path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex) }

func (a *archive) ociImages() (list []*Image, err error) {
	data, err := a.document("index.json")
	if err != nil {
		return nil, err
	}
	index, err := gcr.ParseIndexManifest(bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("cannot parse index.json: %w", err)
	}
	for _, d := range index.Manifests {
		i := &Image{label: d.Annotations["io.containerd.image.name"]}
		if label := d.Annotations["org.opencontainers.image.ref.name"]; strings.ContainsAny(label, "/:") {
			i.label = cmp.Or(i.label, label) // this annotation often has only a tag
		}
		if err := a.add(i, d, 0); err != nil {
			return nil, err
		}
		list = append(list, i)
	}
	return list, nil
}

// add adds a manifest to an image, after what it lists. An index may be missing platforms, but not all.
func (a *archive) add(i *Image, d gcr.Descriptor, depth int) error {
	data, err := a.document(blobName(d))
	if err != nil {
		return err
	}
	m, before := manifest{string(d.MediaType), data}, len(i.manifests)
	if string(m.digest()) != d.Digest.String() || depth > maxDepth {
		return fmt.Errorf("its manifest %s is damaged; copy or export it again", d.Digest)
	}
	if !d.MediaType.IsIndex() {
		return i.addImage(m, func(d gcr.Descriptor) (opener, error) {
			if content, ok := a.member(blobName(d)); ok && content.size == d.Size {
				return content.open, nil
			}
			return nil, fmt.Errorf("its blob %s is missing or truncated; copy or export it again", d.Digest)
		})
	}
	index, err := gcr.ParseIndexManifest(bytes.NewReader(data))
	if err != nil {
		return fmt.Errorf("cannot parse index %s: %w", d.Digest, err)
	}
	for _, child := range index.Manifests {
		if a.has(blobName(child)) {
			if err := a.add(i, child, depth+1); err != nil {
				return err
			}
		}
	}
	if len(i.manifests) == before {
		return fmt.Errorf("it has no platform of the index %s; export it again", d.Digest)
	}
	i.manifests = append(i.manifests, m)
	return nil
}
