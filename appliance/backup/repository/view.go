package repository

import (
	"context"
	"fmt"

	"github.com/kopia/kopia/repo/blob"
)

// view is the target as kopia sees it. A request that fails aborts the operation, because kopia would not end: it
// repeats a list of the index for ever, and a failed pack for each further content.
type view struct {
	*target
}

// Close leaves the connection to the [Repository].
func (v *view) Close(context.Context) error { return nil }

func (v *view) ListBlobs(ctx context.Context, prefix blob.ID, visit func(blob.Metadata) error) error {
	blobs, err := v.list(ctx, prefix)
	if err != nil {
		abort(ctx, fmt.Errorf("cannot list the target: %w", err))
		return err
	}
	return visitAll(blobs, visit)
}

func (v *view) PutBlob(ctx context.Context, id blob.ID, data blob.Bytes, options blob.PutOptions) error {
	err := v.target.PutBlob(ctx, id, data, options)
	if err != nil {
		abort(ctx, fmt.Errorf("cannot write %s: %w", id, err))
	}
	return err
}

// DeleteBlob reports a failure only by the abort. Kopia's workers exit at an error, and it then waits for them for ever.
func (v *view) DeleteBlob(ctx context.Context, id blob.ID) error {
	if err := v.target.DeleteBlob(ctx, id); err != nil {
		abort(ctx, fmt.Errorf("cannot delete %s: %w", id, err))
	}
	return nil
}
