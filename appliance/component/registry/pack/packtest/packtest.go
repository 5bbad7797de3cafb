// Package packtest builds packages for tests, and provides Helm.
package packtest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"roost/appliance/component/registry/pack"
	"roost/images"
	"roost/images/depot"
	"roost/images/release"
)

// Spec describes a package. The zero value is the chart feeds 1.0.0, without templates and images.
type Spec struct {
	Name, Version string
	Files         map[string]string // files of the chart by their path, such as templates/pod.yaml
	Images        []Image
}

// Image describes an image for linux/amd64, which cannot run.
type Image struct {
	Name   string // normalized name, such as registry.example/shop/web:1
	Extra  bool
	Layers [][]byte // nil: one small layer that depends on the name
	// MultiPlatform makes it an index with a second platform, which the package does not have.
	MultiPlatform bool
}

// Package is a package with its content. It is a [pack.Source].
type Package struct {
	*pack.Package
	*pack.Draft
}

// New builds a package. The same spec gives the same digest.
func New(t testing.TB, s Spec) Package {
	t.Helper()
	c := pack.Chart{Name: cmp.Or(s.Name, "feeds"), Version: cmp.Or(s.Version, "1.0.0")}
	files := map[string]string{"Chart.yaml": fmt.Sprintf("apiVersion: v2\nname: %s\nversion: %s\n", c.Name, c.Version)}
	maps.Copy(files, s.Files)
	draft := pack.NewDraft(c, archive(t, c.Name, files))
	for _, i := range s.Images {
		image := pack.Image{Name: i.Name, Extra: i.Extra}
		check(t, draft.AddImage(t.Context(), image, i.Origin(), []string{"linux/amd64"}))
	}
	p, err := draft.Finish(t.Context())
	check(t, err)
	return Package{p, draft}
}

// Push copies the package to a depot, which may be a site's registry or a hub.
func (p Package) Push(ctx context.Context, to *depot.Depot) error {
	repository, err := to.Repository(ctx, p.Ref().Repository())
	if err != nil {
		return err
	}
	return p.Copy(ctx, p, repository, nil)
}

// Layer returns incompressible bytes that depend only on the seed.
func Layer(seed byte, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data) // it cannot fail
	return data
}

// Origin returns the content of the image.
func (i Image) Origin() pack.Origin {
	content := map[images.Digest][]byte{}
	keep := func(mediaType string, data []byte) pack.Blob {
		content[images.DigestOf(data)] = data
		return pack.Blob{MediaType: mediaType, Digest: images.DigestOf(data), Size: int64(len(data))}
	}
	encode := func(mediaType string, fields map[string]any) pack.Blob {
		fields["schemaVersion"] = 2
		fields["mediaType"] = mediaType
		data, _ := json.Marshal(fields) // these types always encode
		return keep(mediaType, data)
	}
	if i.Layers == nil {
		i.Layers = [][]byte{[]byte(i.Name)}
	}
	var layers []pack.Blob
	for _, data := range i.Layers {
		layers = append(layers, keep("application/vnd.docker.image.rootfs.diff.tar.gzip", data))
	}
	manifest := func(architecture string) pack.Blob {
		config := fmt.Appendf(nil, `{"os":"linux","architecture":%q}`, architecture)
		return encode("application/vnd.docker.distribution.manifest.v2+json", map[string]any{
			"config": keep("application/vnd.docker.container.image.v1+json", config), "layers": layers,
		})
	}
	root := manifest("amd64")
	if i.MultiPlatform {
		root = encode(release.MediaTypeIndex, map[string]any{"manifests": []pack.Blob{root, manifest("arm64")}})
	}
	return pack.Origin{Root: root, Open: func(_ context.Context, b pack.Blob, offset int64) io.ReadCloser {
		return io.NopCloser(bytes.NewReader(content[b.Digest][offset:]))
	}}
}

func archive(t testing.TB, name string, files map[string]string) []byte {
	var out bytes.Buffer
	compressor := gzip.NewWriter(&out)
	w := tar.NewWriter(compressor)
	for _, path := range slices.Sorted(maps.Keys(files)) {
		check(t, w.WriteHeader(&tar.Header{Name: name + "/" + path, Mode: 0o644, Size: int64(len(files[path]))}))
		_, err := io.WriteString(w, files[path])
		check(t, err)
	}
	check(t, w.Close())
	check(t, compressor.Close())
	return out.Bytes()
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
