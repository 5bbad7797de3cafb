package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// dockerImages reads the format of docker save. Its layers are compressed twice: for their digests, and to send them.
func (a *archive) dockerImages() (list []*Image, err error) {
	var entries tarball.Manifest
	data, err := a.document("manifest.json")
	if err == nil {
		err = json.Unmarshal(data, &entries)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read manifest.json: %w", err)
	}
	for _, entry := range entries {
		labels := entry.RepoTags
		if len(labels) == 0 && len(entries) > 1 {
			return nil, errors.New("an image in it has no name; save the images by name")
		} else if len(labels) == 0 {
			labels = []string{""}
		}
		content, err := a.dockerImage(entry)
		if err != nil {
			return nil, fmt.Errorf("cannot read image %s: %w", labels[0], err)
		}
		for _, label := range labels {
			named := *content
			named.label = label
			list = append(list, &named)
		}
	}
	return list, nil
}

// dockerImage builds the manifest of an image. [tarball.Image] would verify no layer, and would compress all of them
// again if the first is not compressed.
func (a *archive) dockerImage(entry tarball.Descriptor) (*Image, error) {
	text, err := a.document(path.Clean(entry.Config))
	if err != nil {
		return nil, err
	}
	config, err := gcr.ParseConfigFile(bytes.NewReader(text))
	if err != nil || len(config.RootFS.DiffIDs) != len(entry.Layers) {
		return nil, errors.New("its configuration is damaged; copy or export it again")
	}
	digest, size, _ := gcr.SHA256(bytes.NewReader(text)) // reading memory cannot fail
	m := gcr.Manifest{SchemaVersion: 2, MediaType: types.DockerManifestSchema2,
		Config: gcr.Descriptor{MediaType: types.DockerConfigJSON, Size: size, Digest: digest}}
	blobs := map[gcr.Hash]tarball.Opener{
		digest: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(text)), nil },
	}
	for n, name := range entry.Layers {
		d, open, err := a.dockerLayer(path.Clean(name), config.RootFS.DiffIDs[n])
		if err != nil {
			return nil, fmt.Errorf("its layer %s is damaged: %w; copy or export it again", name, err)
		}
		m.Layers = append(m.Layers, *d)
		blobs[d.Digest] = open
	}
	data, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	i := &Image{}
	return i, i.addImage(manifest{string(m.MediaType), data}, func(d gcr.Descriptor) (opener, error) {
		return func(_ context.Context, offset int64) (io.ReadCloser, error) {
			r, err := blobs[d.Digest]()
			if err == nil {
				_, err = io.CopyN(io.Discard, r, offset)
			}
			return r, err
		}, nil
	})
}

// dockerLayer returns the compressed form of a layer, whose content must have the digest want.
func (a *archive) dockerLayer(name string, want gcr.Hash) (*gcr.Descriptor, tarball.Opener, error) {
	content, found := a.member(name)
	if !found {
		return nil, nil, errors.New("it is missing")
	}
	open := func() (io.ReadCloser, error) { return content.open(context.Background(), 0) }
	layer, err := tarball.LayerFromOpener(open)
	if err != nil {
		return nil, nil, err
	}
	if have, err := layer.DiffID(); err != nil || have != want {
		return nil, nil, errors.New("it has another digest")
	}
	d, err := partial.Descriptor(layer)
	return d, layer.Compressed, err
}
