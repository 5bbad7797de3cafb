package data

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// source is a component with data.
type source struct {
	name  string   // name for messages
	kinds []string // kinds of its items
	// Its items are nothing but their data, so those that were lost are missing from the list.
	listsData bool
	// Its list needs no backupd, so a request can check against it.
	listsWithoutWorker bool

	list func(*run, context.Context) ([]*item, error)
	// create creates a new item with a name from a backup. It leaves nothing behind if it fails, and may run twice.
	create func(r *run, ctx context.Context, from *api.DataBackup, name string) error
}

// sources returns the sources, in the order in which they are saved and restored.
func sources() []source {
	return []source{
		{
			name: "the registry", kinds: []string{spec.DataRegistry}, listsData: true,
			list: (*run).listRepositories, create: (*run).createRepository,
		},
		{
			name: "Ceph's pools", kinds: []string{spec.DataService, spec.DataRBD}, listsData: true,
			list: (*run).listImages, create: (*run).createImage,
		},
		{name: "CephFS", kinds: []string{spec.DataFiles}, list: (*run).listFiles, create: (*run).createDirectory},
		{
			name: "the S3 gateway", kinds: []string{spec.DataBucket}, listsData: true,
			list: (*run).listBuckets, create: (*run).createBucket,
		},
		{
			name: "Kubernetes", kinds: []string{spec.DataClaim}, listsWithoutWorker: true,
			list: (*run).listClaims, create: (*run).createClaim,
		},
		{
			name: "OpenStack", kinds: []string{spec.DataVM, spec.DataVolume, spec.DataImage}, listsWithoutWorker: true,
			list: (*run).listCloud, create: (*run).createInCloud,
		},
		{
			name: "the hosts' directories", kinds: []string{spec.DataState}, listsData: true,
			list: (*run).listState, create: (*run).createState,
		},
		{
			name: "Ceph's users", kinds: []string{spec.DataCeph},
			list: (*run).listCephUsers, create: (*run).createCephUsers,
		},
	}
}

func sourceOf(kind string) (source, bool) {
	i := slices.IndexFunc(sources(), func(s source) bool { return slices.Contains(s.kinds, kind) })
	return sources()[max(i, 0)], i >= 0
}

// item is something that has backups. Its functions are nil if it can have none.
type item struct {
	kind, id, name string
	unsaved        string // the part of its data that no backup has, such as "the ephemeral disk"
	untracked      string // why Ceph does not track its changes, although it is of a kind that can be a disk
	usedOn         string // host whose use of it makes a replacement fail, if that is known
	grantsAccess   bool   // the item has users, so an admin may have removed the missing ones on purpose
	otherProject   bool   // a restore can give its name to a new item

	// save saves it. It is no failure if the item has been deleted meanwhile.
	save func(context.Context) error
	// isLost reports whether its data is missing, as after a rebuild of Ceph.
	isLost func(context.Context) (bool, error)
	// replace replaces its data, which may be lost. Nothing can use incomplete data. It may run twice.
	replace func(context.Context, *api.DataBackup) error
	// isOther reports whether it has only taken the name of a backup's item. It is nil if its ID shows that.
	isOther func(*api.DataBackup) (bool, error)
	// restoreLost takes the place of isLost if backups of other items may have its data; see restoreIfLost.
	restoreLost func(context.Context) error
}

// key identifies an item in the repository.
func (i *item) key() string { return i.kind + "/" + i.id }

func (i *item) String() string { return i.kind + "/" + cmp.Or(i.name, i.id) }

// itemOf returns the item of a backup, without its functions.
func itemOf(b *api.DataBackup) *item { return &item{kind: b.Kind, id: b.Item, name: b.Name} }

func (r *run) excludes(i *item) bool {
	settings := r.site.DataBackup()
	return settings != nil && settings.Excludes(i.String(), i.key())
}

// inventory is the result of listing all sources.
type inventory struct {
	items    []*item  // items without the excluded ones
	names    []string // names of all items
	complete bool     // no source has failed
}

// listItems returns the items that are not excluded, and whether it could list all sources.
func (r *run) listItems(ctx context.Context) (all []*item, complete bool, err error) {
	listed, err := r.listSources(ctx, sources())
	return listed.items, listed.complete, err
}

// listSources lists some sources. One that cannot be listed counts as a failed item.
func (r *run) listSources(ctx context.Context, from []source) (inventory, error) {
	listed := inventory{complete: true}
	for _, s := range from {
		if !slices.ContainsFunc(s.kinds, func(kind string) bool { return !r.excludes(&item{kind: kind, id: "\x00"}) }) {
			continue
		}
		items, failure := s.list(r, ctx)
		if failure != nil && r.supervisor.crashed {
			if _, err := r.supervisor.restart(ctx); err != nil {
				return inventory{}, err
			}
			items, failure = s.list(r, ctx)
		}
		if failure != nil {
			listed.complete = false
			failure = fmt.Errorf("cannot list its data: %w", failure)
			if err := r.attempt(ctx, "listing", s.name, func() error { return failure }); err != nil {
				return inventory{}, err
			}
			continue
		}
		listed.names = append(listed.names, namesOf(items)...)
		listed.items = append(listed.items, slices.DeleteFunc(items, r.excludes)...)
	}
	return listed, nil
}

// namesOf returns the names by which exclusions can refer to some items.
func namesOf(items []*item) (names []string) {
	for _, i := range items {
		names = append(names, i.String(), i.key())
	}
	return names
}

// noteUnusedExclusions reports the entries of exclude that may have a typo, given the names of all items.
func (r *run) noteUnusedExclusions(ctx context.Context, names []string) (err error) {
	for _, entry := range r.site.DataBackup().Exclusions() {
		one := &spec.DataBackup{Exclude: []string{entry}}
		if kind, _, _ := strings.Cut(entry, "/"); err == nil && !one.Excludes(kind+"/\x00") && !one.Excludes(names...) {
			err = r.note(ctx, entry+" in backup.data.exclude matches no item")
		}
	}
	return err
}
