package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/images/depot"
)

// spaceInterval is the number of bytes after which an upload checks the space again.
const spaceInterval = 16 << 20

// ServePush serves an operator. The caller has authorized the request. Operators see only pushed images: a client that
// found its image in the cache would skip the push, and the image could then be evicted.
func (r *Registry) ServePush(w http.ResponseWriter, request *http.Request, by store.Actor) {
	if err := r.servePush(w, request, by); err != nil {
		fail(w, err)
	}
}

func (r *Registry) servePush(w http.ResponseWriter, request *http.Request, by store.Actor) error {
	q, _ := parseRoute(request.URL.Path)
	s, err := r.state(request.Context())
	switch {
	case err != nil:
		return err
	case !isRead(request) && !s.settings.UsesSiteRegistry():
		return refuse(http.StatusForbidden, "DENIED", "the site's registry is off; enable kubernetes, and unset "+
			"kubernetes.siteRegistry.disabled, with roost site config --edit")
	case q.endpoint == uploadsEndpoint:
		return r.upload(w, request, s, q.Name)
	case q.endpoint == manifestsEndpoint && request.Method == http.MethodPut && IsPackage(request.URL.Path):
		return r.putPackage(w, request, s, q.Name, by)
	case q.endpoint == manifestsEndpoint && request.Method == http.MethodPut:
		return r.putManifest(w, request, s, q.Name, by)
	case !isRead(request):
		return refuse(http.StatusMethodNotAllowed, "UNSUPPORTED", "delete images with roost registry delete")
	case q.endpoint == tagsEndpoint:
		tags := []string{}
		for _, i := range s.repository(q.Repository) {
			if i.Source == api.ImagePushed {
				tags = append(tags, i.Tags...)
			}
		}
		slices.Sort(tags)
		respond(w, http.StatusOK, map[string]any{"name": q.Path(), "tags": tags})
		return nil
	}
	return r.servePushed(w, request, s, q)
}

// servePushed serves only what the controllers have, so that a repeated push replaces what is missing.
func (r *Registry) servePushed(w http.ResponseWriter, request *http.Request, s *state, q route) error {
	b := blob{Digest: q.Digest}
	if q.endpoint == manifestsEndpoint {
		own, err := r.files.list()
		if err != nil {
			return err
		}
		i := s.repository(q.Repository).find(func(i *image) bool {
			return i.Source == api.ImagePushed && (!i.Packaged || i.isPackage()) && i.isIn(own) &&
				(slices.Contains(i.Tags, q.Tag) || i.hasManifest(q.Digest))
		})
		if i == nil {
			return unknown(q.endpoint, q.Name)
		}
		b, _ = i.blob(cmp.Or(q.Digest, i.Digest))
	} else if request.Method == http.MethodHead { // the client will not upload a blob that exists
		r.files.hold(b.Digest.Hex())
	}
	content, err := r.files.open(b.Digest.Hex())
	if err != nil {
		content, err = r.openAtPeer(request.Context(), s.peers, b.Digest.Hex())
	}
	if err != nil {
		return unknown(q.endpoint, q.Name)
	}
	serveContent(w, request, b.Digest, b.MediaType, content)
	return nil
}

// upload passes a blob to package depot, as long as it can fit. Nothing is evicted before the manifest arrives, so an
// oversized image leaves the cache intact.
func (r *Registry) upload(w http.ResponseWriter, request *http.Request, s *state, n Name) error {
	uploads, err := r.openUploads()
	if err != nil {
		return err
	}
	for _, parameter := range []string{"digest", "mount"} {
		if digest, err := images.ParseDigest(request.URL.Query().Get(parameter)); err == nil {
			r.files.hold(digest.Hex())
		}
	}
	fits := func(received, coming int64) error { return r.checkUpload(request.Context(), s, n, received, coming) }
	if !isRead(request) && request.Method != http.MethodDelete {
		if err := fits(0, max(0, request.ContentLength)); err != nil {
			return err
		}
	}
	metered := *request
	metered.Body = &meteredBody{ReadCloser: request.Body, fits: fits}
	uploads.ServeHTTP(w, &metered)
	return nil
}

func (r *Registry) openUploads() (uploads *depot.Registry, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.uploads == nil {
		r.uploads, err = depot.NewRegistry(r.config.Dir, depot.RegistryConfig{
			Allow: func(*http.Request, bool, string) error { return nil }, Logger: r.config.Log,
		})
	}
	return r.uploads, err
}

// checkUpload returns an error unless a blob fits beside the images that cannot be evicted, and the rest of it fits on
// the disk.
func (r *Registry) checkUpload(ctx context.Context, s *state, n Name, received, coming int64) error {
	size, available, err := r.files.space()
	if err != nil {
		return err
	}
	if coming > available {
		return r.refuseSpace(s, n, "the controller's disk is nearly full")
	}
	quota := s.quota(size)
	if measure(s.images).bytes+received+coming <= quota {
		return nil
	}
	// A blob that is uploaded again, as after a restore, is part of these images already.
	own, err := r.files.list()
	if err != nil {
		return err
	}
	need := r.listPods(ctx, s, listAge).required(s.images)
	need.bytes = received + coming
	for key := range need.sizes {
		need.bytes += own[key]
	}
	if need.bytes > quota {
		return r.refuseFull(s, n, need, quota)
	}
	return nil
}

// meteredBody ends an upload of unknown length when it no longer fits.
type meteredBody struct {
	io.ReadCloser
	fits              func(received, coming int64) error
	received, checked int64
}

func (b *meteredBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.received += int64(n)
	if b.received-b.checked >= spaceInterval {
		b.checked = b.received
		if err := b.fits(b.received, 0); err != nil {
			return 0, fmt.Errorf("%w: %v", depot.ErrNoSpace, err)
		}
	}
	return n, err
}

func (r *Registry) putManifest(w http.ResponseWriter, request *http.Request, s *state, n Name, by store.Actor) error {
	m, err := readManifest(request.Body, request.Header, n)
	if err != nil {
		return refuse(http.StatusBadRequest, "MANIFEST_INVALID", "%v", err)
	}
	r.gather(request.Context(), s.peers, m.content)
	pushed := &image{Repository: n.Repository, Digest: m.Digest, Source: api.ImagePushed}
	_, err = r.update(request.Context(), change{
		name: n, manifests: map[string][]byte{m.Digest.Hex(): m.data},
		apply: func(own repository) error {
			pushed = own.ensure(pushed)
			pushed.Packaged = false
			pushed.LastUsed = r.config.Now().UTC()
			if n.Tag != "" {
				own.tag(pushed, n.Tag)
			}
			return r.addPushed(own, pushed, m)
		},
		audit: func(tx *store.Tx) { tx.Audit(by, "push image", "registry/"+n.String(), string(m.Digest)) },
	})
	if e, ok := errors.AsType[*refusal](err); err == nil || ok && e.Code == codeFull {
		r.files.release(m.content)
	}
	if err != nil {
		return err
	}
	r.awaitReplica(request.Context(), s.peers, pushed)
	w.Header().Set("Location", "/v2/"+n.Path()+"/manifests/"+string(m.Digest))
	w.Header().Set("Docker-Content-Digest", string(m.Digest))
	w.WriteHeader(http.StatusCreated)
	return nil
}

// addPushed adds a manifest to an image if its content has arrived. An index takes over the manifests that were pushed
// by digest before it. It may omit platforms, as the archives of docker and ctr do.
func (r *Registry) addPushed(own repository, to *image, m *manifest) error {
	to.add(m)
	for _, b := range m.content {
		if r.files.size(b.Digest.Hex()) != b.Size {
			return refuse(http.StatusBadRequest, "MANIFEST_BLOB_UNKNOWN",
				"the site's registry has no blob %s of %d bytes; repeat the push", b.Digest, b.Size)
		}
	}
	for _, digest := range m.children {
		holder := own.find(func(i *image) bool { return i.Source == api.ImagePushed && i.hasManifest(digest) })
		if holder == nil {
			continue
		}
		b, _ := holder.blob(digest)
		data, err := os.ReadFile(r.files.path(blobDir, digest.Hex()))
		if err != nil {
			continue // as if it had not been pushed
		}
		child, err := parseManifest(data, b.MediaType)
		if err != nil {
			return err
		}
		if !to.hasManifest(digest) {
			if err := r.addPushed(own, to, child); err != nil {
				return err
			}
		}
		separate := &image{Repository: to.Repository, Digest: digest, Source: api.ImagePushed}
		if i := own[separate.id()]; i != nil && len(i.Tags) == 0 && !i.Packaged {
			delete(own, i.id())
		}
	}
	if !to.isComplete() {
		return refuse(http.StatusBadRequest, "MANIFEST_BLOB_UNKNOWN",
			"the site's registry has no manifest of this index; push its platforms first")
	}
	return nil
}
