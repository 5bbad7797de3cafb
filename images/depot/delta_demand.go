package depot

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"roost/images"
)

// A Registry makes a delta between two of its releases on demand. This is an extension of the distribution API. It
// needs only the permission to pull, because the result is derived from releases that the client can read.
const (
	demandPath    = "/_roost/delta" // frozen: follows the repository, and precedes /TARGET?base=BASE
	demandTimeout = 20 * time.Minute
)

// demandDelta asks the depot of r to make the delta from base, and returns it. It returns nil unless the depot is a
// site's registry that has the base, and downloads are rate-limited: on a fast link, the full image arrives sooner.
func (r *Release) demandDelta(ctx context.Context, base images.Digest) (*Delta, error) {
	site, ok := r.depot.storage.(*remote)
	if !ok || site.rate == nil || site.rate() <= 0 || base == "" {
		return nil, nil
	}
	limited, cancel := context.WithTimeout(ctx, demandTimeout)
	defer cancel()
	result, err := site.runJob(limited, request{method: http.MethodGet, repository: r.repository,
		path: fmt.Sprintf("%s%s/%s?base=%s", r.repository, demandPath, r.Manifest.Digest, base)})
	switch {
	case errors.Is(err, ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("cannot request a delta: %w", err)
	case result.Error != "":
		return nil, errors.New(result.Error)
	}
	deltas, err := r.deltas(ctx)
	return deltaFrom(deltas, base), err
}

// makeDelta makes and stores a delta, unless the registry has it. Hosts that ask at the same time share the work.
func (g *Registry) makeDelta(w http.ResponseWriter, r *http.Request, q route) error {
	ctx, digest := r.Context(), r.URL.Query().Get("base")
	if !validDigest(digest) || digest == q.argument {
		return httpErrorf(http.StatusBadRequest, "DIGEST_INVALID", "base must be the digest of another release")
	}
	own := &Release{depot: &Depot{storage: g.layout}, repository: q.repository}
	base, err1 := own.sibling(ctx, images.Digest(digest))
	target, err2 := own.sibling(ctx, images.Digest(q.argument))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	g.serveJob(w, "make a delta", target.Manifest.Digest, func() error {
		if deltas, err := target.deltas(ctx); err != nil || deltaFrom(deltas, base.Manifest.Digest) != nil {
			return err
		}
		// The delta exists twice for a moment, and is no larger than the release.
		if err := g.layout.checkSpace(base.Document.Root.Size + 2*sizeOf(target.items())); err != nil {
			return err
		}
		scratch := g.layout.at(partialDirectory, "delta")
		if err := errors.Join(os.RemoveAll(scratch), os.Mkdir(scratch, 0o700)); err != nil { // a crash leaves files
			return err
		}
		d, err := makeDeltaIn(ctx, scratch, base, target)
		if err != nil {
			return err
		}
		defer d.Close()
		if _, err := own.sibling(ctx, target.Manifest.Digest); err != nil { // deleted meanwhile
			return err
		}
		return d.Attach(ctx, target)
	})
	return nil
}
