package depot

import (
	"context"

	"roost/images"
)

// HasDelta reports whether the depot of r has a delta to it from the release base.
func (r *Release) HasDelta(ctx context.Context, base images.Digest) (bool, error) {
	deltas, err := r.deltas(ctx)
	return deltaFrom(deltas, base) != nil, err
}
