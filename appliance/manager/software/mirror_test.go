package software

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release"
	"roost/images/release/releasetest"
)

// directory is the depot of a controller.
type directory struct {
	*depot.Depot
	dir string
}

func (d directory) Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error) {
	r, err := d.Get(ctx, string(digest))
	if errors.Is(err, depot.ErrNotFound) {
		return nil, nil, api.NotFound.Wrap(err)
	}
	if err != nil {
		return nil, nil, err
	}
	return Describe(r), &r.Document.Needs, nil
}

func (d directory) Releases(ctx context.Context) (out []api.Release, err error) {
	entries, err := d.List(ctx)
	for _, e := range entries {
		out = append(out, api.Release{Digest: e.Digest, Name: e.Name, Version: e.Version})
	}
	return out, err
}

func (d directory) Arrived(_ context.Context, digest images.Digest) (time.Time, error) {
	info, err := os.Stat(filepath.Join(d.dir, "blobs", "sha256", digest.Hex()))
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}

func (d directory) Remove(ctx context.Context, digest images.Digest) error {
	r, err := d.Get(ctx, string(digest))
	if err != nil {
		return err
	}
	return d.Depot.Remove(ctx, r)
}

func (d directory) Sweep(_ context.Context, age time.Duration) (int64, error) {
	return depot.Prune(d.dir, age)
}

func (d directory) has(t *testing.T, digest images.Digest) bool {
	t.Helper()
	releases, err := d.Releases(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range releases {
		if r.Digest == digest {
			return true
		}
	}
	return false
}

// pair is a site of two controllers: releases are pushed to the first, the second mirrors them.
type pair struct {
	key      *ecdsa.PrivateKey
	records  *store.Store
	manager  *Manager
	url      string // of the first
	first    directory
	second   directory
	mirror   *Mirror
	full     atomic.Pointer[error]
	ahead    atomic.Int64                                  // how far the second's clock is ahead
	answered func(http.ResponseWriter, *http.Request) bool // takes requests to the first; nil: none
}

func newPair(t *testing.T) *pair {
	t.Helper()
	p := &pair{key: releasetest.Key(t)}
	var err error
	p.records, err = store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "controller"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.records.Close)
	for _, d := range []*directory{&p.first, &p.second} {
		d.dir = filepath.Join(t.TempDir(), "depot")
		d.Depot = depottest.Open(t, "oci:"+d.dir)
	}
	var urls []string
	for n, d := range []directory{p.first, p.second} {
		config := depot.RegistryConfig{Allow: func(*http.Request, bool, string) error { return nil }}
		if n == 0 {
			config.Arrived = func(ctx context.Context, r images.Digest) error { return p.manager.Pushed(ctx, r) }
			config.Withdraw = func(ctx context.Context, r images.Digest, remove func() error) error {
				return p.manager.Withdraw(ctx, r, remove)
			}
		}
		registry, err := depot.NewRegistry(d.dir, config)
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if n == 1 || p.answered == nil || !p.answered(w, r) {
				registry.ServeHTTP(w, r)
			}
		}))
		t.Cleanup(server.Close)
		urls = append(urls, server.URL)
	}
	p.url = urls[0]
	p.site(t, &api.Site{Controllers: urls})
	retry := depot.Options{Stall: 5 * time.Second, Retries: 1, Pause: time.Millisecond}
	p.manager = New(Config{
		Store: p.records, Depot: p.first, Peers: &Peers{Self: urls[0], Retry: retry, ReplicaTimeout: time.Minute},
	})
	p.mirror = NewMirror(MirrorConfig{
		Store: p.records, Depot: p.second, To: p.second.Depot, Peers: &Peers{Self: urls[1], Retry: retry},
		Trusted: func(b release.Bundle) error {
			_, err := release.Verify(b, release.Policy{Keys: []*ecdsa.PublicKey{&p.key.PublicKey}})
			return err
		},
		CheckSpace: func() error {
			if why := p.full.Load(); why != nil {
				return *why
			}
			return nil
		},
		Now: func() time.Time { return time.Now().Add(time.Duration(p.ahead.Load())) },
	})
	return p
}

func (p *pair) site(t *testing.T, site *api.Site) {
	t.Helper()
	if _, err := p.records.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, site)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// place puts a release into the first controller's depot, as if it was pushed before the second came.
func (p *pair) place(t *testing.T, version images.Version, key *ecdsa.PrivateKey) images.Digest {
	t.Helper()
	r := depottest.Publish(t, "oci:"+p.first.dir, imagestest.Release("edge", version), key)
	_, err := p.records.Update(t.Context(), func(tx *store.Tx) error {
		store.Releases().Put(tx, &store.Release{Digest: r.Manifest.Digest, Name: "edge", Version: version})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return r.Manifest.Digest
}

// TestPushReachesTwoControllers pushes a release to one controller. When that is done another one has it, too; when it
// is withdrawn it goes from both, unless the site uses it.
func TestPushReachesTwoControllers(t *testing.T) {
	p := newPair(t)
	ctx, stop := context.WithCancel(t.Context())
	var run sync.WaitGroup
	run.Go(func() {
		if err := p.mirror.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	shop := "oci:" + filepath.Join(t.TempDir(), "shop")
	site := depottest.Open(t,
		"docker://"+strings.TrimPrefix(p.url, "http://"))
	var pushed []*depot.Release
	for _, version := range []images.Version{"1", "2"} {
		r, err := depot.Copy(t.Context(), depottest.Publish(t, shop, imagestest.Release("edge", version), p.key), site,
			depot.CopyOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if !p.second.has(t, r.Manifest.Digest) {
			t.Fatalf("the push of release %s is done, and one controller only has it", version)
		}
		pushed = append(pushed, r)
	}
	stop()
	run.Wait()
	err := p.records.View(t.Context(), func(tx *store.Tx) error {
		for _, r := range store.Releases().List(tx) {
			if len(r.Controllers) != 2 || r.Arrived.IsZero() {
				t.Errorf("record %+v, want two controllers", r)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range pushed {
		if err := site.Remove(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	used := pushed[1].Manifest.Digest
	if _, err := p.records.Update(t.Context(), func(tx *store.Tx) error {
		store.SetCurrent(tx, used)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	p.ahead.Store(int64(time.Hour))
	if err := p.mirror.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	if p.second.has(t, pushed[0].Manifest.Digest) || !p.second.has(t, used) {
		t.Error("want the withdrawn release gone from the second controller, and the one in use still there")
	}
}

// TestPushToOneControllerAlone has nobody fetch what is pushed: the push must not be called done.
func TestPushToOneControllerAlone(t *testing.T) {
	p := newPair(t)
	p.manager.config.Peers.ReplicaTimeout = time.Millisecond
	site, err := depot.Open(t.Context(), "docker://"+strings.TrimPrefix(p.url, "http://"), depot.Options{Retries: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	made := depottest.Publish(t, "oci:"+filepath.Join(t.TempDir(), "shop"), imagestest.Release("edge", "1"), p.key)
	if _, err = depot.Copy(t.Context(), made, site, depot.CopyOptions{}); err == nil ||
		!strings.Contains(err.Error(), "on one controller only") {
		t.Errorf("the push ended with %v", err)
	}
	// The second controller fetches it only after the client has used up its retries.
	late := depot.CopyOptions{Busy: func() bool { return p.mirror.Ensure(t.Context()) == nil }}
	if _, err = depot.Copy(t.Context(), made, site, late); err != nil || !p.second.has(t, made.Manifest.Digest) {
		t.Errorf("a push that waits: %v", err)
	}
}

// TestMirrorResumes loses the first controller in the middle of a transfer.
func TestMirrorResumes(t *testing.T) {
	p := newPair(t)
	digest := p.place(t, "1", p.key)
	uki := imagestest.Release("edge", "1").UKI
	var down atomic.Bool
	var asked []string // ranges of the UKI
	p.answered = func(w http.ResponseWriter, r *http.Request) bool {
		if down.Load() {
			panic(http.ErrAbortHandler)
		}
		if r.Method != http.MethodGet || !strings.HasSuffix(r.URL.Path, "/blobs/"+string(uki.Digest)) {
			return false
		}
		asked = append(asked, r.Header.Get("Range"))
		if len(asked) > 1 {
			return false
		}
		down.Store(true)
		w.Header().Set("Content-Length", "20000")
		_, _ = w.Write(imagestest.Content(imagestest.Release("edge", "1"), images.KindUKI)[:12000])
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
	if err := p.mirror.Ensure(t.Context()); err == nil || p.mirror.Err() == nil {
		t.Fatal("the transfer was cut, and nobody says so")
	}
	down.Store(false)
	if err := p.mirror.Ensure(t.Context()); err != nil || p.mirror.Err() != nil || !p.second.has(t, digest) {
		t.Fatalf("after the cut: %v", err)
	}
	if len(asked) != 2 || asked[1] != "bytes=12000-" {
		t.Errorf("the part was asked for by %q, want the second time from byte 12000", asked)
	}
}

// TestMirrorShowsNoUnsignedRelease reads the second controller's depot at each request of a transfer, which is where
// the loss of the first controller can stop it. Hosts and roost release use look a release up by its digest.
func TestMirrorShowsNoUnsignedRelease(t *testing.T) {
	p := newPair(t)
	digest := p.place(t, "1", p.key)
	check := func(when string) (found bool) {
		r, err := p.second.Get(t.Context(), string(digest))
		if errors.Is(err, depot.ErrNotFound) {
			return false
		}
		if err == nil {
			err = p.mirror.config.Trusted(r.Bundle)
		}
		if err != nil {
			t.Errorf("%s: %v", when, err)
		}
		return true
	}
	p.answered = func(_ http.ResponseWriter, r *http.Request) bool {
		check("before the request for " + r.URL.Path)
		return false
	}
	if err := p.mirror.Ensure(t.Context()); err != nil || !check("after the transfer") {
		t.Errorf("the release was not fetched: %v", err)
	}
}

// TestMirrorOfWithdrawnRelease removes a release from the first controller while the second one fetches its parts.
func TestMirrorOfWithdrawnRelease(t *testing.T) {
	p := newPair(t)
	digest := p.place(t, "1", p.key)
	uki := imagestest.Release("edge", "1").UKI
	p.answered = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/blobs/"+string(uki.Digest)) {
			if err := p.first.Remove(r.Context(), digest); err != nil {
				t.Error(err)
			}
		}
		return false
	}
	if err := p.mirror.Ensure(t.Context()); !errors.Is(err, depot.ErrNotFound) {
		t.Errorf("the transfer ended with %v, want %v", err, depot.ErrNotFound)
	}
	if _, err := p.second.Get(t.Context(), string(digest)); !errors.Is(err, depot.ErrNotFound) {
		t.Errorf("the second controller has the release without its signature: %v", err)
	}
}

func TestMirrorRefuses(t *testing.T) {
	p := newPair(t)
	foreign := p.place(t, "1", releasetest.Key(t))
	if err := p.mirror.Ensure(t.Context()); err == nil || p.second.has(t, foreign) {
		t.Errorf("a release signed by a foreign key is fetched: %v", err)
	}
	if err := p.manager.Withdraw(t.Context(), foreign, func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	good := p.place(t, "2", p.key)
	why := errors.New("the disk is short of room")
	p.full.Store(&why)
	if err := p.mirror.Ensure(t.Context()); !errors.Is(err, why) || p.second.has(t, good) {
		t.Errorf("on a full disk: %v", err)
	}
	p.full.Store(nil)
	if err := p.mirror.Ensure(t.Context()); err != nil || !p.second.has(t, good) {
		t.Errorf("with room again: %v", err)
	}
}

// TestStockOfOneController opens a site whose depot is older than the records of releases.
func TestStockOfOneController(t *testing.T) {
	p := newPair(t)
	p.site(t, &api.Site{Controllers: []string{p.url}})
	r := depottest.Publish(t, "oci:"+p.first.dir, imagestest.Release("edge", "1"), p.key)
	recorded := func() (out []images.Digest) {
		if err := p.manager.Tidy(t.Context()); err != nil {
			t.Fatal(err)
		}
		err := p.records.View(t.Context(), func(tx *store.Tx) error {
			for _, r := range store.Releases().List(tx) {
				out = append(out, r.Digest)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	if got := recorded(); len(got) != 1 || got[0] != r.Manifest.Digest {
		t.Errorf("records %v, want the release of the depot", got)
	}
	if err := p.first.Remove(t.Context(), r.Manifest.Digest); err != nil {
		t.Fatal(err)
	}
	if got := recorded(); len(got) != 0 {
		t.Errorf("records %v of an empty depot", got)
	}
}

func TestRecordWithoutArchitectureIsCompleted(t *testing.T) {
	p := newPair(t)
	arm := imagestest.Release("edge-arm64", "1")
	arm.Architecture = "arm64"
	current := p.place(t, "1", p.key)
	want := depottest.Publish(t, "oci:"+p.first.dir, arm, p.key).Manifest.Digest
	_, err := p.records.Update(t.Context(), func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		site.Current = current
		store.Sites().Put(tx, site)
		store.Releases().Put(tx, &store.Release{Digest: want, Name: arm.Name, Version: arm.Version})
		return nil
	})
	err = errors.Join(err, p.manager.Tidy(t.Context()), p.records.View(t.Context(), func(tx *store.Tx) error {
		if got := store.ReleaseFor(tx, "arm64"); got != want {
			t.Errorf("an Arm machine gets %s, want %s", got, want)
		}
		return nil
	}))
	if err != nil {
		t.Fatal(err)
	}
}
