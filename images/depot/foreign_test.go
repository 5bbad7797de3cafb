package depot_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"roost/images"
	"roost/images/depot"
	"roost/images/imagestest"
	"roost/images/release"
)

// foreign is a registry on this computer that departs from the distribution specification as one that people have
// does.
type foreign struct {
	quirks  []quirk
	chunks  string // where the chunks of a part begin whose first one breaks off after 5000 bytes
	refusal string // what the client says about a registry that cannot take a release; "" for one that can
}

// quirk is one departure. It answers a request or hands it on.
type quirk func(w http.ResponseWriter, r *http.Request, next http.Handler)

// foreignRegistries returns the registries by name. Their quirks are documented by their makers or were measured.
func foreignRegistries(t *testing.T) map[string]foreign {
	tokenServer := httptest.NewServer(http.HandlerFunc(issueToken))
	t.Cleanup(tokenServer.Close)
	byName := strings.Replace(tokenServer.URL, "127.0.0.1", "localhost", 1)
	noStatus := refuse(http.MethodGet, "/blobs/uploads/", http.StatusNotFound)
	noReferrers := refuse(http.MethodGet, "/referrers/", http.StatusNotFound)
	return map[string]foreign{
		"GHCR": {
			quirks: []quirk{limitChunks, hideBlobs(), webPageAsStatus, noReferrers},
			chunks: "0 0",
		},
		"Amazon ECR": {
			quirks: []quirk{createChunks, noStatus},
			chunks: "0 0",
		},
		"Docker Hub": {
			quirks: []quirk{noStatus, emptyReferrers, askForPause(time.Second), wantTokens("")},
			chunks: "0 0",
		},
		"GitLab": {
			quirks: []quirk{noStatus, noReferrers, knowMediaTypes(true), wantTokens(byName)},
			chunks: "0 0",
		},
		"Quay": {
			quirks: []quirk{statusAhead, ignoreRanges, wantTokens(""), createByToken()},
			chunks: "0 5001 5000",
		},
		"Harbor": {
			quirks: []quirk{noStatus, refuse(http.MethodGet, "/referrers/", http.StatusUnauthorized), wantTokens("")},
			chunks: "0 0",
		},
		"Artifactory": {
			quirks: []quirk{refuse(http.MethodGet, "/referrers/", http.StatusNotAcceptable)},
			chunks: "0 5000",
		},
		"Forgejo": {
			quirks: []quirk{statusAhead, noReferrers, wantTokens("")},
			chunks: "0 5001 5000",
		},
		"zot": {chunks: "0 5000"},
		"GitLab.com": {
			quirks:  []quirk{knowMediaTypes(false)},
			refusal: "set REGISTRY_FF_DYNAMIC_MEDIA_TYPES=true",
		},
		"Docker Hub after too many requests": {
			quirks:  []quirk{askForPause(time.Hour)},
			refusal: "retry after 1h0m0s",
		},
		"Amazon ECR without the repository": {
			quirks:  []quirk{refuse(http.MethodPost, "/blobs/uploads/", http.StatusNotFound)},
			refusal: "aws ecr create-repository --repository-name org/edge",
		},
		"GitLab that names its token server by address": {
			quirks:  []quirk{wantTokens(tokenServer.URL)},
			refusal: "configure a DNS name for it",
		},
	}
}

// mock is a foreign registry that runs.
type mock struct {
	ref string

	mu     sync.Mutex
	chunks []string // where those of more than 10000 bytes began
	sent   int64    // bytes of all chunks
}

// serve starts the registry. The first upload and the first download of a part break off.
func (f foreign) serve(t *testing.T) *mock {
	t.Helper()
	g, err := depot.NewRegistry(filepath.Join(tempDir(t), "registry"), depot.RegistryConfig{Allow: allowAll})
	if err != nil {
		t.Fatal(err)
	}
	handler := breaking(g)
	for _, q := range f.quirks {
		next := handler
		handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { q(w, r, next) })
	}
	m := &mock{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.note(r)
		r.Header.Del("Roost-Blob") // only Roost's own registry knows it
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	m.ref = "docker://" + strings.TrimPrefix(server.URL, "http://") + "/org/edge"
	return m
}

func (m *mock) note(r *http.Request) {
	if r.Method != http.MethodPatch {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sent += r.ContentLength
	if r.ContentLength > 10000 {
		first, _, _ := strings.Cut(cmp.Or(r.Header.Get("Content-Range"), "0-"), "-")
		m.chunks = append(m.chunks, first)
	}
}

// uploads returns what note has seen.
func (m *mock) uploads() (chunks string, sent int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.chunks, " "), m.sent
}

func breaking(next http.Handler) http.Handler {
	uki := imagestest.Content(imagestest.Release("edge", "1"), images.KindUKI)
	var sent, fetched atomic.Bool
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPatch && r.ContentLength > 10000 && !sent.Swap(true):
			r.Body = io.NopCloser(io.MultiReader(io.LimitReader(r.Body, 5000), errorReader{}))
			next.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		case isUKI(r) && !fetched.Swap(true):
			partial(w, r, uki, 7000)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// altered is an answer whose head is changed on its way.
type altered struct {
	http.ResponseWriter
	change func(header http.Header, status int) int
}

func (a altered) WriteHeader(status int) { a.ResponseWriter.WriteHeader(a.change(a.Header(), status)) }

// refuse answers requests of one method for paths that hold part.
func refuse(method, part string, status int) quirk {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == method && strings.Contains(r.URL.Path, part) {
			w.WriteHeader(status)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// limitChunks refuses a chunk with a range when it has more than 10000 bytes; GHCR's limit is 4 MiB.
func limitChunks(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if r.Method == http.MethodPatch && r.Header.Get("Content-Range") != "" && r.ContentLength > 10000 {
		w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
		return
	}
	next.ServeHTTP(w, r)
}

// hideBlobs gives out no blob before the repository has a manifest.
func hideBlobs() quirk {
	var named atomic.Bool
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/sha256:") && !named.Load() {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		next.ServeHTTP(w, r)
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/manifests/") {
			named.Store(true)
		}
	}
}

// webPageAsStatus sends whoever asks for an upload to a page that does not exist.
func webPageAsStatus(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/uploads/") {
		http.Redirect(w, r, "/-/packages/upload", http.StatusSeeOther)
		return
	}
	next.ServeHTTP(w, r)
}

// createChunks answers 201 to a chunk, and tells a new session the size that chunks should have.
func createChunks(w http.ResponseWriter, r *http.Request, next http.Handler) {
	next.ServeHTTP(altered{w, func(header http.Header, status int) int {
		switch {
		case r.Method == http.MethodPatch && status == http.StatusAccepted:
			return http.StatusCreated
		case r.Method == http.MethodPost:
			header.Set("Range", "bytes=0-10485760")
		}
		return status
	}}, r)
}

// statusAhead says that an upload has a byte more than it has.
func statusAhead(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/uploads/") {
		w = altered{w, func(header http.Header, status int) int {
			var end int
			if _, err := fmt.Sscanf(header.Get("Range"), "0-%d", &end); err == nil {
				header.Set("Range", fmt.Sprintf("0-%d", end+1))
			}
			return status
		}}
	}
	next.ServeHTTP(w, r)
}

// ignoreRanges sends blobs from their beginning, whatever was asked for.
func ignoreRanges(w http.ResponseWriter, r *http.Request, next http.Handler) {
	r.Header.Del("Range")
	next.ServeHTTP(w, r)
}

// emptyReferrers has the API, with nothing in it.
func emptyReferrers(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if !strings.Contains(r.URL.Path, "/referrers/") {
		next.ServeHTTP(w, r)
		return
	}
	w.Header().Set("Content-Type", release.MediaTypeIndex)
	_, _ = io.WriteString(w, `{"schemaVersion":2,"mediaType":"`+release.MediaTypeIndex+`","manifests":[]}`)
}

// askForPause is busy for a time from the first request for a manifest on, and says so.
func askForPause(pause time.Duration) quirk {
	until := sync.OnceValue(func() time.Time { return time.Now().Add(pause) })
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.Contains(r.URL.Path, "/manifests/") && time.Now().Before(until()) {
			w.Header().Set("Retry-After", fmt.Sprint(int(pause.Seconds())))
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// knowMediaTypes has a table of media types, which learns new ones or refuses them.
func knowMediaTypes(learns bool) quirk {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.URL.Path == "/v2/" {
			w.Header().Set("Gitlab-Container-Registry-Database-Enabled", "true")
		}
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/manifests/") && !learns {
			manifest, err := io.ReadAll(r.Body)
			if err != nil || bytes.Contains(manifest, []byte(images.MediaTypeRelease)) {
				w.WriteHeader(http.StatusBadRequest)
				_, _ = io.WriteString(w, `{"errors":[{"code":"MANIFEST_INVALID","detail":"unknown media type"}]}`)
				return
			}
			r.Body = io.NopCloser(bytes.NewReader(manifest))
		}
		next.ServeHTTP(w, r)
	}
}

// issueToken gives a token that says what it is good for.
func issueToken(w http.ResponseWriter, r *http.Request) {
	_ = json.NewEncoder(w).Encode(map[string]string{"token": url.QueryEscape(r.URL.Query().Get("scope"))})
}

// wantTokens takes requests with a token from realm, or from the registry itself, that allows what they do.
func wantTokens(realm string) quirk {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.URL.Path == "/token" {
			issueToken(w, r)
			return
		}
		right := "push"
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			right = "pull"
		}
		if strings.Contains(r.Header.Get("Authorization"), right) {
			next.ServeHTTP(w, r)
			return
		}
		at := cmp.Or(realm, "http://"+r.Host+"/token")
		w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer realm=%q,service="registry"`, at))
		w.WriteHeader(http.StatusUnauthorized)
	}
}

// createByToken makes the repository when a token to push is asked for, and refuses to read it before.
func createByToken() quirk {
	var made atomic.Bool
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.Contains(r.URL.Query().Get("scope"), "push") {
			made.Store(true)
		}
		if strings.HasPrefix(r.URL.Path, "/v2/org/") && !made.Load() {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	}
}
