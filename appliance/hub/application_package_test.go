package hub_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/registry"
	"roost/appliance/component/registry/pack"
	"roost/appliance/component/registry/pack/packtest"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/depot"
	"roost/images/filesystem"
	"roost/images/release"
)

func (f *fixture) depotThrough(transport http.RoundTripper) *depot.Depot {
	return must(depot.Open(f.t.Context(), "docker://"+link.Host, depot.Options{Transport: transport}))
}

func (f *fixture) hasPackage(p packtest.Package) bool {
	_, err := pack.Read(f.t.Context(), f.depot(), p.Ref())
	if !errors.Is(err, depot.ErrNotFound) {
		check(f.t, err)
	}
	return err == nil
}

func smallPackage(t *testing.T, version string) packtest.Package {
	images := []packtest.Image{{Name: "a.example/web:" + version}}
	return packtest.New(t, packtest.Spec{Version: version, Images: images})
}

func TestPackagePush(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	ctx := t.Context()
	p := smallPackage(t, "1.0.0")
	site := f.asSite(f.site("shop", "shops"))
	for _, others := range []http.RoundTripper{f.person("rita", "reader").Transport(), site.Transport()} {
		if err := p.Push(ctx, f.depotThrough(others)); !errors.Is(err, depot.ErrDenied) {
			t.Errorf("the push of a reader or a site: %v", err)
		}
	}
	bob := f.person("bob", "operator", "shops")
	to := must(f.depotThrough(bob.Transport()).Repository(ctx, p.Ref().Repository()))
	if err := to.PutManifest(ctx, string(p.Digest), release.MediaTypeIndex, p.Index); err == nil || f.hasPackage(p) {
		t.Fatalf("a package without its blobs: %v", err)
	}
	check(t, p.Push(ctx, f.depotThrough(bob.Transport())))
	check(t, p.Push(ctx, f.depotThrough(bob.Transport())))
	own := "/v2/" + p.Ref().Repository()
	for _, request := range []string{
		"POST /v2/edge/blobs/uploads/", "PUT " + own + "/manifests/1.0", "PUT " + own + "/blobs/uploads/manifests/1.0",
		"DELETE " + own + "/manifests/" + string(p.Digest), "DELETE /v1/application-packages/" + p.Ref().String(),
	} {
		method, path, _ := strings.Cut(request, " ")
		if err := bob.Do(ctx, method, path, nil, nil); !api.Denied.In(err) {
			t.Errorf("%s as an operator: %v", request, err)
		}
	}
	for _, limited := range []http.RoundTripper{bob.Transport(), site.Transport()} {
		if tags := must(f.depotThrough(limited).Tags(ctx)); len(tags[p.Ref().Repository()]) > 0 {
			t.Errorf("a site or the operator of one group finds %v", tags)
		}
	}
	unlimited := must(http.NewRequestWithContext(ctx, http.MethodPost, "https://"+link.Host+own+"/blobs/uploads/",
		io.MultiReader(strings.NewReader("any length"))))
	response := must(bob.Transport().RoundTrip(unlimited))
	response.Body.Close()
	if response.StatusCode != http.StatusBadRequest {
		t.Errorf("an upload of unknown length: %s", response.Status)
	}
	f.roost("fleet audit", "person/bob", "push package")
	if out := f.roost("fleet package list", p.Ref().String(), "1.0.0"); strings.Count(out, "feeds@") != 1 {
		t.Error("the package is listed twice")
	}
	if releases := must(hubclient.List[api.HubRelease](ctx, f.admin, "/v1/releases", nil)); len(releases) != 1 {
		t.Errorf("the releases are %+v", releases)
	}

	dir := filepath.Join(f.config.Dir, "depot")
	must(depot.Prune(dir, -time.Hour))
	for _, b := range p.Blobs() {
		content := f.depotThrough(site.Transport()).Blob(ctx, p.Ref().Repository(), b, 0)
		must(io.Copy(io.Discard, content))
		content.Close()
	}
	f.roost("fleet package remove " + p.Ref().String())
	f.roost("! fleet package remove "+p.Ref().String(), "cannot find package")
	if freed := must(depot.Prune(dir, -time.Hour)); freed < p.Size() || f.hasPackage(p) {
		t.Errorf("the removal has freed %d of %d bytes", freed, p.Size())
	}
}

func TestPackagesLeaveSpace(t *testing.T) {
	f := newFixture(t, "")
	_, free, err := filesystem.Space(f.config.Dir)
	check(t, err)
	f.config.Reserve = free / 4 * 3
	f.start()
	f.push("1.0")
	if err := smallPackage(t, "1.0.0").Push(t.Context(), f.depot()); !strings.Contains(fmt.Sprint(err), "too full") {
		t.Errorf("with less than twice the reserve: %v", err)
	}
}

// TestPackageRetention names one package in a small order, and one in a part that orders share.
func TestPackageRetention(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	f.site("shop", "shops")
	f.site("office", "offices")
	const day = 24 * time.Hour
	small := smallPackage(t, "1.0.0")
	large := smallPackage(t, "2.0.0")
	unused := smallPackage(t, "3.0.0")
	again := smallPackage(t, "4.0.0")
	for _, p := range []packtest.Package{small, large, unused, again} {
		check(t, p.Push(t.Context(), f.depot()))
	}
	write(t, "groups/shops.yaml", "applications: {feeds: {package: "+small.Ref().String()+"}}\n")
	write(t, "groups/offices.yaml", "applications: {feeds: {package: "+large.Ref().String()+", values: {a: "+
		strings.Repeat("a", 950)+"}}}\n")
	f.roost("fleet apply . --yes")
	f.roost("! fleet package remove "+large.Ref().String(), "names it")
	f.ahead.Add(int64(20 * day))
	check(t, again.Push(t.Context(), f.depot()))
	f.ahead.Add(int64(11 * day))
	await(t, "removal of the unused package", func() (int, bool) {
		left := len(get[api.HubPage[api.HubPackage]](f, "/v1/application-packages").Items)
		return left, left < 4
	})
	f.stop() // it finishes the removals
	f.start()
	if !f.hasPackage(small) || !f.hasPackage(large) || !f.hasPackage(again) || f.hasPackage(unused) {
		t.Errorf("the hub has:\n%s", f.roost("fleet package list"))
	}
}

// startRegistry returns the registry of a site with Kubernetes.
func startRegistry(t *testing.T) *registry.Registry {
	db := must(store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"}))
	t.Cleanup(db.Close)
	config := &spec.Config{}
	config.Kubernetes = &spec.Kubernetes{}
	must(db.Update(t.Context(), func(tx *store.Tx) error {
		store.Configs().PutAs(tx, "a", config)
		return nil
	}))
	r := registry.New(registry.Config{
		Store: db, Dir: filepath.Join(t.TempDir(), "registry"), Host: "a",
		Space: func() (int64, int64, error) { return 100 << 30, 100 << 30, nil },
	})
	var running sync.WaitGroup
	running.Go(func() { r.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return r
}

// TestPackageUplink measures all bytes of a new link, with its handshakes, for a version with one new layer.
func TestPackageUplink(t *testing.T) {
	const layer = 1_000_000
	f := startHub(t, "")
	site := f.site("shop", "shops")
	images := startRegistry(t)
	uplink := f.meter()
	var before int64 // bytes before the last copy
	for n, version := range []string{"1.0.0", "1.0.1"} {
		p := packtest.New(t, packtest.Spec{Version: version, Images: []packtest.Image{
			{Name: "a.example/db:1", Layers: [][]byte{packtest.Layer(10, 3*layer), packtest.Layer(11, layer)}},
			{
				Name: "a.example/web:" + version, MultiPlatform: true,
				Layers: [][]byte{packtest.Layer(10, 3*layer), packtest.Layer(byte(n), layer)},
			},
		}})
		check(t, p.Push(t.Context(), f.depot()))
		before = uplink.sent.Load() + uplink.received.Load()
		bulk := link.NewClient(f.Charter.Link(f.route, must(site.Authority.Link(time.Now()))))
		check(t, images.CopyPackage(t.Context(), store.Actor{}, p.Ref(), f.depotThrough(bulk.Transport()), nil))
		bulk.Close()
		must(images.Package(t.Context(), p.Digest))
	}
	carried := uplink.sent.Load() + uplink.received.Load() - before
	ratio := float64(carried) / layer
	t.Logf("the uplink has carried %d bytes, %.3f times the new layer", carried, ratio)
	if ratio < 1 || ratio > 1.1 {
		t.Error("want at most 1.1 times")
	}
}
