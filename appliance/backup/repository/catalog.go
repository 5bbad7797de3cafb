package repository

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/content/index"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
)

// record is a manifest of kopia, or its deletion.
type record struct {
	id       manifest.ID
	modified time.Time

	root      object.ID    // root object of a snapshot
	directory bool         // the root is one
	backup    *Backup      // nil unless it is a snapshot of ours
	damage    []content.ID // nil unless it lists damaged contents
}

// catalog is the manifests of a repository. It reads each content of manifests once. Kopia itself reads all of them
// again after every write, and rewrites them after every sixteenth, so each backup would cost as much as all others.
type catalog struct {
	loaded  map[content.ID]bool
	records map[manifest.ID]*record // the newest of each ID
	items   map[string][]*record    // backups by item; some may be outdated
	damage  []*record               // some may be outdated

	unreadable []content.ID
	cause      error // error of one of those
}

func newCatalog() *catalog {
	return &catalog{loaded: map[content.ID]bool{}, records: map[manifest.ID]*record{}, items: map[string][]*record{}}
}

// loadCatalog brings the catalog up to date with the index that kopia has loaded.
func (r *Repository) loadCatalog(ctx context.Context) error {
	repairs := r.repairs.Load()
	var ids []content.ID
	err := r.kopia.ContentReader().IterateContents(ctx,
		content.IterateOptions{Range: index.PrefixRange(manifest.ContentPrefix)},
		func(c content.Info) error {
			ids = append(ids, c.ContentID)
			return nil
		})
	if err != nil {
		return err
	}
	c := r.catalog
	fresh := slices.DeleteFunc(slices.Clone(ids), func(id content.ID) bool { return c.loaded[id] })
	if len(ids)-len(fresh) < len(c.loaded) { // kopia has compacted them
		c = newCatalog()
		fresh = ids
	}
	r.catalog = c
	c.unreadable = nil
	c.cause = nil
	err = r.readContents(ctx, fresh, func(id content.ID, data []byte, err error) {
		if err == nil {
			err = c.addContent(data)
		}
		if err != nil {
			c.unreadable = append(c.unreadable, id)
			c.cause = err
			return
		}
		c.loaded[id] = true
	})
	if err == nil && r.repairs.Load() != repairs {
		return r.loadCatalog(ctx)
	}
	return err
}

// compact lets kopia join the contents of the manifests, once there are many. Each process reads all of them.
func (c *catalog) compact(ctx context.Context, w repo.RepositoryWriter) error {
	const least, share = 32, 16 // a compaction rewrites every manifest
	if c.cause != nil || len(c.loaded) < max(least, len(c.records)/share) {
		return nil
	}
	_, err := w.FindManifests(ctx, map[string]string{manifest.TypeLabelKey: damageType})
	return err
}

// check returns an error if backups may be missing.
func (c *catalog) check() error {
	if c.cause == nil {
		return nil
	}
	return fmt.Errorf("%w; %s; the cause is: %v", ErrIncomplete, repairAdvice, c.cause)
}

func (c *catalog) addContent(data []byte) error {
	text, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return err
	}
	return c.addManifests(text)
}

// addManifests decodes one entry at a time, because a content may have all of them.
func (c *catalog) addManifests(text io.Reader) error {
	decoder := json.NewDecoder(text)
	for _, want := range []json.Token{json.Delim('{'), "entries", json.Delim('[')} {
		if token, err := decoder.Token(); err != nil || token != want {
			return fmt.Errorf("a list of manifests has %.40v instead of %v", token, want)
		}
	}
	for decoder.More() {
		var entry manifestEntry
		if err := decoder.Decode(&entry); err != nil {
			return err
		}
		if err := c.add(&entry); err != nil {
			return err
		}
	}
	_, err := decoder.Token()
	return err
}

// manifestEntry is a manifest as kopia stores it. A deletion has no labels.
type manifestEntry struct {
	ID       manifest.ID       `json:"id"`
	Labels   map[string]string `json:"labels"`
	Modified time.Time         `json:"modified"`
	Data     json.RawMessage   `json:"data"`
}

func (c *catalog) add(entry *manifestEntry) error {
	if known := c.records[entry.ID]; known != nil && !entry.Modified.After(known.modified) {
		return nil
	}
	added := &record{id: entry.ID, modified: entry.Modified}
	switch entry.Labels[manifest.TypeLabelKey] {
	case snapshot.ManifestType:
		var m snapshot.Manifest
		if err := json.Unmarshal(entry.Data, &m); err != nil {
			return err
		}
		m.ID = entry.ID
		added.root = m.RootObjectID()
		added.directory = m.RootEntry != nil && m.RootEntry.Type == snapshot.EntryTypeDirectory
		added.backup = parseBackup(&m)
		if added.backup != nil {
			c.items[added.backup.Item] = append(c.items[added.backup.Item], added)
		}
	case damageType:
		if err := json.Unmarshal(entry.Data, &added.damage); err != nil {
			return err
		}
		c.damage = append(c.damage, added)
	}
	c.records[entry.ID] = added
	return nil
}

// current returns the records that were not deleted or replaced.
func (c *catalog) current(records []*record) []*record {
	return slices.DeleteFunc(slices.Clone(records), func(r *record) bool { return c.records[r.id] != r })
}

// backups returns copies of the backups of an item, or of all items, in the order of [Repository.List].
func (c *catalog) backups(item string) (out []*Backup) {
	items := c.items
	if item != "" {
		items = map[string][]*record{item: c.items[item]}
	}
	for _, records := range items {
		for _, r := range c.current(records) {
			out = append(out, new(*r.backup))
		}
	}
	slices.SortFunc(out, compareBackups)
	return out
}

// snapshots returns the records of all snapshots, also of those that another program has written.
func (c *catalog) snapshots() (out []*record) {
	for _, r := range c.records {
		if r.root != object.EmptyID {
			out = append(out, r)
		}
	}
	return out
}
