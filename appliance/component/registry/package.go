package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack"
	"roost/appliance/store"
	"roost/images"
)

// isPackage reports whether the record is that of a package. It has the index and the chart as its blobs, and the
// images as its children.
func (i *image) isPackage() bool {
	return i.Source == api.ImagePushed && strings.HasPrefix(i.Repository, pack.RepositoryPrefix)
}

// packageRecords returns the record of a package, and then those of its images.
func packageRecords(p *pack.Package) ([]*image, error) {
	record := func(repository string, blobs []pack.Blob) *image {
		i := &image{Repository: repository, Digest: blobs[0].Digest, Source: api.ImagePushed, Packaged: true}
		for _, b := range blobs {
			i.Blobs = with(i.Blobs, blob{Digest: b.Digest, Size: b.Size, MediaType: b.MediaType})
			if b.MediaType != "" && b.Digest != i.Digest {
				i.Children = with(i.Children, b.Digest)
			}
		}
		return i
	}
	list := []*image{record(p.Ref().Repository(), slices.Concat([]pack.Blob{p.Root()}, p.ChartBlobs))}
	for _, i := range p.Images {
		n, err := ParseName(i.Name)
		if err != nil || n.String() != i.Name || !n.IsStorable() {
			return nil, api.Invalid.Errorf("cannot accept package %s: the site's registry cannot store the name %s",
				p.Ref(), i.Name)
		}
		list[0].Children = with(list[0].Children, i.Digest)
		list = append(list, record(n.Repository, i.Blobs))
	}
	return list, nil
}

// IsStorable reports whether a site's registry can have an image of this name.
func (n Name) IsStorable() bool {
	q, ok := parseRoute("/v2/" + n.Path() + "/tags/list")
	return ok && q.Repository == n.Repository && !strings.HasPrefix(n.Repository, pack.RepositoryPrefix)
}

// holder returns the record with which nodes can pull an image of a package, or nil.
func (s *state) holder(want *image) *image {
	at := slices.IndexFunc(s.images, func(i *image) bool {
		return i.Source == api.ImagePushed && i.Repository == want.Repository && i.hasManifest(want.Digest) &&
			!slices.ContainsFunc(want.Blobs, func(b blob) bool { return !slices.Contains(i.Blobs, b) })
	})
	if at < 0 {
		return nil
	}
	return s.images[at]
}

// Package returns a package. The error is of kind NotFound unless the reachable controllers have all of it.
func (r *Registry) Package(ctx context.Context, digest images.Digest) (*pack.Package, error) {
	s, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(s.images, func(i *image) bool { return i.isPackage() && i.Digest == digest })
	if at < 0 {
		return nil, missingPackage("the site's registry does not have the package %s", digest)
	}
	root := s.images[at]
	ref := pack.Ref{Name: strings.TrimPrefix(root.Repository, pack.RepositoryPrefix), Digest: digest}
	from := r.siteSource(ctx, s)
	p, err := pack.Read(ctx, from, ref)
	if errors.Is(err, ErrLost) || errors.Is(err, errCorrupt) {
		return nil, missingPackage("%v", err)
	}
	if err != nil {
		return nil, err
	}
	list, err := packageRecords(p)
	if err != nil {
		return nil, err
	}
	for _, i := range list {
		if s.holder(i) == nil {
			return nil, missingPackage("the site's registry does not have %s of the package %s", i.name(), ref)
		}
		if b, missing := from.firstMissing(i); missing {
			return nil, missingPackage("no reachable controller has blob %s of %s", b.Digest, i.name())
		}
	}
	return p, nil
}

func missingPackage(format string, args ...any) error {
	problem := api.NotFound.Errorf(format, args...)
	problem.Hint = "send the package with roost app push"
	return problem
}

// OpenChart returns the archive of a package's chart. The last read of a damaged one fails, and removes it.
func (r *Registry) OpenChart(ctx context.Context, p *pack.Package) (io.ReadCloser, error) {
	content, err := r.Open(ctx, File{Digest: p.Chart.Blob, Size: p.Chart.Size})
	if err != nil {
		return nil, fmt.Errorf("cannot open the chart of %s: %w", p.Ref(), err)
	}
	return content, nil
}

// TagImages gives the extra images of a package their tags, for pods that a program creates. The tags apply to all
// namespaces, so the caller must have an admin's consent. It takes no tag from an image that an admin has pushed.
func (r *Registry) TagImages(ctx context.Context, by store.Actor, p *pack.Package) error {
	for _, i := range p.Images {
		n, err := ParseName(i.Name)
		if err != nil {
			return err
		}
		if !i.Extra || n.Tag == "" {
			continue
		}
		if err := r.tagImage(ctx, by, n, i.Digest); err != nil {
			return fmt.Errorf("cannot tag %s: %w", n, err)
		}
	}
	return nil
}

func (r *Registry) tagImage(ctx context.Context, by store.Actor, n Name, digest images.Digest) error {
	s, err := r.state(ctx)
	if err != nil {
		return err
	}
	id := (&image{Repository: n.Repository, Digest: digest, Source: api.ImagePushed}).id()
	if i := s.repository(n.Repository)[id]; i != nil && slices.Contains(i.Tags, n.Tag) {
		return nil
	}
	_, err = r.update(ctx, change{
		name: n,
		apply: func(own repository) error {
			if own[id] == nil {
				return missingPackage("the site's registry does not have its digest %s", digest)
			}
			isAdmins := func(i *image) bool {
				return i.Source == api.ImagePushed && !i.Packaged && slices.Contains(i.Tags, n.Tag)
			}
			if own.find(isAdmins) != nil {
				return api.Conflict.Errorf("an admin has pushed another image with that tag; use another tag, or run "+
					"roost registry delete %s", n)
			}
			own.tag(own[id], n.Tag)
			return nil
		},
		audit: func(tx *store.Tx) { tx.Audit(by, "tag image", "registry/"+n.String(), string(digest)) },
	})
	return err
}

// merge returns the records that storing a package writes, by ID. It keeps what existing records have.
func (r *Registry) merge(s *state, list []*image) repository {
	changed := repository{}
	for _, add := range list {
		id := add.id()
		if at := slices.IndexFunc(s.images, func(i *image) bool { return i.id() == id }); at >= 0 {
			changed.ensure(s.images[at].clone())
		}
		i := changed.ensure(add.clone())
		i.LastUsed = r.config.Now().UTC()
		for _, b := range add.Blobs {
			i.Blobs = with(i.Blobs, b)
		}
		for _, child := range add.Children {
			i.Children = with(i.Children, child)
		}
	}
	return changed
}

// replacing returns a list of images in which some are added or replaced.
func replacing(list []*image, changed repository) []*image {
	others := slices.DeleteFunc(slices.Clone(list), func(i *image) bool { return changed[i.id()] != nil })
	return slices.AppendSeq(others, maps.Values(changed))
}

// storePackage writes the records of a package whose blobs have arrived, in one transaction.
func (r *Registry) storePackage(ctx context.Context, by store.Actor, p *pack.Package, list []*image) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	for _, b := range p.Blobs() {
		if r.files.size(b.Digest.Hex()) != b.Size {
			return missingPackage("the site's registry has no blob %s of %d bytes", b.Digest, b.Size)
		}
	}
	s, err := r.state(ctx)
	if err != nil {
		return err
	}
	if err := r.reserve(ctx, s, list); err != nil {
		return err
	}
	changed := r.merge(s, list)
	s.images = replacing(s.images, changed)
	if err := r.makeRoom(ctx, s, list[0].name(), changed); err != nil {
		return err
	}
	if err := r.files.write(p.Digest.Hex(), p.Index); err != nil {
		return err
	}
	_, err = r.config.Store.Update(ctx, func(tx *store.Tx) error {
		for id, i := range changed {
			records().PutAs(tx, id, i)
		}
		tx.Audit(by, "push package", "package/"+p.Ref().String(), "version "+p.Chart.Version)
		return nil
	})
	if err != nil {
		return err
	}
	return r.files.sweep(s.images)
}
