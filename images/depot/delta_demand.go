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
	demandPause   = 6 * time.Hour // pause after a failure, so that the next host does not wait for the same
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

// makeDelta makes and stores a delta to a later version of a recipe, unless the registry has it. Hosts that ask at
// the same time share the work, which continues if they stop waiting.
func (g *Registry) makeDelta(w http.ResponseWriter, r *http.Request, q route) error {
	digest := r.URL.Query().Get("base")
	if !validDigest(digest) {
		return httpErrorf(http.StatusBadRequest, "DIGEST_INVALID", "base must be the digest of a release")
	}
	own := &Release{depot: &Depot{storage: g.layout}, repository: q.repository}
	base, err1 := own.sibling(r.Context(), images.Digest(digest))
	target, err2 := own.sibling(r.Context(), images.Digest(q.argument))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if from, to := base.Document, target.Document; from.Name != to.Name || from.Architecture != to.Architecture ||
		from.Version.Compare(to.Version) >= 0 {
		return ErrNotFound
	}
	g.serveJob(w, "make a delta", target.Manifest.Digest, func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), demandTimeout)
		defer cancel()
		if deltas, err := target.deltas(ctx); err != nil || deltaFrom(deltas, base.Manifest.Digest) != nil {
			return err
		}
		pair := digest + q.argument
		if last := g.failedDeltas[pair]; time.Since(last.at) < demandPause {
			return last.err
		}
		err := g.layout.storeDelta(ctx, base, target)
		if err != nil {
			g.failedDeltas[pair] = failure{time.Now(), err}
		}
		return err
	})
	return nil
}

type failure struct {
	at  time.Time
	err error
}

// storeDelta makes a delta between two releases of the layout. It shares its process with a site's control plane.
func (l *layout) storeDelta(ctx context.Context, base, target *Release) error {
	scratch := l.at(partialDirectory, "delta")
	if err := errors.Join(os.RemoveAll(scratch), os.Mkdir(scratch, 0o700)); err != nil { // a crash leaves files
		return err
	}
	// The delta exists twice for a moment.
	if err := l.checkSpace(base.Document.Root.Size + 2*sizeOf(target.items())); err != nil {
		return err
	}
	d, err := MakeDelta(ctx, base, target, DeltaOptions{Dir: scratch, small: true})
	if err != nil {
		return err
	}
	defer d.Close()
	if d.Size()*100 > d.Full()*maxShare {
		return fmt.Errorf("a delta would save less than %d %%", 100-maxShare)
	}
	if _, err := target.sibling(ctx, target.Manifest.Digest); err != nil { // deleted meanwhile
		return err
	}
	return d.Attach(ctx, target)
}
