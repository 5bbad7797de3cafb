package depot

import (
	"context"
	"errors"
	"io"

	"github.com/google/go-containerregistry/pkg/v1/types"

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

// Manifest returns a manifest or an index of any kind, by tag or digest.
func (d *Depot) Manifest(ctx context.Context, repository, reference string) ([]byte, error) {
	if s, ok := d.storage.(*remote); ok {
		return s.manifestAs(ctx, repository, reference, string(types.DockerManifestSchema2),
			string(types.DockerManifestList))
	}
	return d.storage.manifest(ctx, repository, reference)
}

// Blob returns a resuming reader of a blob from an offset. The caller verifies the digest.
func (d *Depot) Blob(ctx context.Context, repository string, x release.Descriptor, offset int64) io.ReadCloser {
	return d.resume(ctx, repository, x, offset)
}

// Tags returns the tags of all repositories, by repository.
func (d *Depot) Tags(ctx context.Context) (map[string][]string, error) {
	repoTags, err := d.storage.tags(ctx)
	all := map[string][]string{}
	for _, p := range repoTags {
		all[p.repository] = append(all[p.repository], p.tag)
	}
	return all, err
}

// RemoveManifest removes a tag, or a manifest by its digest, if it exists. The blobs remain until [Prune].
func (d *Depot) RemoveManifest(ctx context.Context, repository, reference string) error {
	s, ok := d.storage.(remover)
	if !ok {
		return ErrReadOnly
	}
	if err := s.removeManifest(ctx, repository, reference); !errors.Is(err, ErrNotFound) {
		return err
	}
	return nil
}
