package control

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"roost/images"
	"roost/images/depot"
)

// ownDepot is the depot of an installed controller, which may delete releases. The seed serves an operator's depot,
// which it must not touch.
type ownDepot struct{ *Depot }

// Arrived returns the time at which the release's manifest was written. The manifest follows the parts.
func (s ownDepot) Arrived(_ context.Context, digest images.Digest) (time.Time, error) {
	info, err := os.Stat(filepath.Join(s.dir, "blobs", "sha256", digest.Hex()))
	if err != nil {
		return time.Time{}, fmt.Errorf("cannot determine the age of release %s: %w", digest, err)
	}
	return info.ModTime(), nil
}

// Remove removes the release, its signatures and its attached documents from the index.
func (s ownDepot) Remove(ctx context.Context, digest images.Digest) error {
	r, err := s.get(ctx, digest)
	if err != nil {
		return err
	}
	if err := s.depot.Remove(ctx, r); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.known, digest)
	return nil
}

// Sweep deletes unreferenced blobs.
func (s ownDepot) Sweep(_ context.Context, age time.Duration) (int64, error) {
	return depot.Prune(s.dir, age)
}
