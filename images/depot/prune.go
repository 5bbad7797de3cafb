package depot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/images"
	"roost/images/durable"
	"roost/images/release"
)

// remover is a storage that supports deletion.
type remover interface {
	removeManifest(ctx context.Context, repository, reference string) error
}

// Remove removes a release with its tags, signatures and attachments. The blobs remain until Prune finds them
// unreferenced.
func (d *Depot) Remove(ctx context.Context, r *Release) error {
	if err := d.remove(ctx, r); err != nil {
		return fmt.Errorf("cannot remove release %s %s from %s: %w", r.Document.Name, r.Document.Version, d, err)
	}
	return nil
}

func (d *Depot) remove(ctx context.Context, r *Release) error {
	s, ok := d.storage.(remover)
	if !ok {
		return ErrReadOnly
	}
	signatures := release.SignatureTag(r.Manifest.Digest)
	referrers := release.ReferrersTag(r.Manifest.Digest)
	// Remove the release first, so that a tag never refers to an incomplete one. Most registries delete tags with
	// their manifests; some need an explicit request, and others do not support one.
	references := []string{Tag(r.Document.Version), string(r.Manifest.Digest), signatures, referrers}
	if p, err := d.storage.manifest(ctx, r.repository, references[0]); err != nil ||
		images.DigestOf(p) != r.Manifest.Digest {
		references = references[1:] // the tag now refers to another release
	}
	attached, err := d.referrers(ctx, r.repository, r.Manifest.Digest)
	if err != nil {
		return err
	}
	for _, a := range attached {
		references = append(references, string(a.Digest))
	}
	for _, tag := range []string{signatures, referrers} {
		if data, err := d.storage.manifest(ctx, r.repository, tag); err == nil {
			references = append(references, string(images.DigestOf(data)))
		} else if !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	for _, reference := range references {
		err := s.removeManifest(ctx, r.repository, reference)
		if errors.Is(err, ErrNotFound) || validTag(reference) && refused(err) && !errors.Is(err, ErrDenied) {
			continue // distribution rejects a tag as an invalid digest
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *layout) removeManifest(_ context.Context, repository, reference string) error {
	found := false
	err := l.changeIndex(func(x *release.Index) {
		x.Manifests = slices.DeleteFunc(x.Manifests, func(m release.Descriptor) bool {
			gone := string(m.Digest) == reference ||
				parseRefName(m.Annotations[annotationRefName]) == repoTag{repository, reference}
			found = found || gone
			return gone
		})
	})
	if err == nil && !found {
		return ErrNotFound
	}
	return err
}

// withdrawn returns the release that removing the manifest would invalidate: the manifest itself, or the release that
// it signs. The result is empty if the manifest keeps another tag.
func (l *layout) withdrawn(repository, reference string) (images.Digest, error) {
	x, err := l.index()
	if err != nil {
		return "", err
	}
	found, err := lookUp(x, repository, reference)
	if err != nil {
		return "", err
	}
	subject := found.Digest
	for _, m := range x.Manifests {
		if m.Digest != found.Digest {
			continue
		}
		name := parseRefName(m.Annotations[annotationRefName])
		if string(found.Digest) != reference && name.tag != "" && name != (repoTag{repository, reference}) {
			return "", nil
		}
		hex, signs := strings.CutSuffix(strings.TrimPrefix(name.tag, "sha256-"), ".sig")
		if digest, err := images.ParseDigest("sha256:" + hex); signs && err == nil {
			subject = digest
		}
	}
	return subject, nil
}

func (s *remote) removeManifest(ctx context.Context, repository, reference string) error {
	resp, err := s.do(ctx, request{
		method: http.MethodDelete, repository: repository, path: repository + "/manifests/" + reference,
		want: []int{http.StatusAccepted, http.StatusOK, http.StatusNoContent},
	})
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// Prune deletes unreferenced blobs and incomplete downloads from a layout directory, and returns the number of bytes
// freed. It keeps files younger than age, because they may belong to a publication in progress, whose manifest is
// written after them.
func Prune(path string, age time.Duration) (int64, error) {
	l, err := openLayout(path, false)
	if err != nil {
		return 0, fmt.Errorf("cannot prune: %w", err)
	}
	var freed int64
	err = l.locked(func(*durable.Dir) error {
		referenced, err := l.referenced()
		if err != nil {
			return err
		}
		before := time.Now().Add(-age)
		for _, directory := range []string{blobDirectory, partialDirectory} {
			n, err := removeOld(l.at(directory), before, func(name string) bool {
				return directory == blobDirectory &&
					referenced[name]
			})
			freed += n
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return freed, fmt.Errorf("cannot prune %s: %w", path, err)
	}
	return freed, nil
}

// referenced returns the hexadecimal digests of all manifests in the index and of their blobs. It fails if any
// manifest is unreadable, so that nothing is deleted based on incomplete information.
func (l *layout) referenced() (map[string]bool, error) {
	x, err := l.index()
	if err != nil {
		return nil, err
	}
	referenced := map[string]bool{}
	for _, m := range x.Manifests {
		referenced[m.Digest.Hex()] = true
		if m.MediaType != release.MediaTypeManifest {
			continue
		}
		data, err := l.manifest(context.Background(), "", string(m.Digest))
		if err != nil {
			return nil, err
		}
		blobs, err := release.Blobs(data)
		if err != nil {
			return nil, err
		}
		for _, b := range blobs {
			referenced[b.Digest.Hex()] = true
		}
	}
	return referenced, nil
}

func removeOld(directory string, before time.Time, keep func(name string) bool) (freed int64, err error) {
	entries, err := os.ReadDir(directory)
	if err != nil {
		return 0, err
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return freed, err
		}
		if keep(entry.Name()) || !info.Mode().IsRegular() || info.ModTime().After(before) {
			continue
		}
		if err := os.Remove(filepath.Join(directory, entry.Name())); err != nil {
			return freed, err
		}
		freed += info.Size()
	}
	return freed, nil
}
