package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"roost/appliance/api"
	"roost/images"
)

// Contents lists pushed images of one repository, with their tags and blobs. frozen: backups contain its JSON
type Contents struct {
	Images []*image `json:"images"`
}

// ParseContents reads contents from a backup, which may be that of another site.
func ParseContents(data []byte) (*Contents, error) {
	c := &Contents{}
	err := json.Unmarshal(data, c)
	for _, i := range c.Images {
		err = cmp.Or(err, checkSaved(i))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the list of images: %w", err)
	}
	return c, nil
}

func checkSaved(i *image) error {
	if i == nil || i.Source != api.ImagePushed || !i.hasManifest(i.Digest) || !i.isComplete() {
		return errors.New("it has an entry that is not a complete pushed image")
	}
	for _, b := range i.Blobs {
		if _, err := images.ParseDigest(string(b.Digest)); err != nil || b.Size < 0 || b.Size > maxBlob {
			return errors.New("it has a blob without a SHA-256 digest or a valid size")
		}
	}
	for _, tag := range i.Tags {
		if !tagPattern.MatchString(tag) {
			return fmt.Errorf("%.140q is not a tag", tag)
		}
	}
	return nil
}

// Names returns one name of each image.
func (c *Contents) Names() (names []string) {
	for _, i := range c.Images {
		names = append(names, i.name().String())
	}
	return names
}

// Without returns the images that other does not have.
func (c *Contents) Without(other *Contents) *Contents {
	digests := map[images.Digest]bool{}
	for _, i := range other.Images {
		digests[i.Digest] = true
	}
	return &Contents{slices.DeleteFunc(slices.Clone(c.Images), func(i *image) bool { return digests[i.Digest] })}
}

// notIn returns the images of which a controller with these files is missing a blob.
func (c *Contents) notIn(files map[string]int64) *Contents {
	return &Contents{slices.DeleteFunc(slices.Clone(c.Images), func(i *image) bool { return i.isIn(files) })}
}

// File is a file of an OCI image layout.
type File struct {
	Size   int64
	Digest images.Digest

	data []byte // nil: it is a blob
}

// Layout returns the images as an OCI image layout, by the paths of its files.
func (c *Contents) Layout() map[string]File {
	document := func(data []byte) File { return File{int64(len(data)), images.DigestOf(data), data} }
	files := map[string]File{
		"index.json": document(c.index()), "oci-layout": document([]byte(`{"imageLayoutVersion":"1.0.0"}`)),
	}
	maps.Copy(files, c.blobs())
	return files
}

func (c *Contents) blobs() map[string]File {
	files := map[string]File{}
	for _, i := range c.Images {
		for _, b := range i.Blobs {
			files[path.Join(blobDir, b.Digest.Hex())] = File{Size: b.Size, Digest: b.Digest}
		}
	}
	return files
}

// index returns the index of the layout. It has each tag, with the annotations of both containerd and skopeo.
func (c *Contents) index() []byte {
	type descriptor struct {
		blob
		Annotations map[string]string `json:"annotations"`
	}
	manifests := []descriptor{}
	for _, i := range c.Images {
		root, _ := i.blob(i.Digest)
		add := func(n Name) {
			manifests = append(manifests, descriptor{root, map[string]string{
				"io.containerd.image.name": n.String(), "org.opencontainers.image.ref.name": n.String(),
			}})
		}
		for _, tag := range i.Tags {
			add(Name{Repository: i.Repository, Tag: tag})
		}
		if len(i.Tags) == 0 {
			add(i.name())
		}
	}
	data, _ := json.Marshal(map[string]any{"schemaVersion": 2, "manifests": manifests}) // these types always encode
	return data
}
