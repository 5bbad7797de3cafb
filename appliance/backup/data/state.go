package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Directories are those in which the services of a recipe keep data on a host; package statedir implements it.
type Directories interface {
	// Identify returns an ID that stays with the files. A directory on a new disk has another. It begins with the
	// Unix time of the first call, and a hyphen.
	Identify(ctx context.Context, path string) (string, error)
	Read(ctx context.Context, path string, to io.Writer) error
	Write(ctx context.Context, path, id string, replace bool, from io.Reader) error
}

var directoryID = regexp.MustCompile(`^(\d{1,12})-[a-z0-9]{16}$`)

// restoreWindow is the time for which a directory on a new disk waits for a restore. After that, it is a new item.
const restoreWindow = 3 * 24 * time.Hour

// directoriesOf returns the directories that a host has reported, except those at which groups mount their volumes.
func directoriesOf(h *api.Host, site *spec.SiteConfig) (paths []string) {
	for _, feature := range h.Supports {
		if path, ok := strings.CutPrefix(feature, api.DirectoryFeature); ok {
			paths = append(paths, path)
		}
	}
	for name, group := range site.Services {
		paths = slices.DeleteFunc(paths, func(path string) bool {
			return group.Volume != "" && slices.Contains(h.Supports, api.GroupDataFeature+name+path)
		})
	}
	return paths
}

// listState returns an item HOST/PATH for each directory. A host that is down fails only its own.
func (r *run) listState(ctx context.Context) (all []*item, err error) {
	var names []string
	err = r.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			for _, path := range directoriesOf(h, r.site) {
				names = append(names, h.Name+path)
			}
		}
		return nil
	})
	for _, name := range names {
		all = append(all, r.stateItem(ctx, name, all))
	}
	return all, err
}

// findState returns the host and the order for HOST/PATH.
func (r *run) findState(ctx context.Context, name string) (host, storeOrder, error) {
	hostName, path, _ := strings.Cut(name, "/")
	h, err := r.lookUpHost(ctx, hostName)
	if err == nil && h.id == "" {
		err = errNoHost
	}
	return h, storeOrder{Kind: spec.DataState, ID: "/" + path}, err
}

func (r *run) stateItem(ctx context.Context, name string, others []*item) *item {
	i := &item{kind: spec.DataState, name: name}
	h, o, err := r.findState(ctx, name)
	if err == nil {
		i.id, err = r.identify(ctx, h, o)
	}
	if err == nil && slices.ContainsFunc(others, func(other *item) bool { return other.id == i.id }) {
		err = errors.New("it has the ID of another directory, as on a cloned disk; exclude one of them")
	}
	if err != nil {
		i.id = r.lastNamesake(i).Item
		i.save = func(context.Context) error { return err }
		i.isLost = func(context.Context) (bool, error) { return false, err }
		i.replace = func(context.Context, *api.DataBackup) error { return err }
		return i
	}
	i.save = func(ctx context.Context) error { return r.saveState(ctx, i, h, o) }
	i.replace = func(ctx context.Context, b *api.DataBackup) error { return r.createState(ctx, b, name) }
	i.restoreLost = func(ctx context.Context) error {
		lost := r.predecessor(i)
		if lost == nil {
			return nil
		}
		if id, err := r.identify(ctx, h, o); err == nil && id != i.id {
			return nil // it was missing from the list, and has just been restored
		}
		return r.attempt(ctx, "restoring", i.String(), func() error { return i.replace(ctx, lost) })
	}
	return i
}

func (r *run) identify(ctx context.Context, h host, o storeOrder) (string, error) {
	o.Action = actionIdentify
	found, err := r.askStore(ctx, h, o)
	if err == nil && !directoryID.MatchString(found.Item) {
		err = fmt.Errorf("%s has reported no valid ID for it", h.name)
	}
	return found.Item, err
}

// lastNamesake returns the newest backup with the name of an item. Without one, it has that name as the item's ID.
func (r *run) lastNamesake(i *item) *api.DataBackup {
	last := &api.DataBackup{Item: i.name}
	for _, b := range r.newest() {
		if b.Kind == i.kind && b.Name == i.name && b.Time.After(last.Time) {
			last = b
		}
	}
	return last
}

// predecessor returns the last backup of the directory that one without backups has replaced, or nil.
func (r *run) predecessor(i *item) *api.DataBackup {
	if last := r.lastNamesake(i); last.ID != "" && r.newestOf(i) == nil {
		return last
	}
	return nil
}

func (r *run) saveState(ctx context.Context, i *item, h host, o storeOrder) error {
	seconds, _ := strconv.ParseInt(directoryID.FindStringSubmatch(i.id)[1], 10, 64) // they are few digits
	if end := time.Unix(seconds, 0).Add(restoreWindow); r.predecessor(i) != nil && time.Now().Before(end) {
		return fmt.Errorf("its host has lost it; run roost backup restore --all, or the present files become a new "+
			"item on %s", end.UTC().Format(time.DateOnly))
	}
	o.Action = actionRead
	return r.transfer(ctx, h, o, func(socket string) worker.Request {
		to := &worker.Item{Kind: i.kind, ID: i.id, Name: i.name, Consistency: api.ConsistencyCrash}
		return worker.Request{Directory: &worker.Directory{Socket: socket, Archive: true, Item: to}}
	})
}

// createState restores files to the directory HOST/PATH. A directory without backups of its own takes the place of a
// lost original, and continues its backups. Only such a one is replaced by a restore of all items, because a service
// on a new disk has usually written to it already.
func (r *run) createState(ctx context.Context, b *api.DataBackup, name string) error {
	present, err := r.listState(ctx)
	if err != nil {
		return err
	}
	in := r.job.Restore
	at := slices.IndexFunc(present, func(i *item) bool { return i.name == name })
	if at < 0 {
		const reason = "no host of that name has such state or data on its own disk; restore it as another HOST/PATH, " +
			"or use roost backup export"
		if in.All {
			return r.reportMissing(ctx, itemOf(b).String(), reason)
		}
		return errors.New(reason)
	}
	h, o, err := r.findState(ctx, name)
	if err != nil {
		return err
	}
	isNew := r.newestOf(present[at]) == nil && (in.From == nil || r.awaitsData(ctx))
	if in.All && !isNew {
		const text = "%s is another directory than that of backup %.12s, and remains"
		return r.note(ctx, fmt.Sprintf(text, itemOf(b), b.ID))
	}
	o.Action = actionWrite
	o.Item = present[at].id
	o.Replace = in.All || in.Replace
	if isNew && !slices.ContainsFunc(present, func(i *item) bool { return i.id == b.Item }) {
		o.Item = b.Item
	}
	err = r.transfer(ctx, h, o, func(socket string) worker.Request {
		return worker.Request{Directory: &worker.Directory{Socket: socket, Archive: true, Backup: b.ID}}
	})
	if err != nil || !in.All || r.awaitsData(ctx) {
		return err
	}
	const text = "%s was replaced; files that its services had written meanwhile are in %s.replaced-* for a week"
	return r.note(ctx, fmt.Sprintf(text, itemOf(b), o.ID))
}

// useDirectories executes an order for a directory.
func (a *Agent) useDirectories(ctx context.Context, o *storeOrder) (out storeResult, err error) {
	if o.Action == actionIdentify {
		out.Item, err = a.Directories.Identify(ctx, o.ID)
		return out, err
	}
	return out, a.transfer(ctx, o,
		func(to io.Writer) error { return a.Directories.Read(ctx, o.ID, to) },
		func(from io.Reader) error { return a.Directories.Write(ctx, o.ID, o.Item, o.Replace, from) })
}
