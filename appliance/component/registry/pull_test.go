package registry

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/random"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/images"
)

const web = origin + "/shop/web:1"

func TestImageCrossesTheUplinkOnce(t *testing.T) {
	s := newSite(t)
	index := must(random.Index(2<<20, 2, 2))
	s.publish("shop/web:1", index)
	var nodes sync.WaitGroup
	for range 3 {
		nodes.Go(func() {
			if got, err := s.pull(web, ""); err != nil || got != digestOf(index) {
				t.Errorf("got %s, %v", got, err)
			}
		})
	}
	nodes.Wait()
	s.awaitDownloads()
	s.has(web)
	i := s.list().Items[0]
	ratio := float64(s.sent.Load()) / float64(i.Size)
	t.Logf("uplink bytes: %.3f times the size", ratio)
	if ratio > 1.1 || i.Size > 5<<20 || i.Copies != 1 {
		t.Errorf("%d bytes crossed the uplink for one platform of %+v", s.sent.Load(), i)
	}
	s.down.Store(true)
	s.pulls(web, "", digestOf(index))
	s.pulls(origin+"/shop/web@"+string(digestOf(index)), "", digestOf(index))
	s.refuses(origin+"/shop/web:2", "", http.StatusBadGateway)
}

func TestLayersThatNoNodeRequestedAreCached(t *testing.T) {
	s := newSite(t)
	image := newImage(1000)
	s.publish("shop/web:1", image)
	_, _, err := s.resolve(web, "")
	s.check(err)
	s.awaitDownloads()
	s.down.Store(true)
	s.pulls(web, "", digestOf(image))
}

func TestMovedTag(t *testing.T) {
	s := newSite(t)
	old := newImage(1000)
	next := newImage(1000)
	s.publish("shop/web:1", old)
	s.pulls(web, "", digestOf(old))
	s.awaitDownloads()

	s.publish("shop/web:1", next)
	s.on(func(w http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		if strings.Contains(r.URL.Path, "/blobs/") {
			panic(http.ErrAbortHandler)
		}
		return false
	})
	s.refuses(web, "", http.StatusBadGateway)
	s.down.Store(true)
	s.pulls(web, "", digestOf(old)) // the new image is incomplete

	s.down.Store(false)
	s.intercept.Store(nil)
	s.pulls(web, "", digestOf(next))
	s.awaitDownloads()
	s.down.Store(true)
	s.pulls(web, "", digestOf(next))
	s.pulls(origin+"/shop/web@"+string(digestOf(old)), "", digestOf(old))
}

func TestPullSecrets(t *testing.T) {
	s := newSite(t)
	const private = origin + "/private/db:1"
	image := newImage(1000)
	s.publish("private/db:1", image)
	s.refuses(private, "", http.StatusUnauthorized)
	s.refuses(private, "wrong", http.StatusUnauthorized)
	s.pulls(private, "right", digestOf(image))
	s.awaitDownloads()
	_, blobs, err := s.resolve(private, "right")
	s.check(err)
	for _, down := range []bool{false, true} {
		s.down.Store(down)
		s.pulls(private, "right", digestOf(image))
		for _, password := range []string{"", "wrong"} {
			s.refuses(private, password, http.StatusUnauthorized)
			s.refuses(origin+"/private/db@"+string(digestOf(image)), password, http.StatusUnauthorized)
			if _, _, err := s.get(blobs[0], blobsEndpoint, password); err != status(http.StatusUnauthorized) {
				t.Errorf("a layer with password %q: %v", password, err)
			}
		}
	}

	// A public manifest lists the same layers, but its repository does not have them.
	s.down.Store(false)
	s.publish("shop/web:1", image)
	s.on(func(w http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		missing := strings.HasPrefix(r.URL.Path, "/v2/shop/web/blobs/")
		if missing {
			http.NotFound(w, r)
		}
		return missing
	})
	s.refuses(web, "", http.StatusBadGateway)

	s.password.Store("rotated")
	s.refuses(private, "right", http.StatusUnauthorized)
	s.pulls(private, "rotated", digestOf(image))
	s.down.Store(true)
	s.refuses(private, "right", http.StatusUnauthorized)
	s.pulls(private, "rotated", digestOf(image))
}

func TestSitePasswordAppliesToAllPods(t *testing.T) {
	s := newSite(t)
	image := newImage(1000)
	s.publish("private/db:1", image)
	s.configure(func(k *spec.Kubernetes) {
		k.Registries[0].Username = "site"
		k.Registries[0].Password = "right"
	})
	s.pulls(origin+"/private/db:1", "", digestOf(image))
	if i := s.list().Items[0]; i.Source != api.ImageCached {
		t.Errorf("got %+v", i)
	}
}

func TestMirrorsAndAuthorities(t *testing.T) {
	s := newSite(t)
	image := newImage(1000)
	s.publish("shop/web:1", image)
	s.publish("cache/library/nginx:latest", image)
	s.configure(func(k *spec.Kubernetes) { k.Registries = nil })
	s.refuses(web, "", http.StatusBadGateway) // its CA is unknown

	var namespace atomic.Value
	s.on(func(_ http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		if r.URL.Query().Has("ns") {
			namespace.Store(r.URL.Query().Get("ns"))
		}
		return false
	})
	s.configure(func(k *spec.Kubernetes) {
		k.Registries = append(k.Registries, spec.Registry{Name: "*", Mirrors: []string{origin + "/cache"}})
	})
	s.pulls("nginx", "", digestOf(image))
	if namespace.Load() != "docker.io" {
		t.Errorf("the mirror received ns=%v", namespace.Load())
	}
	s.refuses(origin+"/shop/none:1", "", http.StatusNotFound)
	s.refuses("localhost:5000/library/nginx", "", http.StatusNotFound)
	s.configure(func(k *spec.Kubernetes) { k.SiteRegistry = &spec.SiteRegistry{Disabled: true} })
	s.refuses("nginx", "", http.StatusNotFound)
}

func TestProxy(t *testing.T) {
	s := newSite(t)
	image := newImage(1000)
	s.publish("shop/web:1", image)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Header.Get("Proxy-Authorization") == "" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		far := must(s.dial(r.Context(), "tcp", r.Host))
		defer far.Close()
		near, _, _ := http.NewResponseController(w).Hijack()
		defer near.Close()
		io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(near, far)
		io.Copy(far, near)
	}))
	defer proxy.Close()
	host := &spec.Config{}
	host.Proxy = &spec.Proxy{URL: proxy.URL, Username: "site", Password: "secret"}
	host.CertificateAuthorities = s.authority()
	r := New(Config{
		Egress: &egress.Policy{Root: t.TempDir(), Config: func() (*spec.Config, error) { return host, nil }},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != proxy.Listener.Addr().String() {
				return nil, errors.New("only the proxy is reachable")
			}
			return (&net.Dialer{}).DialContext(ctx, network, address)
		},
	})
	n := must(ParseName(web))
	if m, err := r.fetchManifest(t.Context(), endpoints(&spec.Kubernetes{}, n, nil), n); err != nil {
		t.Error(err)
	} else if m.Digest != digestOf(image) {
		t.Errorf("got %s", m.Digest)
	}
}

// TestLayerStreamsAndResumes has the uplink break in the middle of a layer, after the node has received that half.
func TestLayerStreamsAndResumes(t *testing.T) {
	s := newSite(t)
	image := must(random.Image(4<<20, 1))
	s.publish("shop/web:1", image)
	layer := digestOf(must(image.Layers())[0])
	received := make(chan struct{})
	s.on(func(w http.ResponseWriter, r *http.Request, content http.Handler) bool {
		if !strings.HasSuffix(r.URL.Path, string(layer)) || r.Header.Get("Range") != "" {
			return false
		}
		entire := httptest.NewRecorder()
		content.ServeHTTP(entire, r)
		w.Write(entire.Body.Bytes()[:2<<20])
		http.NewResponseController(w).Flush()
		select {
		case <-received:
		case <-r.Context().Done():
		}
		panic(http.ErrAbortHandler)
	})
	_, blobs, err := s.resolve(web, "")
	s.check(err)
	response := must(s.open(http.MethodGet, blobs[0], blobsEndpoint, ""))
	defer response.Body.Close()
	half := must(io.ReadAll(io.LimitReader(response.Body, 1<<20)))
	close(received)
	if got := images.DigestOf(append(half, must(io.ReadAll(response.Body))...)); got != layer {
		t.Errorf("got %s, want %s", got, layer)
	}
	if s.sent.Load() > 4<<20*11/10 {
		t.Errorf("%d bytes crossed the uplink", s.sent.Load())
	}
}

func TestDamagedBlobIsFetchedAgain(t *testing.T) {
	s := newSite(t)
	image := newImage(1000)
	s.publish("shop/web:1", image)
	s.pulls(web, "", digestOf(image))
	s.awaitDownloads()
	path := s.active.Load().files.path(blobDir, digestOf(must(image.Layers())[0]).Hex())
	s.check(os.WriteFile(path, make([]byte, must(os.Stat(path)).Size()), 0o600))
	if _, err := s.pull(web, ""); errors.Is(err, errCorrupt) { // a broken response is resumed
		t.Error("the node has received the damaged layer")
	}
	s.pulls(web, "", digestOf(image))
}

func TestRelayPassesOnlyPullsOfContainerd(t *testing.T) {
	s := newSite(t)
	for _, request := range []string{
		"GET /v1/site?ns=a.b", "GET /v2/_replica/?ns=a.b", "GET /v2/edge/manifests/1", "PUT /v2/web/manifests/1?ns=a.b",
	} {
		method, path, _ := strings.Cut(request, " ")
		response := must(s.node.Do(must(http.NewRequest(method, s.relay+path, nil))))
		response.Body.Close()
		if response.StatusCode != http.StatusNotFound {
			t.Errorf("%s: %s", request, response.Status)
		}
	}
	stranger := s.node.Transport.(*http.Transport).Clone()
	stranger.TLSClientConfig.Certificates = nil
	if _, err := (&http.Client{Transport: stranger}).Get(s.relay + "/v2/"); err == nil {
		t.Error("the relay serves a client without its key")
	}
}

func TestUpstreamOnLoopbackIsRefused(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the server got a request")
	}))
	defer server.Close()
	upstream := endpoint{Registry: spec.Registry{Name: server.Listener.Addr().String(), PlainHTTP: true}}
	_, err := New(Config{}).fetchManifest(t.Context(), []endpoint{upstream}, must(ParseName(web)))
	if !errors.Is(err, errUnavailable) || !strings.Contains(err.Error(), "another machine") {
		t.Errorf("got %v", err)
	}
}
