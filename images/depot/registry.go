package depot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/images"
	"roost/images/delta"
	"roost/images/filesystem"
	"roost/images/frame"
	"roost/images/release"
)

// RegistryConfig configures a Registry. The zero value allows all pulls and no pushes.
type RegistryConfig struct {
	// Allow authorizes each request. If it is nil, pulls are allowed and pushes are not. Permission to push includes
	// the pulls that a push needs. An error is returned to the client as 403, or as 401 if it wraps ErrLogin.
	Allow func(r *http.Request, push bool, repository string) error
	// Admit, if set, validates a release when it is tagged, using the signatures pushed so far. An error is returned
	// to the client as 403. Other clients must push the signature before the tag, as Publish and Copy do.
	Admit func(release.Bundle) error
	// Arrived, if set, is called after a release is tagged, and the push does not complete until it returns. An error
	// is returned to the client as 503 with Retry-After.
	Arrived func(ctx context.Context, release images.Digest) error
	// Withdraw, if set, either deletes a manifest by calling remove, or returns an error, which the client receives as
	// 403. release is the digest of the manifest or, for a signature, of the signed release.
	Withdraw func(ctx context.Context, release images.Digest, remove func() error) error

	MaxBlob int64         // maximum blob size in bytes; 0: 64 GiB
	Uploads int           // maximum number of unfinished uploads; 0: 256
	Stall   time.Duration // idle timeout of a push, after which received data is kept; 0: 1 min
	Logger  *slog.Logger
}

// ErrLogin is returned by Allow to require authentication.
var ErrLogin = errors.New("log in first")

// Registry serves a layout directory as an OCI registry (distribution-spec 1.1). It supports ranged pulls, monolithic
// and chunked pushes, referrers, tag lists and manifest deletion. Repository and tag are the two parts of ref.name in
// the layout's index. All repositories share their blobs and form one trust domain.
//
// Other processes may publish to the directory concurrently. An upload survives a restart: acknowledged bytes have
// been synced, so the client can query the offset and resume.
type Registry struct {
	layout  *layout
	uploads *uploads
	config  RegistryConfig

	jobs         sync.Mutex         // one delta is made or applied at a time, because each needs space for a root image
	failedDeltas map[string]failure // failures by the digests of base and target
}

// NewRegistry opens the layout directory at path, creating it if necessary, and checks that all blobs in its index
// exist. Manifests with missing blobs are logged and return an error; the others are served.
func NewRegistry(path string, c RegistryConfig) (*Registry, error) {
	if c.MaxBlob <= 0 {
		c.MaxBlob = 64 << 30
	}
	if c.Uploads <= 0 {
		c.Uploads = 256
	}
	if c.Stall <= 0 {
		c.Stall = time.Minute
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	l, err := openLayout(path, true)
	if err != nil {
		return nil, fmt.Errorf("cannot open registry: %w", err)
	}
	u, err := openUploads(l, c)
	if err != nil {
		return nil, fmt.Errorf("cannot open registry: %w", err)
	}
	problems, err := l.check(false)
	if err != nil {
		return nil, fmt.Errorf("cannot check registry: %w", err)
	}
	for _, p := range problems {
		c.Logger.Error("registry content is damaged", "manifest", p.Manifest, "tag", p.Tag, "problem", p.Err)
	}
	return &Registry{layout: l, uploads: u, config: c, failedDeltas: map[string]failure{}}, nil
}

// httpError is an error that is returned to the client.
type httpError struct {
	status int
	code   string // see distribution-spec, "Error Codes"
	detail string
}

func (f *httpError) Error() string { return f.code + ": " + f.detail }

func httpErrorf(status int, code, format string, args ...any) *httpError {
	return &httpError{status, code, fmt.Sprintf(format, args...)}
}

func (g *Registry) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if err := g.serve(w, r); err != nil {
		g.fail(w, r, err)
	}
}

func (g *Registry) serve(w http.ResponseWriter, r *http.Request) error {
	q, ok := parseRoute(r.URL.Path)
	if !ok && r.Method == http.MethodPut {
		return httpErrorf(http.StatusBadRequest, "NAME_INVALID", "invalid repository, tag or digest")
	}
	if !ok {
		return httpErrorf(http.StatusNotFound, "NAME_UNKNOWN", "no such endpoint")
	}
	push := r.Method != http.MethodGet && r.Method != http.MethodHead
	if q.endpoint == endpointUpload {
		push = true
	}
	if err := g.allow(r, push, q.repository); err != nil {
		return err
	}
	handlers := map[endpoint]map[string]func(http.ResponseWriter, *http.Request, route) error{
		endpointBase:      {http.MethodGet: g.base},
		endpointCatalog:   {http.MethodGet: g.catalog},
		endpointTags:      {http.MethodGet: g.tags},
		endpointReferrers: {http.MethodGet: g.referrers},
		endpointRebuild:   {http.MethodPost: g.rebuild},
		endpointDelta:     {http.MethodGet: g.makeDelta},
		endpointManifest: {http.MethodGet: g.getManifest, http.MethodPut: g.putManifest,
			http.MethodDelete: g.deleteManifest},
		endpointBlob:    {http.MethodGet: g.getBlob},
		endpointUploads: {http.MethodPost: g.beginUpload},
		endpointUpload: {http.MethodGet: g.uploadStatus, http.MethodPatch: g.patchUpload,
			http.MethodPut: g.finishUpload, http.MethodDelete: g.cancelUpload},
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	handler := handlers[q.endpoint][method]
	if handler == nil {
		return httpErrorf(http.StatusMethodNotAllowed, "UNSUPPORTED", "%s is not supported here", r.Method)
	}
	return handler(w, r, q)
}

func (g *Registry) allow(r *http.Request, push bool, repository string) error {
	var err error
	switch {
	case g.config.Allow != nil:
		err = g.config.Allow(r, push, repository)
	case push:
		err = errors.New("this registry does not accept pushes")
	}
	if errors.Is(err, ErrLogin) {
		return httpErrorf(http.StatusUnauthorized, "UNAUTHORIZED", "%v", err)
	}
	if err != nil {
		return httpErrorf(http.StatusForbidden, "DENIED", "%v", err)
	}
	return nil
}

// fail responds with an error document as the specification defines it. Server errors are logged.
func (g *Registry) fail(w http.ResponseWriter, r *http.Request, err error) {
	var f *httpError
	switch {
	case errors.As(err, &f):
	case errors.Is(err, ErrNoSpace), errors.Is(err, filesystem.ErrFull), errors.Is(err, filesystem.ErrQuota):
		f = httpErrorf(http.StatusInsufficientStorage, "UNKNOWN", "no space left in the registry")
	case errors.Is(err, ErrNotFound), errors.Is(err, fs.ErrNotExist):
		f = httpErrorf(http.StatusNotFound, "MANIFEST_UNKNOWN", "not found")
	case r.Context().Err() != nil:
		return // the client disconnected
	default:
		f = httpErrorf(http.StatusInternalServerError, "UNKNOWN", "internal error")
	}
	if f.status >= http.StatusInternalServerError {
		g.config.Logger.Error("registry request failed", "method", r.Method, "path", r.URL.Path, "error", err)
	}
	if f.status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="roost"`)
	}
	type item struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	h := w.Header()
	h.Del("Content-Length")
	writeJSON(w, f.status, "application/json", map[string][]item{"errors": {{f.code, f.detail}}})
}

func writeJSON(w http.ResponseWriter, status int, mediaType string, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		status = http.StatusInternalServerError
		data = nil
	}
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	w.WriteHeader(status)
	_, _ = w.Write(data) // the client may have disconnected
}

func (g *Registry) base(w http.ResponseWriter, _ *http.Request, _ route) error {
	w.Header().Set(headerEncoder, frame.Fingerprint)
	w.Header().Set(headerSchema, strconv.Itoa(int(delta.Sparse)))
	writeJSON(w, http.StatusOK, "application/json", struct{}{})
	return nil
}

func (g *Registry) catalog(w http.ResponseWriter, r *http.Request, _ route) error {
	x, err := g.layout.index()
	if err != nil {
		return err
	}
	var names []string
	for _, p := range tagsIn(x) {
		if validRepository(p.repository) {
			names = append(names, p.repository)
		}
	}
	names, err = page(w, r, names)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, "application/json", map[string][]string{"repositories": names})
	return nil
}

func (g *Registry) tags(w http.ResponseWriter, r *http.Request, q route) error {
	x, err := g.layout.index()
	if err != nil {
		return err
	}
	var tags []string
	for _, p := range tagsIn(x) {
		if p.repository == q.repository && validTag(p.tag) {
			tags = append(tags, p.tag)
		}
	}
	if len(tags) == 0 {
		return httpErrorf(http.StatusNotFound, "NAME_UNKNOWN", "no repository %s", q.repository)
	}
	tags, err = page(w, r, tags)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, "application/json", struct {
		Name string   `json:"name"`
		Tags []string `json:"tags"`
	}{q.repository, tags})
	return nil
}

// page returns the part of a list that the query selects (n, last), and sets the link to the next page.
func page(w http.ResponseWriter, r *http.Request, names []string) ([]string, error) {
	slices.Sort(names)
	names = slices.Compact(names)
	query := r.URL.Query()
	if last := query.Get("last"); last != "" {
		i, found := slices.BinarySearch(names, last)
		if found {
			i++
		}
		names = names[i:]
	}
	n := len(names)
	if s := query.Get("n"); s != "" {
		var err error
		n, err = strconv.Atoi(s)
		if err != nil || n < 0 {
			return nil, httpErrorf(http.StatusBadRequest, "PAGINATION_NUMBER_INVALID", "n=%q", s)
		}
	}
	if n < len(names) {
		names = names[:n]
		if n > 0 {
			next := url.Values{"n": {strconv.Itoa(n)}, "last": {names[n-1]}}
			w.Header().Set("Link", fmt.Sprintf(`<%s?%s>; rel="next"`, r.URL.EscapedPath(), next.Encode()))
		}
	}
	if names == nil {
		names = []string{}
	}
	return names, nil
}

func (g *Registry) getManifest(w http.ResponseWriter, r *http.Request, q route) error {
	x, err := g.layout.index()
	if err != nil {
		return err
	}
	m, err := lookUp(x, q.repository, q.argument)
	if err != nil {
		return httpErrorf(http.StatusNotFound, "MANIFEST_UNKNOWN", "no manifest %s in %s", q.argument, q.repository)
	}
	data, err := g.layout.manifest(r.Context(), q.repository, string(m.Digest))
	if err != nil {
		return err
	}
	h := w.Header()
	h.Set("Content-Type", m.MediaType)
	h.Set("Content-Length", strconv.Itoa(len(data)))
	h.Set("Docker-Content-Digest", string(m.Digest))
	h.Set("Etag", `"`+string(m.Digest)+`"`)
	if r.Method != http.MethodHead {
		_, _ = w.Write(data) // the client may have disconnected
	}
	return nil
}

func (g *Registry) getBlob(w http.ResponseWriter, r *http.Request, q route) error {
	digest := images.Digest(q.argument) // parseRoute checked it
	f, err := os.Open(g.layout.blobPath(digest))
	if errors.Is(err, fs.ErrNotExist) {
		return httpErrorf(http.StatusNotFound, "BLOB_UNKNOWN", "no blob %s", digest)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Docker-Content-Digest", string(digest))
	h.Set("Etag", `"`+string(digest)+`"`)
	h.Set("Cache-Control", "public, max-age=31536000, immutable")
	http.ServeContent(w, r, "", info.ModTime(), f) // ranges, conditions and sendfile
	return nil
}

func (g *Registry) referrers(w http.ResponseWriter, r *http.Request, q route) error {
	x, err := g.layout.index()
	if err != nil {
		return err
	}
	filter := r.URL.Query().Get("artifactType")
	list := []release.Descriptor{}
	for _, m := range x.Manifests {
		data, err := g.layout.manifest(r.Context(), q.repository, string(m.Digest))
		if err != nil {
			continue // damaged; already logged at startup
		}
		subject, d := subjectOf(data)
		if subject != images.Digest(q.argument) || (filter != "" && d.ArtifactType != filter) {
			continue
		}
		d.MediaType = m.MediaType
		d.Digest = m.Digest
		d.Size = m.Size
		if !slices.ContainsFunc(list, func(x release.Descriptor) bool { return x.Digest == d.Digest }) {
			list = append(list, d)
		}
	}
	if filter != "" {
		w.Header().Set("OCI-Filters-Applied", "artifactType")
	}
	data, err := release.Index{Manifests: list}.Encode()
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, release.MediaTypeIndex, json.RawMessage(data))
	return nil
}

// subjectOf returns the subject of a manifest, and a descriptor with its annotations and artifact type (by default the
// media type of its config).
func subjectOf(manifest []byte) (images.Digest, release.Descriptor) {
	var m struct {
		ArtifactType string              `json:"artifactType"`
		Config       release.Descriptor  `json:"config"`
		Subject      *release.Descriptor `json:"subject"`
		Annotations  map[string]string   `json:"annotations"`
	}
	if err := images.DecodeJSON(manifest, &m); err != nil || m.Subject == nil {
		return "", release.Descriptor{}
	}
	if m.ArtifactType == "" {
		m.ArtifactType = m.Config.MediaType
	}
	return m.Subject.Digest, release.Descriptor{ArtifactType: m.ArtifactType, Annotations: m.Annotations}
}

func (g *Registry) putManifest(w http.ResponseWriter, r *http.Request, q route) error {
	data, err := readBody(w, r, maxManifest)
	if err != nil {
		return err
	}
	digest := images.DigestOf(data)
	if validDigest(q.argument) && images.Digest(q.argument) != digest {
		return httpErrorf(http.StatusBadRequest, "DIGEST_INVALID", "the body is %s", digest)
	}
	mediaType, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	if err := g.checkManifest(r.Context(), data, mediaType); err != nil {
		return err
	}
	if err := g.admit(r.Context(), q, data); err != nil {
		return err
	}
	if err := g.layout.putManifest(r.Context(), q.repository, q.argument, mediaType, data); err != nil {
		return err
	}
	if g.config.Arrived != nil && !validDigest(q.argument) && isRelease(data) == nil {
		if err := g.config.Arrived(r.Context(), digest); err != nil {
			w.Header().Set("Retry-After", "1")
			return httpErrorf(http.StatusServiceUnavailable, "UNKNOWN", "%v", err)
		}
	}
	if subject, _ := subjectOf(data); subject != "" {
		w.Header().Set("OCI-Subject", string(subject))
	}
	w.Header().Set("Location", "/v2/"+q.repository+"/manifests/"+string(digest))
	w.Header().Set("Docker-Content-Digest", string(digest))
	w.WriteHeader(http.StatusCreated)
	g.config.Logger.Info("manifest pushed", "repository", q.repository, "reference", q.argument, "digest", digest)
	return nil
}

// admit calls the Admit hook before a release is tagged.
func (g *Registry) admit(ctx context.Context, q route, manifest []byte) error {
	if g.config.Admit == nil || validDigest(q.argument) || isRelease(manifest) != nil {
		return nil
	}
	d := &Depot{storage: g.layout}
	r, err := d.load(ctx, q.repository, manifest)
	if err != nil {
		return httpErrorf(http.StatusBadRequest, "MANIFEST_INVALID", "%v", err)
	}
	r.Bundle.Signatures, err = d.signatures(ctx, r)
	if err != nil {
		return httpErrorf(http.StatusBadRequest, "MANIFEST_INVALID", "signatures of %s: %v", r.Manifest.Digest, err)
	}
	if err := g.config.Admit(r.Bundle); err != nil {
		g.config.Logger.Warn("release refused", "repository", q.repository, "reference", q.argument, "digest",
			r.Manifest.Digest, "error", err)
		return httpErrorf(http.StatusForbidden, "DENIED", "%v", err)
	}
	return nil
}

// checkManifest rejects an invalid manifest, and one that references missing blobs.
func (g *Registry) checkManifest(ctx context.Context, data []byte, mediaType string) error {
	switch mediaType {
	case release.MediaTypeIndex:
		if _, err := release.ParseIndex(data); err != nil {
			return httpErrorf(http.StatusBadRequest, "MANIFEST_INVALID", "%v", err)
		}
		return nil
	case release.MediaTypeManifest:
	default:
		return httpErrorf(http.StatusUnsupportedMediaType, "MANIFEST_INVALID", "media type %q is not one of %s and %s",
			mediaType, release.MediaTypeManifest, release.MediaTypeIndex)
	}
	blobs, err := release.Blobs(data)
	if err != nil {
		return httpErrorf(http.StatusBadRequest, "MANIFEST_INVALID", "%v", err)
	}
	for _, b := range blobs {
		if ok, err := g.layout.hasBlob(ctx, "", b); err != nil || !ok {
			return httpErrorf(http.StatusBadRequest, "MANIFEST_BLOB_UNKNOWN", "blob %s of %d bytes is missing",
				b.Digest, b.Size)
		}
	}
	return nil
}

func (g *Registry) deleteManifest(w http.ResponseWriter, r *http.Request, q route) error {
	attempted := false
	remove := func() error {
		attempted = true
		return g.layout.removeManifest(r.Context(), q.repository, q.argument)
	}
	subject, err := g.layout.withdrawn(q.repository, q.argument)
	switch {
	case err != nil:
	case g.config.Withdraw == nil || subject == "":
		err = remove()
	default:
		err = g.config.Withdraw(r.Context(), subject, remove)
	}
	switch {
	case errors.Is(err, ErrNotFound):
		return httpErrorf(http.StatusNotFound, "MANIFEST_UNKNOWN", "no manifest %s in %s", q.argument, q.repository)
	case err != nil && subject != "" && !attempted:
		return httpErrorf(http.StatusForbidden, "DENIED", "%v", err)
	case err != nil:
		return err
	}
	w.WriteHeader(http.StatusAccepted)
	g.config.Logger.Info("manifest deleted", "repository", q.repository, "reference", q.argument)
	return nil
}
