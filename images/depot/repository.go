package depot

import (
	"context"
	"io"

	"roost/images/release"
)

// Repository writes OCI content other than releases, with the same retries and resumption.
type Repository struct {
	name string
	to   writer
}

// Repository opens a repository for writing.
func (d *Depot) Repository(ctx context.Context, name string) (*Repository, error) {
	to, err := d.writer(ctx, name)
	if err != nil {
		return nil, err
	}
	return &Repository{name, to}, nil
}

// PutBlob stores a blob unless it exists. open returns its content from an offset, and may be called several times.
func (r *Repository) PutBlob(
	ctx context.Context, d release.Descriptor, open func(ctx context.Context, offset int64) (io.ReadCloser, error),
) error {
	return r.to.putBlob(ctx, r.name, d, open)
}

// PutManifest stores a manifest under a tag or its digest. Its blobs must exist.
func (r *Repository) PutManifest(ctx context.Context, reference, mediaType string, data []byte) error {
	return r.to.putManifest(ctx, r.name, reference, mediaType, data)
}
