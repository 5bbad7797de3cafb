package depot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"roost/images"
	"roost/images/certificates"
	"roost/images/download"
	"roost/images/release"
	"roost/images/stall"
)

// remote is an OCI registry, or one repository of it.
type remote struct {
	registry   name.Registry
	repository string // "" for all
	base       http.RoundTripper
	own        *http.Transport // underlies base; nil if the caller's transport is used unchanged
	keychain   authn.Keychain
	retry      retryPolicy
	rate       func() int64

	mu           sync.Mutex
	clients      map[string]*http.Client // clients by scope
	destinations map[string]bool         // repositories that are being pushed to
}

// Limits on list responses.
const (
	maxPages = 1000
	pageSize = 1000
)

func openRemote(r Reference, o Options) (*remote, error) {
	plain := o.PlainHTTP || r.Loopback()
	options := []name.Option{name.StrictValidation}
	if plain {
		options = append(options, name.Insecure)
	}
	registry, err := name.NewRegistry(r.Host, options...)
	if err != nil {
		return nil, err
	}
	s := &remote{
		registry: registry, repository: r.Repository, base: o.Transport, keychain: o.Keychain, rate: o.Rate,
		retry: newRetryPolicy(o), clients: map[string]*http.Client{}, destinations: map[string]bool{},
	}
	if s.base == nil {
		s.base = http.DefaultTransport
	}
	if t, ok := s.base.(*http.Transport); ok {
		s.own = bulk(t)
		s.base = s.own
	}
	if o.Transport == nil && s.own != nil {
		if err := certificates.Add(s.own, r.Host); err != nil {
			return nil, err
		}
	}
	if !plain {
		s.base = onlyTLS{s.base}
	}
	return s, nil
}

// bulk returns a copy of t that uses only HTTP/1.1. Sequential transfers of hundreds of megabytes gain nothing from
// multiplexing, and Go downloads them 1.7 times as fast without it.
func bulk(t *http.Transport) *http.Transport {
	t = t.Clone()
	t.ForceAttemptHTTP2 = false
	t.Protocols = new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	if t.TLSClientConfig != nil {
		t.TLSClientConfig.NextProtos = []string{"http/1.1"}
	}
	return t
}

func (s *remote) Close() error {
	if s.own != nil {
		s.own.CloseIdleConnections()
	}
	return nil
}

// onlyTLS rejects requests without TLS. A redirect, or go-containerregistry's heuristic for private addresses, could
// otherwise downgrade the connection.
type onlyTLS struct{ http.RoundTripper }

func (t onlyTLS) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, fmt.Errorf("refusing to use %s without TLS for %s", r.URL.Scheme, r.URL.Host)
	}
	return t.RoundTripper.RoundTrip(r)
}

// client returns an HTTP client that is authorized for action ("pull" or "pull,push") in repository. The first call
// for a scope logs in.
func (s *remote) client(ctx context.Context, repository, action string) (*http.Client, error) {
	scope := s.registry.Scope("")
	if repository != "" {
		scope = "repository:" + repository + ":" + action
	}
	s.mu.Lock()
	client := s.clients[scope]
	s.mu.Unlock()
	if client != nil {
		return client, nil
	}
	auth := authn.Anonymous
	if s.keychain != nil {
		var err error
		auth, err = authn.Resolve(ctx, s.keychain, s.registry)
		if err != nil {
			return nil, err
		}
	}
	t, err := transport.NewWithContext(ctx, s.registry, auth, s.base, []string{scope})
	if err != nil {
		return nil, loginError(err)
	}
	client = &http.Client{Transport: t}
	s.mu.Lock()
	s.clients[scope] = client
	s.mu.Unlock()
	return client, nil
}

// request describes one request to the registry.
type request struct {
	method     string
	repository string
	path       string // path below /v2/, or an absolute URL
	header     http.Header
	body       io.Reader
	length     int64
	want       []int
}

func (s *remote) resolve(path string) string {
	if strings.Contains(path, "://") {
		return path
	}
	return s.registry.Scheme() + "://" + s.registry.RegistryStr() + "/v2/" + path
}

// action returns the scope to request. Reads from a push destination also request push scope, because some registries
// create the repository only then, and deny reads until it exists.
func (s *remote) action(q request) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.method == http.MethodGet || q.method == http.MethodHead {
		if !s.destinations[q.repository] {
			return transport.PullScope
		}
	}
	return transport.PushScope
}

// do sends a request and checks the status. The caller closes the body.
func (s *remote) do(ctx context.Context, q request) (*http.Response, error) {
	client, err := s.client(ctx, q.repository, s.action(q))
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, q.method, s.resolve(q.path), q.body)
	if err != nil {
		return nil, err
	}
	if q.body != nil {
		r.ContentLength = q.length
	}
	for key, values := range q.header {
		r.Header[key] = values
	}
	r.Header.Set("Accept-Encoding", "identity") // the digest covers the bytes as sent
	resp, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	if err := transport.CheckError(resp, q.want...); err != nil {
		return nil, errors.Join(busy(classify(err), resp), resp.Body.Close())
	}
	return resp, nil
}

// get reads an entire document of at most limit bytes, and retries if the connection breaks.
func (s *remote) get(ctx context.Context, q request, limit int64) (data []byte, header http.Header, err error) {
	for n := 1; ; n++ {
		data, header, err = s.getOnce(ctx, q, limit)
		if err == nil || permanent(err) || ctx.Err() != nil || n > s.retry.retries {
			return data, header, err
		}
		if err := s.retry.wait(ctx, n, err); err != nil {
			return nil, nil, err
		}
	}
}

func (s *remote) getOnce(ctx context.Context, q request, limit int64) ([]byte, http.Header, error) {
	watch := stall.NewWatch(ctx, s.retry.stall)
	defer watch.Close()
	watch.Start()
	resp, err := s.do(watch.Context, q)
	stalled := watch.Answered()
	var data []byte
	var header http.Header
	if err == nil {
		header = resp.Header
		data, err = io.ReadAll(io.LimitReader(watch.Reader(resp.Body), limit+1))
		_ = resp.Body.Close() // only the data matters, not how the connection ended
		stalled = errors.Is(context.Cause(watch.Context), ErrStalled)
	}
	if stalled && err != nil {
		return nil, nil, ErrStalled
	}
	if err == nil && int64(len(data)) > limit {
		return nil, nil, fmt.Errorf("response has more than %d bytes: %w", limit, ErrCorrupt)
	}
	return data, header, err
}

func (s *remote) manifest(ctx context.Context, repository, reference string) ([]byte, error) {
	return s.manifestAs(ctx, repository, reference)
}

// manifestAs accepts the media types of OCI, and some others.
func (s *remote) manifestAs(ctx context.Context, repository, reference string, others ...string) ([]byte, error) {
	accepted := append([]string{release.MediaTypeManifest, release.MediaTypeIndex}, others...)
	data, _, err := s.get(ctx, request{
		method: http.MethodGet, repository: repository, path: repository + "/manifests/" + reference,
		header: http.Header{"Accept": accepted}, want: []int{http.StatusOK},
	}, maxManifest)
	if err != nil {
		return nil, err
	}
	if digest, err := images.ParseDigest(reference); err == nil {
		if got := images.DigestOf(data); got != digest {
			return nil, fmt.Errorf("got %s instead of %s: %w", got, digest, ErrCorrupt)
		}
	}
	return data, nil
}

func (s *remote) blob(
	ctx context.Context, repository string, d release.Descriptor, at *download.Position,
) (io.ReadCloser, error) {
	q := request{method: http.MethodGet, repository: repository, path: repository + "/blobs/" + string(d.Digest),
		header: http.Header{}, want: []int{http.StatusOK, http.StatusPartialContent}}
	at.SetRange(q.header)
	resp, err := s.do(ctx, q)
	if err != nil {
		return nil, err
	}
	body, err := at.Accept(resp)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, ErrCorrupt)
	}
	return readCloser{throttle(ctx, body, s.rate), body}, nil
}

func (s *remote) tags(ctx context.Context) ([]repoTag, error) {
	repositories := []string{s.repository}
	if s.repository == "" {
		var err error
		repositories, err = s.list(ctx, "", "_catalog", "repositories")
		if err != nil {
			return nil, err
		}
	}
	var repoTags []repoTag
	for _, repository := range repositories {
		if !validRepository(repository) {
			return nil, fmt.Errorf("the registry lists %q, which is not a valid repository name", repository)
		}
		tags, err := s.list(ctx, repository, repository+"/tags/list", "tags")
		if errors.Is(err, ErrNotFound) {
			continue // the repository is still empty
		}
		if err != nil {
			return nil, err
		}
		for _, tag := range tags {
			if validTag(tag) {
				repoTags = append(repoTags, repoTag{repository, tag})
			}
		}
	}
	return repoTags, nil
}

// list follows the pages of a list of names.
func (s *remote) list(ctx context.Context, repository, path, field string) ([]string, error) {
	var all []string
	err := s.pages(ctx, repository, path, "?n="+strconv.Itoa(pageSize), func(data []byte) error {
		var page map[string]json.RawMessage
		var names []string
		if err := json.Unmarshal(data, &page); err != nil {
			return err
		}
		if raw, ok := page[field]; ok {
			if err := json.Unmarshal(raw, &names); err != nil {
				return err
			}
		}
		all = append(all, names...)
		return nil
	})
	return all, err
}

// pages reads a paginated document.
func (s *remote) pages(ctx context.Context, repository, path, query string, read func(data []byte) error) error {
	for range maxPages {
		data, header, err := s.get(ctx, request{
			method: http.MethodGet, repository: repository, path: path + query, want: []int{http.StatusOK},
		}, maxManifest)
		if err != nil {
			return err
		}
		if err := read(data); err != nil {
			return fmt.Errorf("cannot parse list %s: %w", path, err)
		}
		next, ok := nextPage(header.Get("Link"))
		if !ok {
			return nil
		}
		query = "?" + next
	}
	return fmt.Errorf("list %s has more than %d pages", path, maxPages)
}

// nextPage extracts the query from a Link header such as </v2/…?n=…&last=…>; rel="next". It ignores the path.
func nextPage(link string) (query string, ok bool) {
	target, rel, ok := strings.Cut(strings.TrimPrefix(link, "<"), ">")
	if !ok || !strings.Contains(rel, `rel="next"`) {
		return "", false
	}
	u, err := url.Parse(target)
	if err != nil || u.RawQuery == "" {
		return "", false
	}
	return u.RawQuery, true
}

func (s *remote) referrers(
	ctx context.Context, repository string, subject images.Digest,
) ([]release.Descriptor, error) {
	var all []release.Descriptor
	err := s.pages(ctx, repository, repository+"/referrers/"+string(subject), "", func(data []byte) error {
		index, err := release.ParseIndex(data)
		all = append(all, index.Manifests...)
		return err
	})
	return all, err
}
