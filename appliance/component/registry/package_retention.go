package registry

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// Times for which a package remains after its push, and after an application last needed it.
const (
	packageRetention = 7 * 24 * time.Hour
	packageGrace     = 24 * time.Hour // if another package needs its space
)

func (s *state) packages() []*image {
	return slices.DeleteFunc(slices.Clone(s.images), func(i *image) bool { return !i.isPackage() })
}

// partsOf returns a function that reports whether a record is one of the packages, or has an image of one.
func partsOf(packages []*image) func(*image) bool {
	digests := map[images.Digest]bool{}
	for _, p := range packages {
		digests[p.Digest] = true
		for _, child := range p.Children {
			digests[child] = true
		}
	}
	return func(i *image) bool { return i.Source == api.ImagePushed && digests[i.Digest] }
}

// packageWith returns a package that has an image, or nil.
func (s *state) packageWith(i *image) *image {
	for _, p := range s.packages() {
		if partsOf([]*image{p})(i) {
			return p
		}
	}
	return nil
}

// neededPackages returns the packages that applications need.
func (r *Registry) neededPackages(ctx context.Context, s *state) ([]*image, error) {
	all := s.packages()
	if len(all) == 0 || r.config.Packages == nil {
		return nil, nil
	}
	digests, err := r.config.Packages(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot determine which packages the applications need: %w", err)
	}
	return slices.DeleteFunc(all, func(p *image) bool { return !slices.Contains(digests, p.Digest) }), nil
}

// sparePackages returns the packages that may be deleted, least recently used first, and those that are needed. A
// package with a time in the future is not spare.
func (r *Registry) sparePackages(ctx context.Context, s *state, age time.Duration) (spare, needed []*image) {
	needed, err := r.neededPackages(ctx, s)
	if err != nil || r.config.Packages == nil { // Delete reports the error
		return nil, nil
	}
	spare = slices.DeleteFunc(s.packages(), func(p *image) bool {
		return slices.Contains(needed, p) || r.config.Now().Sub(p.LastUsed) <= age
	})
	slices.SortStableFunc(spare, func(a, b *image) int { return a.LastUsed.Compare(b.LastUsed) })
	return spare, needed
}

// unowned returns the images that packages have brought, and that none of those in a list has.
func unowned(list []*image) []*image {
	isOwned := partsOf((&state{images: list}).packages())
	return slices.DeleteFunc(slices.Clone(list), func(i *image) bool { return !i.Packaged || isOwned(i) })
}

// removals returns some packages of a list, and the images that go with them.
func removals(list, packages []*image, inUse *pods) []*image {
	isPart := partsOf(packages)
	own := slices.DeleteFunc(unowned(except(list, packages)), func(i *image) bool {
		return !isPart(i) || inUse.err != nil || inUse.use(i)
	})
	return slices.Concat(packages, own)
}

func except(list, some []*image) []*image {
	return slices.DeleteFunc(slices.Clone(list), func(i *image) bool { return slices.Contains(some, i) })
}

// expirePackages records the use of packages, and deletes those that have expired. It also deletes the images that have
// outlived their packages. The caller holds r.writing.
func (r *Registry) expirePackages(ctx context.Context, s *state) error {
	if !slices.ContainsFunc(s.images, func(i *image) bool { return i.Packaged || i.isPackage() }) {
		return nil
	}
	expired, needed := r.sparePackages(ctx, s, packageRetention)
	if err := r.recordUse(ctx, needed); err != nil {
		return err
	}
	orphans := slices.DeleteFunc(unowned(s.images), func(i *image) bool {
		return r.config.Now().Sub(i.LastUsed) <= packageRetention
	})
	if len(expired)+len(orphans) == 0 {
		return nil
	}
	inUse := r.listPods(ctx, s, useInterval)
	if len(expired) > 0 || slices.ContainsFunc(orphans, func(i *image) bool { return !inUse.use(i) }) {
		inUse = r.listPods(ctx, s, 0)
	}
	if inUse.err != nil {
		return nil
	}
	return r.evict(ctx, s, slices.Concat(removals(s.images, expired, inUse), slices.DeleteFunc(orphans, inUse.use)))
}

func (r *Registry) recordUse(ctx context.Context, packages []*image) error {
	now := r.config.Now().UTC()
	for _, p := range packages {
		if now.Sub(p.LastUsed).Abs() <= useInterval {
			continue
		}
		used := p.clone()
		used.LastUsed = now
		_, err := r.config.Store.Update(ctx, func(tx *store.Tx) error {
			records().PutAs(tx, used.id(), used)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// reserve returns an error unless the records of a package fit beside the images that cannot be evicted. It deletes
// spare packages if that is necessary and sufficient. The caller holds r.writing.
func (r *Registry) reserve(ctx context.Context, s *state, list []*image) error {
	changed := r.merge(s, list)
	all := replacing(s.images, changed)
	limit, err := r.limit(s)
	if err != nil || measure(all).fits(limit) {
		return err
	}
	inUse := r.listPods(ctx, s, 0)
	spare, _ := r.sparePackages(ctx, &state{images: all}, packageGrace)
	for n := 0; ; n++ {
		removed := removals(all, spare[:n], inUse)
		need := inUse.required(except(all, removed))
		if need.fits(limit) {
			return r.evict(ctx, s, removed)
		}
		if n == len(spare) {
			return r.refuseFull(s, list[0].name(), need, limit)
		}
	}
}

// deletePackage deletes a package, and those of its images that nothing else uses.
func (r *Registry) deletePackage(ctx context.Context, by store.Actor, p *image) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	s, err := r.state(ctx)
	if err != nil {
		return err
	}
	needed, err := r.neededPackages(ctx, s)
	if err != nil {
		return err
	}
	isSame := func(i *image) bool { return i.id() == p.id() }
	if slices.ContainsFunc(needed, isSame) {
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: fmt.Sprintf("cannot delete %s: an application runs it, or may return to it", p.name()),
			Hint:   "find that digest in roost app list",
		}
	}
	same := slices.DeleteFunc(s.packages(), func(i *image) bool { return !isSame(i) })
	removed := removals(s.images, same, r.listPods(ctx, s, 0))
	_, err = r.config.Store.Update(ctx, func(tx *store.Tx) error {
		for _, i := range removed {
			records().Delete(tx, i.id())
		}
		tx.Audit(by, "delete image", "registry/"+p.name().String(), string(p.Digest))
		return nil
	})
	if err != nil {
		return err
	}
	r.setRefused(shortage{})
	return r.files.sweep(except(s.images, removed))
}
