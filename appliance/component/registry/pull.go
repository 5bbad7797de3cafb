package registry

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/images"
)

const architectureParameter = "architecture" // frozen: from hosts

// pull is a node's request.
type pull struct {
	Name
	*state
	secret       *secret // may be nil
	architecture string  // architecture of the node; may be empty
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
	query := request.URL.Query()
	if query.Has(checkParameter) {
		respond(w, http.StatusOK, verdict{r.obstacle(ctx, s, q.Name, query.Get(checkParameter) == withSecret)})
		return nil
	}
	p := pull{q.Name, s, secretOf(request, q.Repository), query.Get(architectureParameter)}
	var i *image
	if q.endpoint == blobsEndpoint {
		i, err = p.findBlob()
	} else {
		i, err = r.findManifest(ctx, p)
	}
	if err != nil {
		return err
	}
	r.use(p, i) // also for a layer, because the pull may have begun at another controller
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
	fresh, err := r.awaitRefresh(ctx, p, cached != nil || challenge != nil)
	_, refused := errors.AsType[*refusal](err)
	denied := errors.Is(err, errDenied)
	unavailable := errors.Is(err, errUnavailable)
	switch {
	case err == nil:
		return fresh, nil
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

// awaitRefresh starts or joins the refresh of a name, which outlives the request. If the site has the image, it gives
// up before containerd does, however many mirrors are silent.
func (r *Registry) awaitRefresh(ctx context.Context, p pull, isStored bool) (*image, error) {
	flight := p.Name.String()
	if p.secret != nil {
		flight += " " + p.secret.hash()
	}
	result := r.resolves.DoChan(flight, func() (fresh any, err error) {
		done := make(chan struct{})
		r.start(func(ctx context.Context) {
			defer close(done)
			fresh, err = r.refresh(ctx, p, !isStored)
		})
		<-done
		return fresh, err
	})
	var expired <-chan time.Time
	if isStored {
		expired = time.After(2 * r.resolveTimeout)
	}
	select {
	case got := <-result:
		return got.Val.(*image), got.Err
	case <-expired:
		return nil, errUnavailable
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// refresh resolves a name upstream, and records the result. It uses the pull secret only if the site's own access is
// denied, so that a public image stays public.
func (r *Registry) refresh(ctx context.Context, p pull, patient bool) (*image, error) {
	source := api.ImageCached
	servers := endpoints(p.settings, p.Name, nil)
	digest, err := r.resolve(ctx, servers, p.Name, patient)
	if errors.Is(err, errDenied) && p.secret != nil {
		source = api.ImagePrivate
		servers = endpoints(p.settings, p.Name, p.secret)
		digest, err = r.resolve(ctx, servers, p.Name, patient)
	}
	if err != nil {
		return nil, err
	}
	var fetched []*manifest
	if len(holders(p.repository(p.Repository), p.Name, source, digest, false)) == 0 {
		fetched, err = r.fetchManifests(ctx, servers, p)
		if err != nil {
			return nil, err
		}
		digest = fetched[0].Digest // the tag may just have moved again
	}
	var found *image
	c := change{name: p.Name, manifests: map[string][]byte{}}
	c.apply = func(own repository) error {
		list := holders(own, p.Name, source, digest, fetched != nil)
		if len(list) == 0 && fetched == nil { // it was evicted meanwhile
			return unknown(manifestsEndpoint, p.Name)
		}
		if len(list) == 0 {
			list = append(list, own.ensure(&image{Repository: p.Repository, Digest: digest, Source: source}))
		}
		for _, found = range list {
			for _, m := range fetched {
				found.add(m)
				c.manifests[found.key(m.Digest)] = m.data
				found.LastUsed = r.config.Now().UTC()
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

// fetchManifests downloads a manifest and, if it is an index, that of the node's platform. A node that has the latter
// does not request it, but the next node may need it.
func (r *Registry) fetchManifests(ctx context.Context, servers []endpoint, p pull) ([]*manifest, error) {
	m, err := r.fetchManifest(ctx, servers, p.Name)
	if err != nil || m.platforms[p.architecture] == "" {
		return []*manifest{m}, err
	}
	child, err := r.fetchManifest(ctx, servers, Name{Repository: p.Repository, Digest: m.platforms[p.architecture]})
	return []*manifest{m, child}, err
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
