package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack"
	"roost/appliance/store"
	"roost/images"
	"roost/images/depot"
	"roost/images/download"
)

// CopyPackage copies a package to the site, unless it is there. It reads only the blobs that no controller has,
// verifies them, and continues where an earlier call has stopped. Only the active controller may call it. progress
// gets bytes of the entire package, from any goroutine, and may be nil.
//
// The error is of kind NotFound if the source does not have the package, Invalid if the digest is not that of a valid
// package with this name, and Conflict if the registry is off or full.
func (r *Registry) CopyPackage(
	ctx context.Context, by store.Actor, ref pack.Ref, from pack.Source, progress func(done, total int64),
) error {
	s, err := r.state(ctx)
	if err != nil {
		return err
	}
	if !s.settings.UsesSiteRegistry() {
		return api.Conflict.Errorf("cannot copy package %s: the site's registry is off; enable kubernetes, and unset "+
			"kubernetes.siteRegistry.disabled", ref)
	}
	if p, err := r.Package(ctx, ref.Digest); err == nil && p.Ref() == ref {
		return nil
	}
	source := r.siteSource(ctx, s)
	source.outside = from
	source.progress = progress
	err = r.receivePackage(ctx, by, ref, source)
	if _, refused := errors.AsType[*refusal](err); refused {
		return api.Conflict.Errorf("cannot copy package %s: %v", ref, err)
	}
	if errors.Is(err, depot.ErrNotFound) {
		return api.NotFound.Wrap(err)
	}
	return err
}

// putPackage completes the push of a package, whose blobs the client has uploaded.
func (r *Registry) putPackage(w http.ResponseWriter, request *http.Request, s *state, n Name, by store.Actor) error {
	m, err := readManifest(request.Body, request.Header, n)
	if err == nil && n.Digest == "" {
		err = errors.New("a package has no tag; send it with roost app push")
	}
	if err != nil {
		return refuse(http.StatusBadRequest, "MANIFEST_INVALID", "%v", err)
	}
	source := r.siteSource(request.Context(), s)
	source.index = m.data
	ref := pack.Ref{Name: strings.TrimPrefix(n.Repository, pack.RepositoryPrefix), Digest: m.Digest}
	switch err := r.receivePackage(request.Context(), by, ref, source); {
	case api.Invalid.In(err):
		return refuse(http.StatusBadRequest, "MANIFEST_INVALID", "%v", err)
	case api.NotFound.In(err), errors.Is(err, ErrLost):
		return refuse(http.StatusBadRequest, "MANIFEST_BLOB_UNKNOWN", "%v; repeat the push", err)
	case err != nil:
		return err
	}
	w.Header().Set("Location", request.URL.Path)
	w.Header().Set("Docker-Content-Digest", string(m.Digest))
	w.WriteHeader(http.StatusCreated)
	return nil
}

// receivePackage fetches the blobs that this controller is missing, and stores the package.
func (r *Registry) receivePackage(ctx context.Context, by store.Actor, ref pack.Ref, from *siteSource) error {
	p, err := pack.Read(ctx, from, ref)
	if _, invalid := errors.AsType[*pack.InvalidError](err); invalid {
		return api.Invalid.Wrap(err)
	}
	if err != nil {
		return err
	}
	list, err := packageRecords(p)
	if err != nil {
		return err
	}
	all := &image{Source: api.ImagePushed}
	for _, i := range list {
		all.Blobs = append(all.Blobs, i.Blobs...)
	}
	if err := r.precheck(ctx, p, list); err != nil {
		if from.outside == nil { // the layers of a refused push would fill the disk
			r.files.release(all.Blobs)
		}
		return err
	}
	if err := r.fetchPackage(ctx, p, from); err != nil {
		return err
	}
	if err := r.storePackage(ctx, by, p, list); err != nil {
		return err
	}
	r.files.release(all.Blobs)
	r.awaitReplica(ctx, from.peers, all)
	return nil
}

// precheck refuses a package that cannot fit, before its layers cross the uplink. It keeps the index for a retry.
func (r *Registry) precheck(ctx context.Context, p *pack.Package, list []*image) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	for _, i := range list { // they may belong to a package that makes room
		for _, b := range i.Blobs {
			r.files.hold(b.Digest.Hex())
		}
	}
	if err := r.files.write(p.Digest.Hex(), p.Index); err != nil {
		return err
	}
	s, err := r.state(ctx)
	if err != nil {
		return err
	}
	if err := r.reserve(ctx, s, list); err != nil {
		return err
	}
	return r.files.sweep(s.images)
}

func (r *Registry) fetchPackage(ctx context.Context, p *pack.Package, from *siteSource) error {
	blobs := p.Blobs()
	for _, b := range blobs {
		unpin := r.files.pin(b.Digest.Hex())
		defer unpin()
	}
	done := int64(0)
	total := p.Size()
	for _, b := range blobs {
		before := done
		report := func(received int64) {
			if from.progress != nil {
				from.progress(before+received, total)
			}
		}
		if err := from.fetch(ctx, p.Ref().Repository(), b, report); err != nil {
			return fmt.Errorf("cannot copy blob %s of package %s: %w", b.Digest, p.Ref(), err)
		}
		report(b.Size)
		done += b.Size
	}
	return nil
}

// siteSource reads packages from the nearest place: this controller, its peers, or a source outside the site.
type siteSource struct {
	registry    *Registry
	peers       []string
	inventories func() []map[string]int64
	outside     pack.Source             // may be nil
	progress    func(done, total int64) // may be nil
	index       []byte                  // the index that a client has pushed; may be nil
}

func (r *Registry) siteSource(ctx context.Context, s *state) *siteSource {
	return &siteSource{
		registry: r, peers: s.peers,
		inventories: sync.OnceValue(func() []map[string]int64 { return r.inventories(ctx, s.peers) }),
	}
}

// find returns the size of a blob in the site, or -1, and the peers that have it unless this controller does.
func (s *siteSource) find(digest images.Digest) (size int64, holders []string) {
	size = s.registry.files.size(digest.Hex())
	if size >= 0 {
		return size, nil
	}
	for at, files := range s.inventories() {
		if found, ok := files[digest.Hex()]; ok {
			size = found
			holders = append(holders, s.peers[at])
		}
	}
	return size, holders
}

func (s *siteSource) firstMissing(i *image) (blob, bool) {
	at := slices.IndexFunc(i.Blobs, func(b blob) bool {
		size, _ := s.find(b.Digest)
		return size != b.Size
	})
	if at < 0 {
		return blob{}, false
	}
	return i.Blobs[at], true
}

func (s *siteSource) Manifest(ctx context.Context, repository, reference string) ([]byte, error) {
	digest := images.Digest(reference)
	size, _ := s.find(digest)
	switch {
	case s.index != nil:
		return s.index, nil
	case size < 0 && s.outside != nil:
		return s.outside.Manifest(ctx, repository, reference)
	}
	content := s.Blob(ctx, repository, pack.Blob{Digest: digest, Size: size}, 0)
	defer content.Close()
	return io.ReadAll(io.LimitReader(content, maxManifest))
}

// Blob stores a document before it returns it, so that it crosses the uplink once.
func (s *siteSource) Blob(ctx context.Context, repository string, b pack.Blob, _ int64) io.ReadCloser {
	if err := s.fetch(ctx, repository, b, func(int64) {}); err != nil {
		return pack.Failure(fmt.Errorf("blob %s: %w", b.Digest, err))
	}
	content, err := s.registry.files.open(b.Digest.Hex())
	if err != nil {
		return pack.Failure(err)
	}
	return content
}

// fetch copies a blob to this controller.
func (s *siteSource) fetch(ctx context.Context, repository string, b pack.Blob, progress func(int64)) error {
	key := b.Digest.Hex()
	size, holders := s.find(b.Digest)
	if size >= 0 && size == b.Size && holders == nil {
		return nil
	}
	sources := s.registry.peerSources(holders, key)
	if s.outside != nil {
		open := func(attempt context.Context, at *download.Position) (io.ReadCloser, error) {
			if ctx.Err() != nil { // a download would outlive its caller
				return nil, download.Permanent(ctx.Err())
			}
			both, cancel := context.WithCancel(ctx)
			context.AfterFunc(attempt, cancel)
			return pack.Metered(s.outside.Blob(both, repository, b, at.Offset), at.Offset, progress), nil
		}
		sources = append(sources, download.Source{Open: open})
	}
	if len(sources) == 0 {
		return ErrLost
	}
	s.registry.files.hold(key)
	return s.registry.files.fetch(ctx, key, b.Size, sources)
}
