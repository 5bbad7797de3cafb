package packer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	memory "github.com/google/go-containerregistry/pkg/registry"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"roost/appliance/component/registry/pack"
	"roost/appliance/component/registry/pack/packtest"
	"roost/appliance/spec"
	"roost/images/depot"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(file), 0o700))
	check(t, os.WriteFile(file, []byte(text), 0o600))
}

func wantError(t *testing.T, err error, want ...string) {
	t.Helper()
	for _, text := range want {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %q", err, text)
		}
	}
}

// fixture is a directory with the chart shop, and a registry that has its images and needs an account.
type fixture struct {
	*testing.T
	helm     Helm
	host     string
	warnings string // warnings of the last package
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, helm: Helm(packtest.Helm(t))}
	content := memory.New(memory.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "right" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		content.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	f.host = server.Listener.Addr().String()
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS("testdata")))
	t.Chdir(dir)
	t.Setenv("DOCKER_CONFIG", dir)
	write(t, "config.json", fmt.Sprintf(`{"auths": {%q: {"username": "ann", "password": "right"}}}`, f.host))
	values := string(must(os.ReadFile("shop/values.yaml")))
	write(t, "shop/values.yaml", strings.Replace(values, "registry.example", `"`+f.host+`"`, 1))
	for _, image := range []string{"cache:1", "init:1", "metrics:1", "migrate:1", "report:1"} {
		f.publish(image, newImage("amd64"))
	}
	index := gcr.ImageIndex(empty.Index)
	for _, architecture := range []string{"arm64", "amd64"} {
		platform := gcr.Descriptor{Platform: &gcr.Platform{OS: "linux", Architecture: architecture}}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: newImage(architecture), Descriptor: platform})
	}
	f.publish("web:1", index)
	return f
}

func newImage(architecture string) gcr.Image {
	image := must(random.Image(1000, 2))
	config := must(image.ConfigFile())
	config.OS = "linux"
	config.Architecture = architecture
	return must(mutate.ConfigFile(image, config))
}

func (f *fixture) publish(image string, content remote.Taggable) {
	account := remote.WithAuth(&authn.Basic{Username: "ann", Password: "right"})
	check(f.T, remote.Push(must(name.ParseReference(f.host+"/"+image)), content, account))
}

// variant returns the application shop with the given settings in JSON.
func variant(settings string) []Variant {
	v := Variant{Name: "shop"}
	must(0, json.Unmarshal([]byte(settings), &v.Application))
	return []Variant{v}
}

// pack completes a request, and writes its package to the file out.
func (f *fixture) pack(chart string, r Request, archives ...string) (*pack.Package, error) {
	var err error
	r.Chart, err = f.helm.ReadChart(f.Context(), chart)
	if err != nil {
		return nil, err
	}
	defer r.Chart.Close()
	r.Sources, err = OpenSources(archives)
	if err != nil {
		return nil, err
	}
	defer r.Sources.Close()
	r.Helm = f.helm
	if r.Variants == nil {
		r.Variants = variant("{}")
	}
	if r.Platforms == nil {
		r.Platforms = []string{"linux/amd64"}
	}
	f.warnings = ""
	r.Warn = func(text string) { f.warnings += text + "\n" }
	p, content, err := Pack(f.Context(), r)
	if err != nil {
		return nil, err
	}
	return p, Write(f.Context(), "out", p, content, nil)
}

// has packs the chart shop, and compares its images. An extra one has a plus sign.
func (f *fixture) has(want string, r Request, archives ...string) *pack.Package {
	f.Helper()
	p, err := f.pack("shop", r, archives...)
	check(f.T, err)
	var got []string
	for _, i := range p.Images {
		got = append(got, path.Base(i.Name)+map[bool]string{true: "+"}[i.Extra])
	}
	if strings.Join(got, " ") != want {
		f.Errorf("the package has %q, want %q", got, want)
	}
	return p
}

const defaultImages = "cache:1 init:1 migrate:1 report:1 web:1"

func TestFindImages(t *testing.T) {
	f := newFixture(t)
	if p := f.has(defaultImages, Request{}); p.Chart.AppVersion != "2.10" || f.warnings != "" {
		t.Errorf("the chart is %+v, with the warnings %q", p.Chart, f.warnings)
	}
	write(t, `a,"b".yaml`, "cache: {enabled: false}\n")
	f.has("init:1 metrics:1 migrate:1 report:1 web:1", Request{
		Variants: variant(`{"values": {"metrics": true, "rbac": true}}`), ValueFiles: []string{`a,"b".yaml`},
	})
	if !strings.Contains(f.warnings, "needs clusterWide: true") || !strings.Contains(f.warnings, "ClusterRole shop") {
		t.Errorf("the warnings are %q", f.warnings)
	}
	f.has("cache:1 init:1+ metrics:1+ migrate:1 report:1 web:1", Request{
		Variants: variant(`{"values": {"rbac": true}, "clusterWide": true}`),
		Extra:    []string{f.host + "/metrics:1", f.host + "/init:1"},
	})
	if f.warnings != "" {
		t.Errorf("the warnings are %q", f.warnings)
	}
}

func TestFleetVariants(t *testing.T) {
	f := newFixture(t)
	f.publish("web:2", newImage("amd64"))
	write(t, "fleet/fleet.yaml", "applications: {shop: {package: ''}}\n")
	write(t, "fleet/groups/large.yaml", "applications: {shop: {values: {metrics: true}}}\n")
	write(t, "fleet/groups/pilot.yaml", "applications: {shop: {package: '', values: {web: '2'}}}\n")
	write(t, "fleet/sites/wrong.yaml", "applications: {shop: {values: {replicas: many}}}\n")
	write(t, "fleet/sites/other.yaml", "ntp: [a.example]\n")
	variants := func(file string) Request {
		return Request{Variants: must(must(ReadEntry(file, "", "shop")).Variants())}
	}
	f.has("cache:1 init:1 metrics:1 migrate:1 report:1 web:1", variants("fleet/fleet.yaml"))
	if !strings.Contains(f.warnings, "fleet.yaml and sites/wrong.yaml") {
		t.Errorf("the warnings are %q", f.warnings)
	}
	f.has("cache:1 init:1 migrate:1 report:1 web:2", variants("fleet/groups/pilot.yaml"))
}

func TestReproducible(t *testing.T) {
	f := newFixture(t)
	first := f.has(defaultImages, Request{})
	file := must(os.ReadFile("out"))
	check(t, os.CopyFS("copy", os.DirFS("shop")))
	check(t, os.Chtimes("copy/values.yaml", time.Time{}, time.Unix(1e9, 0)))
	check(t, os.Chmod("copy/Chart.yaml", 0o700))
	must(f.helm.run(t.Context(), nil, "package", "copy"))
	for _, chart := range []string{"copy", "shop-1.0.0.tgz"} {
		p := must(f.pack(chart, Request{Variants: variant(`{"values": {"replicas": 3}}`)}))
		if p.Digest != first.Digest || !bytes.Equal(must(os.ReadFile("out")), file) {
			t.Errorf("%s gives another package", chart)
		}
	}
	f.publish("init:1", newImage("amd64"))
	if f.has(defaultImages, Request{}).Digest == first.Digest {
		t.Error("a tag has moved, and the package is the same")
	}
}

func TestArchives(t *testing.T) {
	f := newFixture(t)
	local := newImage("amd64")
	check(t, tarball.MultiRefWriteToFile("images.tar", map[name.Reference]gcr.Image{
		must(name.NewTag(f.host + "/web:1")): local, must(name.NewTag("spare:1")): newImage("amd64"),
	}))
	check(t, tarball.WriteToFile("other.tar", must(name.NewTag("other:1")), newImage("amd64")))
	p := f.has(defaultImages, Request{}, "images.tar")
	if got := p.Images[4].Blobs[1].Digest; string(got) != must(local.ConfigName()).String() {
		t.Error("the image is not that of the archive")
	}
	if !strings.Contains(f.warnings, "docker.io/library/spare:1 in images.tar is not packed") {
		t.Errorf("the warnings are %q", f.warnings)
	}
	f.has("cache:1 init:1 migrate:1 report:1 web:9", Request{Variants: variant(`{"values": {"web": "9"}}`)},
		f.host+"/web:9=other.tar")
	_, err := f.pack("shop", Request{}, "images.tar", f.host+"/web:1=other.tar")
	wantError(t, err, "different images")
	_, _, err = Open(t.Context(), "images.tar")
	wantError(t, err, "images.tar")
	wantError(t, Output().Check("images.tar"), "a package")
}

func TestBadInput(t *testing.T) {
	f := newFixture(t)
	for settings, want := range map[string]string{
		`{"values": {"web": "9"}}`:         "web:9: " + f.host + " does not have it",
		`{"values": {"web": "a b"}}`:       "is not an image name",
		`{"values": {"replicas": "many"}}`: "replicas",
	} {
		_, err := f.pack("shop", Request{Variants: variant(settings)})
		wantError(t, err, want)
	}
	secret := variant("{}")
	secret[0].Application.SecretValues = map[string]spec.Secret{"token": {Password: `Hunter's "2"`}}
	_, err := f.pack("shop", Request{Variants: secret})
	wantError(t, err, "token", "(secret)")
	if strings.Contains(fmt.Sprint(err), "Hunter") {
		t.Errorf("the error has the secret: %v", err)
	}
	_, err = f.pack("shop", Request{Platforms: []string{"linux/arm64"}})
	wantError(t, err, `init:1: it is for "linux/amd64"`, "cache:1")

	write(t, "config.json", "{}")
	_, err = f.pack("shop", Request{})
	wantError(t, err, "docker login "+f.host)
	check(t, os.RemoveAll("shop/charts"))
	for chart, want := range map[string]string{
		"shop": "helm dependency build shop", "absent": "helm pull", "shop/Chart.yaml": "not the archive of a chart",
		"shop/templates": "Chart.yaml",
	} {
		_, err := f.pack(chart, Request{})
		wantError(t, err, want)
	}
	if _, err := os.Stat("out"); err == nil {
		t.Error("a package was written")
	}
	t.Setenv("PATH", "")
	_, err = FindHelm()
	wantError(t, err, "install Helm")
}

func TestDamagedFile(t *testing.T) {
	layer := packtest.Layer(1, 100_000)
	p := packtest.New(t, packtest.Spec{Images: []packtest.Image{{Name: "a.example/web:1", Layers: [][]byte{layer}}}})
	file := filepath.Join(t.TempDir(), "feeds:1.package")
	check(t, Write(t.Context(), file, p.Package, p, nil))
	data := must(os.ReadFile(file))
	data[bytes.Index(data, layer)] ^= 1
	write(t, file, string(data))
	read, content, err := Open(t.Context(), file)
	check(t, err)
	defer content.Close()
	if err := Write(t.Context(), file+".copy", read, content, nil); !errors.Is(err, depot.ErrCorrupt) {
		t.Errorf("with a damaged layer: %v", err)
	}
	write(t, file, string(data[:len(data)/2]))
	_, _, err = Open(t.Context(), file)
	wantError(t, err, "truncated")
}

func TestKubernetesVersion(t *testing.T) {
	want := "{path: k8s.io/kubernetes, version: " + kubernetesVersion + ","
	if !bytes.Contains(must(os.ReadFile("../../../recipes/parts/kubernetes.yaml")), []byte(want)) {
		t.Errorf("set kubernetesVersion to the version in the recipe, which is not %s", kubernetesVersion)
	}
}

func FuzzReadArchive(f *testing.F) {
	f.Add(writeArchive("a", map[string][]byte{"Chart.yaml": []byte("name: a\nversion: 1"), "templates/empty": {}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		files, err := readArchive(data)
		if err != nil {
			return
		}
		_, _ = readMetadata(files["Chart.yaml"])
		normal := writeArchive("a", files)
		if again, err := readArchive(normal); err != nil || len(again) != len(files) {
			t.Errorf("%d of %d files remain: %v", len(again), len(files), err)
		}
	})
}
