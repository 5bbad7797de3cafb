package registry

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/images"
)

const (
	useInterval   = time.Hour        // between writes of an image's time of last use
	retryInterval = 15 * time.Minute // between attempts at downloads that no node waits for
	retryPeriod   = 24 * time.Hour   // after an image's last use
)

// pull is a node's request.
type pull struct {
	Name
	*state
	secret *secret // may be nil
}

// ServePull serves a node. The caller has authenticated it.
func (r *Registry) ServePull(w http.ResponseWriter, request *http.Request) {
	err := r.servePull(w, request)
	if err == nil || request.Context().Err() != nil {
		return
	}
	if _, refused := errors.AsType[*refusal](err); !refused {
		r.config.Log.Warn("the registry cannot serve a node", "path", request.URL.Path, "error", err)
	}
	fail(w, err)
}

func (r *Registry) servePull(w http.ResponseWriter, request *http.Request) error {
	ctx := request.Context()
	q, ok := parseRoute(request.URL.Path)
	if !ok || !isRead(request) || q.endpoint != manifestsEndpoint && q.endpoint != blobsEndpoint {
		return refuse(http.StatusMethodNotAllowed, "UNSUPPORTED", "hosts can only pull images")
	}
	s, err := r.state(ctx)
	if err != nil {
		return err
	}
	if !s.settings.UsesSiteRegistry() {
		return unknown(q.endpoint, q.Name)
	}
	p := pull{q.Name, s, secretOf(request, q.Repository)}
	var i *image
	if q.endpoint == blobsEndpoint {
		i, err = p.findBlob()
	} else if i, err = r.findManifest(ctx, p); err == nil {
		r.use(p, i)
	}
	if err != nil {
		return err
	}
	b, _ := i.blob(cmp.Or(p.Digest, i.Digest))
	content, err := r.files.stream(ctx, i.key(b.Digest), b.Size, r.sources(s, i, b, p.secret))
	if err != nil {
		return err
	}
	serveContent(w, request, b.Digest, b.MediaType, content)
	return nil
}

// findBlob returns an image of the repository that has the blob. Knowing a digest is not enough to read it.
func (p pull) findBlob() (*image, error) {
	i, err := p.find(p.repository(p.Repository), func(i *image) bool {
		b, ok := i.blob(p.Digest)
		return ok && b.MediaType == ""
	})
	if i == nil && err == nil {
		err = unknown(blobsEndpoint, p.Name)
	}
	return i, err
}

// find returns an image that matches, or nil. It returns a challenge if all that match need another secret.
func (p pull) find(own repository, matches func(*image) bool) (*image, error) {
	if i := own.find(func(i *image) bool { return matches(i) && own.allows(i, p.secret) }); i != nil {
		return i, nil
	}
	if own.find(matches) != nil {
		return nil, p.challenge()
	}
	return nil, nil
}

func (p pull) challenge() error {
	return refuse(http.StatusUnauthorized, "UNAUTHORIZED", "%s needs a valid pull secret", p.Repository)
}

// cached returns the image that the site has for the request. A tag names its former image until the new one is
// complete.
func (p pull) cached(own repository) (*image, error) {
	if p.Digest != "" {
		return p.find(own, func(i *image) bool { return i.hasManifest(p.Digest) })
	}
	current, err := p.find(own, func(i *image) bool { return slices.Contains(i.Tags, p.Tag) })
	if err != nil || current != nil && current.isComplete() {
		return current, err
	}
	former, _ := p.find(own, func(i *image) bool { return slices.Contains(i.FormerTags, p.Tag) })
	return cmp.Or(former, current), nil
}

// findManifest returns the image that has the requested manifest. It queries the upstream registry unless the answer
// cannot differ.
func (r *Registry) findManifest(ctx context.Context, p pull) (*image, error) {
	own := p.repository(p.Repository)
	cached, challenge := p.cached(own)
	isAwaited := own.find(func(i *image) bool { return i.awaits(p.Digest) && own.allows(i, p.secret) }) != nil
	switch {
	case cached != nil && cached.Source == api.ImagePushed && (p.Digest != "" || slices.Contains(cached.Tags, p.Tag)),
		cached != nil && p.Digest != "" && !isAwaited:
		return cached, nil
	case challenge != nil && p.Digest != "" && p.secret == nil && !isAwaited:
		return nil, challenge
	case p.isNodeLocal():
		return nil, unknown(manifestsEndpoint, p.Name)
	}
	flight := p.Name.String()
	if p.secret != nil {
		flight += " " + p.secret.hash()
	}
	fresh, err, _ := r.resolves.Do(flight, func() (any, error) { return r.refresh(ctx, p) })
	_, refused := errors.AsType[*refusal](err)
	denied, unavailable := errors.Is(err, errDenied), errors.Is(err, errUnavailable)
	switch {
	case err == nil:
		return fresh.(*image), nil
	case denied && !unavailable:
		return nil, cmp.Or(r.revoke(ctx, p), p.challenge())
	case refused: // the node pulls the current image from upstream, rather than an outdated one from here
		return nil, unknown(manifestsEndpoint, p.Name)
	case cached != nil:
		return cached, nil
	case denied || challenge != nil:
		return nil, p.challenge()
	case errors.Is(err, errNotFound) && !unavailable:
		return nil, unknown(manifestsEndpoint, p.Name)
	}
	return nil, err
}

// refresh resolves a name upstream, and records the result. It uses the pull secret only if the site's own access is
// denied, so that a public image stays public.
func (r *Registry) refresh(ctx context.Context, p pull) (*image, error) {
	source, servers := api.ImageCached, endpoints(p.settings, p.Name, nil)
	digest, err := r.resolve(ctx, servers, p.Name)
	if errors.Is(err, errDenied) && p.secret != nil {
		source, servers = api.ImagePrivate, endpoints(p.settings, p.Name, p.secret)
		digest, err = r.resolve(ctx, servers, p.Name)
	}
	if err != nil {
		return nil, err
	}
	var m *manifest
	if len(holders(p.repository(p.Repository), p.Name, source, digest, false)) == 0 {
		if m, err = r.fetchManifest(ctx, servers, p.Name); err != nil {
			return nil, err
		}
		digest = m.Digest // the tag may just have moved again
	}
	var found *image
	c := change{name: p.Name, manifests: map[string][]byte{}}
	c.apply = func(own repository) error {
		list := holders(own, p.Name, source, digest, m != nil)
		if len(list) == 0 && m == nil { // it was evicted meanwhile
			return unknown(manifestsEndpoint, p.Name)
		}
		if len(list) == 0 {
			list = append(list, own.ensure(&image{Repository: p.Repository, Digest: digest, Source: source}))
		}
		for _, found = range list {
			if m != nil {
				found.add(m)
				found.LastUsed, c.manifests[found.key(digest)] = r.config.Now().UTC(), m.data
			}
			if source == api.ImagePrivate {
				found.accept(p.secret)
			}
		}
		if p.Tag != "" {
			own.tag(found, p.Tag)
		}
		return nil
	}
	_, err = r.update(ctx, c)
	return found, err
}

// holders returns the records to which a resolved manifest belongs. That of a tag is an image of its own; one that was
// requested by digest may be part of an index. Unless the manifest was fetched, there are none while an index needs it.
func holders(own repository, n Name, source string, digest images.Digest, fetched bool) (list []*image) {
	for _, i := range own {
		switch {
		case i.Source != source:
		case i.Digest == digest, n.Digest != "" && i.hasManifest(digest):
			list = append(list, i)
		case n.Digest != "" && i.awaits(digest) && !fetched:
			return nil
		case n.Digest != "" && i.awaits(digest):
			list = append(list, i)
		}
	}
	return list
}

// revoke forgets a secret that the upstream registry no longer accepts.
func (r *Registry) revoke(ctx context.Context, p pull) (err error) {
	if p.secret != nil {
		_, err = r.update(ctx, change{name: p.Name, apply: func(own repository) error {
			own.revoke(p.secret)
			return nil
		}})
	}
	return err
}

// use records a pull, and downloads the rest of the image. A node requests only the layers that it is missing, but the
// next node may need all.
func (r *Registry) use(p pull, i *image) {
	if i.isPending() || r.config.Now().Sub(i.LastUsed).Abs() > useInterval {
		r.start(func(ctx context.Context) { r.complete(ctx, p.state, i, p.secret, r.config.Now()) })
	}
}

// complete downloads the pending blobs of an image, and records that the site has them.
func (r *Registry) complete(ctx context.Context, s *state, i *image, secret *secret, used time.Time) {
	var failure error
	for _, b := range i.Blobs {
		if b.Pending && failure == nil {
			failure = r.files.fetch(ctx, i.key(b.Digest), b.Size, r.sources(s, i, b, secret))
		}
	}
	_, err := r.update(ctx, change{name: i.name(), apply: func(own repository) error {
		if same := own[i.id()]; same != nil && used.Sub(same.LastUsed).Abs() > useInterval {
			same.LastUsed = used.UTC()
		}
		for _, other := range own {
			for at, b := range other.Blobs {
				other.Blobs[at].Pending = b.Pending && r.files.size(other.key(b.Digest)) != b.Size
			}
		}
		return nil
	}})
	if err = cmp.Or(failure, err); err != nil && ctx.Err() == nil {
		r.config.Log.Warn("cannot cache an image completely", "image", i.name().String(), "error", err)
	}
}

// retryDownloads continues the downloads that an outage or a failover has interrupted. That of a private image
// continues with its next pull, which supplies the secret.
func (r *Registry) retryDownloads(s *state) {
	now := r.config.Now()
	due := slices.DeleteFunc(slices.Clone(s.images), func(i *image) bool {
		return i.Source != api.ImageCached || !i.isPending() || now.Sub(i.LastUsed) > retryPeriod
	})
	r.mu.Lock()
	retry := len(due) > 0 && now.Sub(r.retried).Abs() >= retryInterval && s.settings.UsesSiteRegistry()
	if retry {
		r.retried = now
	}
	r.mu.Unlock()
	if !retry {
		return
	}
	r.start(func(ctx context.Context) {
		for _, i := range due {
			r.complete(ctx, s, i, nil, i.LastUsed)
		}
	})
}

// sources returns where a missing blob can be fetched, nearest first.
func (r *Registry) sources(s *state, i *image, b blob, secret *secret) (list []source) {
	if i.Source == api.ImagePrivate { // it may share layers with a public image
		list = append(list, func(_ context.Context, offset int64) (io.ReadCloser, error) {
			public, err := r.files.open(b.Digest.Hex())
			if err != nil {
				return nil, errNotFound
			}
			_, err = public.Seek(offset, io.SeekStart)
			return public, err
		})
	} else {
		secret = nil
	}
	if !b.Pending {
		list = append(list, r.peerSources(s.peers, i.key(b.Digest))...)
	}
	if i.Source != api.ImagePushed {
		list = append(list, r.upstreamSources(endpoints(s.settings, i.name(), secret), b)...)
	}
	return list
}
