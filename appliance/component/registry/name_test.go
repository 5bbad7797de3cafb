package registry

import (
	"path"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/types"
)

func TestParseName(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("a", 64)
	for text, want := range map[string]string{
		"nginx":                       "docker.io/library/nginx:latest",
		"docker.io/nginx:1":           "docker.io/library/nginx:1",
		"localhost/web":               "localhost/web:latest",
		"Registry.example:5000/a/web": "registry.example:5000/a/web:latest",
		"quay.io/a/web:1" + digest:    "quay.io/a/web" + digest,
	} {
		n, err := ParseName(text)
		q, ok := parseRoute("/v2/" + n.Path() + "/manifests/" + n.reference())
		if err != nil || n.String() != want || !ok || q.Name != n {
			t.Errorf("%s is %s (%v), and in a URL %s; want %s", text, n, err, q.Name, want)
		}
	}
	for _, path := range []string{"/v2/edge/manifests/1", "/v2/edge.eu/blobs/uploads/", "/v2/team/edge/tags/list"} {
		if Serves(path) {
			t.Errorf("%s is taken from the depot of releases", path)
		}
	}
}

func FuzzParseRoute(f *testing.F) {
	f.Add("/v2/a.example_5000/blobs/web/manifests/1")
	f.Add("/v2/a.example/../../v1/manifests/1")
	f.Fuzz(func(t *testing.T, text string) {
		if q, ok := parseRoute(text); ok && q.endpoint != uploadsEndpoint && path.Clean(text) != text {
			t.Errorf("%q is a route", text)
		}
	})
}

func FuzzParseManifest(f *testing.F) {
	f.Add(must(newImage(1).RawManifest()), false)
	f.Add([]byte(`{"manifests": [{"size": -1}]}`), true)
	f.Fuzz(func(t *testing.T, data []byte, isIndex bool) {
		mediaType := map[bool]types.MediaType{false: types.OCIManifestSchema1, true: types.OCIImageIndex}[isIndex]
		if m, err := parseManifest(data, string(mediaType)); err == nil {
			i := &image{}
			i.add(m)
			if measure([]*image{i}).bytes < m.Size {
				t.Errorf("the size of %q is too small", data)
			}
		}
	})
}
