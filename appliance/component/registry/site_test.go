package registry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	memory "github.com/google/go-containerregistry/pkg/registry"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// origin is the upstream registry, which the certificate of package httptest covers.
const origin = "example.com"

// upstream is every server on the internet. Its repositories below private/ need an account.
type upstream struct {
	*httptest.Server
	admin    *httptest.Server // the same content, for the test's own pushes
	password atomic.Value
	down     atomic.Bool
	sent     atomic.Int64 // bytes on the wire
	// intercept may answer a request in place of the registry.
	intercept atomic.Pointer[func(http.ResponseWriter, *http.Request, http.Handler) bool]
}

func newUpstream(t *testing.T) *upstream {
	content := memory.New(memory.Logger(log.New(io.Discard, "", 0)))
	u := &upstream{admin: httptest.NewServer(content)}
	u.password.Store("right")
	u.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := u.intercept.Load(); f != nil && (*f)(w, r, content) {
			return
		}
		token := r.Header.Get("Authorization")
		switch _, password, ok := r.BasicAuth(); {
		case r.URL.Path == "/token" && ok && password != u.password.Load():
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/token":
			fmt.Fprintf(w, `{"token": "account-%t"}`, ok)
		case token == "", strings.Contains(r.URL.Path, "/private/") && token != "Bearer account-true":
			w.Header().Set("WWW-Authenticate", `Bearer realm="https://`+r.Host+`/token",service="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		default:
			if first, ok := strings.CutSuffix(r.Header.Get("Range"), "-"); ok { // the library needs both ends
				head := httptest.NewRecorder()
				content.ServeHTTP(head, httptest.NewRequest(http.MethodGet, r.URL.Path, nil))
				r.Header.Set("Range", fmt.Sprintf("%s-%d", first, head.Body.Len()-1))
			}
			content.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(u.Close)
	t.Cleanup(u.admin.Close)
	return u
}

func (u *upstream) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	if u.down.Load() {
		return nil, errors.New("network is unreachable")
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, u.Listener.Addr().String())
	return countedConn{conn, &u.sent}, err
}

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (u *upstream) on(f func(http.ResponseWriter, *http.Request, http.Handler) bool) {
	u.intercept.Store(&f)
}

// site is a store with controllers, and a node with a relay.
type site struct {
	*testing.T
	*upstream
	store  *store.Store
	active atomic.Pointer[controller]
	relay  string
	node   *http.Client
	pods   atomic.Pointer[[]string]        // nil: Kubernetes does not respond
	free   atomic.Int64                    // bytes on each disk
	needed atomic.Pointer[[]images.Digest] // packages of applications; nil: they are unknown
	ahead  atomic.Int64                    // nanoseconds by which the clock is ahead
}

type controller struct {
	*Registry
	*httptest.Server
}

func newSite(t *testing.T) *site {
	t.Parallel()
	s := &site{T: t, upstream: newUpstream(t)}
	s.start()
	return s
}

func (s *site) start() {
	t := s.T
	s.store = must(store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"}))
	t.Cleanup(s.store.Close)
	s.free.Store(100 << 30)
	s.use()
	s.configure(func(*spec.Kubernetes) {})
	s.active.Store(s.addController(s.dial))

	key := filepath.Join(t.TempDir(), "relay.pem")
	relay := must(NewRelay(key, "http://site", s, slog.New(slog.DiscardHandler)))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	s.run(func(ctx context.Context) error { return relay.Serve(ctx, listener) })
	text := must(os.ReadFile(key))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	pair := must(tls.X509KeyPair(text, text))
	s.relay = "https://" + listener.Addr().String()
	s.node = &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}},
	}}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (s *site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) run(f func(context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := f(s.Context()); err != nil {
			s.Error(err)
		}
	})
	s.Cleanup(running.Wait)
}

// RoundTrip sends a host's request to the active controller.
func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	r.URL.Host = s.active.Load().Listener.Addr().String()
	r.Header.Set("Test-Node", "yes")
	return http.DefaultTransport.RoundTrip(r)
}

func (s *site) addController(dial func(context.Context, string, string) (net.Conn, error)) *controller {
	c := &controller{}
	c.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !Serves(r.URL.Path):
		case IsReplica(r.URL.Path):
			c.ServeReplica(w, r)
		case r.Header.Get("Test-Node") != "":
			c.ServePull(w, r)
		default:
			c.ServePush(w, r, store.Actor{Name: "operator/ann"})
		}
	}))
	self := "http://" + c.Listener.Addr().String()
	c.Registry = New(Config{
		Store: s.store, Dir: filepath.Join(s.TempDir(), "registry"), Host: "a", Self: self, Dial: dial,
		Peers: http.DefaultTransport,
		Space: func() (int64, int64, error) { return 200 << 30, s.free.Load(), nil },
		Now:   func() time.Time { return time.Now().Add(time.Duration(s.ahead.Load())) },
		Packages: func(context.Context) ([]images.Digest, error) {
			if digests := s.needed.Load(); digests != nil {
				return *digests, nil
			}
			return nil, errors.New("the applications are unknown")
		},
		InUse: func(context.Context) ([]string, error) {
			if names := s.pods.Load(); names != nil {
				return *names, nil
			}
			return nil, errors.New("the API server is down")
		},
	})
	c.Start()
	s.Cleanup(c.Close)
	s.run(c.Run)
	must(s.store.Update(s.Context(), func(tx *store.Tx) error {
		record := &api.Site{Controllers: []string{self}}
		if old := store.Sites().Get(tx, "site"); old != nil {
			record.Controllers = append(old.Controllers, self)
		}
		store.Sites().Put(tx, record)
		return nil
	}))
	return c
}

func (s *site) authority() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
}

func (s *site) configure(change func(*spec.Kubernetes)) {
	c := &spec.Config{}
	c.Kubernetes = &spec.Kubernetes{Registries: []spec.Registry{{Name: origin, Authority: s.authority()}}}
	change(c.Kubernetes)
	must(s.store.Update(s.Context(), func(tx *store.Tx) error {
		store.Configs().PutAs(tx, "a", c)
		return nil
	}))
}

func (s *site) setQuota(quota string) {
	s.configure(func(k *spec.Kubernetes) { k.SiteRegistry = &spec.SiteRegistry{Quota: quota} })
}

func (s *site) use(names ...string) { s.pods.Store(&names) }

// newImage returns an image with two layers of a size each.
func newImage(layer int64) gcr.Image { return must(random.Image(layer, 2)) }

func digestOf(content interface{ Digest() (gcr.Hash, error) }) images.Digest {
	return images.Digest(must(content.Digest()).String())
}

func write(server *httptest.Server, path string, content remote.Taggable) error {
	return remote.Push(must(name.ParseReference(server.Listener.Addr().String()+"/"+path)), content)
}

func (s *site) publish(path string, content remote.Taggable) {
	s.Helper()
	s.check(write(s.admin, path, content))
}

func (s *site) push(path string, content remote.Taggable) error {
	return write(s.active.Load().Server, path, content)
}

// status is the error for a response after which containerd tries the next registry.
type status int

func (s status) Error() string { return fmt.Sprint("status ", int(s)) }

// open sends a request as containerd does: with the parameter ns, and with a password only after a challenge.
func (s *site) open(method string, n Name, endpoint, password string) (*http.Response, error) {
	host, path := n.upstream()
	target := s.relay + "/v2/" + path + "/" + endpoint + "/" + n.reference() + "?ns=" + url.QueryEscape(host)
	request := must(http.NewRequestWithContext(s.Context(), method, target, nil))
	response, err := s.node.Do(request)
	if err == nil && password != "" && strings.HasPrefix(response.Header.Get("WWW-Authenticate"), "Basic ") {
		response.Body.Close()
		request.SetBasicAuth("shop", password)
		response, err = s.node.Do(request)
	}
	if err == nil && response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, status(response.StatusCode)
	}
	return response, err
}

func (s *site) get(n Name, endpoint, password string) ([]byte, types.MediaType, error) {
	response, err := s.open(http.MethodGet, n, endpoint, password)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err == nil && images.DigestOf(data) != n.Digest {
		err = errCorrupt
	}
	return data, types.MediaType(response.Header.Get("Content-Type")), err
}

// resolve returns the digest of an image, and the blobs of its first platform.
func (s *site) resolve(text, password string) (digest images.Digest, blobs []Name, err error) {
	n := must(ParseName(text))
	response, err := s.open(http.MethodHead, n, manifestsEndpoint, password)
	if err != nil {
		return "", nil, err
	}
	digest = images.Digest(response.Header.Get("Docker-Content-Digest"))
	for n.Digest = digest; ; {
		data, mediaType, err := s.get(n, manifestsEndpoint, password)
		if err != nil {
			return "", nil, err
		}
		var m struct {
			Config            gcr.Descriptor
			Layers, Manifests []gcr.Descriptor
		}
		s.check(json.Unmarshal(data, &m))
		if mediaType.IsIndex() {
			n.Digest = images.Digest(m.Manifests[0].Digest.String())
			continue
		}
		for _, d := range append(m.Layers, m.Config) {
			blobs = append(blobs, Name{Repository: n.Repository, Digest: images.Digest(d.Digest.String())})
		}
		return digest, blobs, nil
	}
}

func (s *site) pull(text, password string) (images.Digest, error) {
	digest, blobs, err := s.resolve(text, password)
	for _, n := range blobs {
		if _, _, err := s.get(n, blobsEndpoint, password); err != nil {
			return "", err
		}
	}
	return digest, err
}

func (s *site) pulls(text, password string, want images.Digest) {
	s.Helper()
	if got, err := s.pull(text, password); err != nil || got != want {
		s.Fatalf("the pull of %s returns %s, %v; want %s", text, got, err, want)
	}
}

func (s *site) refuses(text, password string, want status) {
	s.Helper()
	if _, err := s.pull(text, password); err != want {
		s.Fatalf("the pull of %s with password %q returns %v, want %v", text, password, err, want)
	}
}

// awaitDownloads returns when the records show no pending blob.
func (s *site) awaitDownloads() {
	s.Helper()
	ctx, done := context.WithTimeout(s.Context(), 2*time.Minute)
	defer done()
	s.store.Follow(ctx, []string{recordKind}, 0, time.Second, func(context.Context) {
		if !slices.ContainsFunc(must(s.active.Load().state(s.Context())).images, (*image).isPending) {
			done()
		}
	})
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		s.Fatal("a download is still pending")
	}
}

func (s *site) list() *api.RegistryImages { return must(s.active.Load().List(s.Context())) }

func (s *site) has(want ...string) {
	s.Helper()
	var got []string
	for _, i := range s.list().Items {
		got = append(got, i.Name())
	}
	if !slices.Equal(got, want) {
		s.Fatalf("the registry has %q, want %q", got, want)
	}
}
