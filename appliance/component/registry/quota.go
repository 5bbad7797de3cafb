package registry

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

const (
	defaultShare = 5  // the default quota is this fraction of the state partition
	alarmPercent = 90 // percent of the limit

	// An entry is a blob or tag in a record, and takes about 100 bytes of the store.
	maxEntries      = 50_000
	maxImageEntries = 2000

	evictionBatch = 500 // records in one transaction

	listAge     = 5 * time.Second // time for which listings and uploads share one list of pods
	podsTimeout = 10 * time.Second
)

// usage is the space that images take on each controller's disk and in the store.
type usage struct {
	bytes   int64
	entries int
	sizes   map[string]int64 // sizes by key
	users   map[string]int   // users by key
}

func measure(list []*image) *usage {
	u := &usage{sizes: map[string]int64{}, users: map[string]int{}}
	for _, i := range list {
		u.entries += i.entries()
		for _, b := range i.Blobs {
			key := i.key(b.Digest)
			u.users[key]++
			if more := b.Size - u.sizes[key]; more > 0 { // manifests may disagree on a size
				u.bytes += more
				u.sizes[key] = b.Size
			}
		}
	}
	return u
}

func (u *usage) remove(i *image) {
	u.entries -= i.entries()
	for _, b := range i.Blobs {
		key := i.key(b.Digest)
		u.users[key]--
		if u.users[key] == 0 {
			u.bytes -= u.sizes[key]
		}
	}
}

func (u *usage) fits(limit int64) bool { return u.bytes <= limit && u.entries <= maxEntries }

// evictions returns the least recently used images that must go for the others to fit, and the usage without them. If
// that is impossible, it returns all that need not be kept.
func evictions(list []*image, limit int64, keep func(*image) bool) (evicted []*image, rest *usage) {
	rest = measure(list)
	candidates := slices.DeleteFunc(slices.Clone(list), keep)
	slices.SortStableFunc(candidates, func(a, b *image) int { return a.LastUsed.Compare(b.LastUsed) })
	for _, i := range candidates {
		if rest.fits(limit) {
			break
		}
		rest.remove(i)
		evicted = append(evicted, i)
	}
	return evicted, rest
}

// pods holds the images that the cluster's pods refer to.
type pods struct {
	tags    map[Name]bool
	digests map[images.Digest]bool
	err     error // why the list is unknown
	read    time.Time
}

// listPods queries the cluster, unless the last result is younger than maxAge.
func (r *Registry) listPods(ctx context.Context, s *state, maxAge time.Duration) *pods {
	r.mu.Lock()
	p := r.pods
	r.mu.Unlock()
	if p != nil && r.config.Now().Sub(p.read).Abs() < maxAge {
		return p
	}
	p = &pods{tags: map[Name]bool{}, digests: map[images.Digest]bool{}, read: r.config.Now()}
	if s.settings == nil || r.config.InUse == nil {
		return p
	}
	ctx, cancel := context.WithTimeout(ctx, podsTimeout)
	defer cancel()
	var references []string
	references, p.err = r.config.InUse(ctx)
	for _, text := range references {
		n, _ := ParseName(text) // an invalid name matches nothing
		p.tags[n] = true
		p.digests[n.Digest] = true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pods = p
	return p
}

func (p *pods) use(i *image) bool {
	return slices.ContainsFunc(slices.Concat(i.Tags, i.FormerTags), func(tag string) bool {
		return p.tags[Name{Repository: i.Repository, Tag: tag}]
	}) || slices.ContainsFunc(i.Blobs, func(b blob) bool { return b.MediaType != "" && p.digests[b.Digest] })
}

// keep reports whether an image must not be evicted.
func (p *pods) keep(i *image) bool { return i.Source == api.ImagePushed || p.err != nil || p.use(i) }

func (p *pods) required(list []*image) *usage {
	return measure(slices.DeleteFunc(slices.Clone(list), func(i *image) bool { return !p.keep(i) }))
}

// limit returns the bytes that images may use: the quota, or less if the disk has no space for it.
func (r *Registry) limit(s *state) (int64, error) {
	size, available, err := r.files.space()
	if err != nil {
		return 0, err
	}
	own, err := r.files.list()
	if err != nil {
		return 0, err
	}
	for _, bytes := range own {
		available += bytes
	}
	return max(0, min(s.quota(size), available)), nil
}

// quota returns the quota on a disk of a size, in bytes.
func (s *state) quota(disk int64) int64 {
	if s.settings == nil {
		return disk / defaultShare
	}
	return cmp.Or(s.settings.SiteRegistry.QuotaBytes(), disk/defaultShare)
}

// makeRoom evicts images until those of s fit. If they cannot, it evicts nothing. The caller holds r.writing.
func (r *Registry) makeRoom(ctx context.Context, s *state, n Name, changed repository) error {
	for _, i := range changed {
		if i.entries() > maxImageEntries {
			return refuse(http.StatusBadRequest, "MANIFEST_INVALID", "%s has more than %d blobs and tags",
				n, maxImageEntries)
		}
	}
	limit, err := r.limit(s)
	if err != nil || measure(s.images).fits(limit) {
		return err
	}
	inUse := r.listPods(ctx, s, 0)
	evicted, rest := evictions(s.images, limit, func(i *image) bool { return changed[i.id()] != nil || inUse.keep(i) })
	if !rest.fits(limit) {
		return r.refuseFull(s, n, rest, limit)
	}
	return r.evict(ctx, s, evicted)
}

// shrink evicts images after the limit has fallen, and returns whether the registry is nearly full. The caller holds
// r.writing.
func (r *Registry) shrink(ctx context.Context, s *state) (full, err error) {
	limit, err := r.limit(s)
	isHigh := func(u *usage) bool {
		return u.bytes > limit/100*alarmPercent || u.entries > maxEntries/100*alarmPercent
	}
	if err != nil || !isHigh(measure(s.images)) {
		return nil, err
	}
	inUse := r.listPods(ctx, s, 0)
	evicted, rest := evictions(s.images, limit, inUse.keep)
	// A cache is normally full, so an outage of Kubernetes alone is no reason for an alarm.
	if required := inUse.required(s.images); isHigh(required) && (inUse.err == nil || !rest.fits(limit)) {
		full = fmt.Errorf("the registry's pushed images and those in use take %s", required.against(limit))
	}
	return full, r.evict(ctx, s, evicted)
}

// against describes the measure that is nearer to its limit.
func (u *usage) against(limit int64) string {
	if float64(u.entries)/maxEntries > float64(u.bytes)/float64(max(limit, 1)) {
		return fmt.Sprintf("%d blobs and tags, and the limit is %d", u.entries, maxEntries)
	}
	return fmt.Sprintf("%.1f MiB, and the limit is %.1f MiB", float64(u.bytes)/(1<<20), float64(limit)/(1<<20))
}

// evict deletes records from the store and from s.
func (r *Registry) evict(ctx context.Context, s *state, list []*image) error {
	for batch := range slices.Chunk(list, evictionBatch) {
		_, err := r.config.Store.Update(ctx, func(tx *store.Tx) error {
			for _, i := range batch {
				records().Delete(tx, i.id())
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, i := range list {
		r.config.Log.Info("evicted an unused image from the registry", "image", i.name().String())
	}
	s.images = slices.DeleteFunc(s.images, func(i *image) bool { return slices.Contains(list, i) })
	return nil
}

func (r *Registry) refuseFull(s *state, n Name, need *usage, limit int64) error {
	return r.refuseSpace(s, n, "with the pushed images and those in use, it needs "+need.against(limit))
}

// refuseSpace returns the error for an image that does not fit, and records it for the alarm.
func (r *Registry) refuseSpace(s *state, n Name, reason string) error {
	err := fmt.Errorf("the site's registry has no space for %s: %s", n.Repository, reason)
	r.setRefused(shortage{err, r.config.Now(), s.quota(0)})
	return refuse(http.StatusForbidden, codeFull,
		"%v; delete images with roost registry delete, raise kubernetes.siteRegistry.quota, or free disk space", err)
}

// shortage is the last refusal for lack of space. Its alarm ends after an hour, a deletion or a change of the quota.
type shortage struct {
	err   error
	at    time.Time
	quota int64 // the setting at that time
}

func (r *Registry) setRefused(last shortage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused = last
}
