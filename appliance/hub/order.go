package hub

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"roost/appliance/api"
	"roost/appliance/hub/campaign"
	"roost/appliance/hub/database"
	"roost/appliance/hub/packing"
	"roost/images"
)

// The hub keeps only the small rest of each order in memory. Its large parts are in the database, once for all orders
// that have them. A part is written in the same transaction as its first user, and [Hub.trimParts] deletes it after
// its last. A database from release 0.4 has whole orders instead until its operator upgrades it, so that a standby or
// a rollback can still use it.

const maxCachedParts = 16 << 20 // bytes

// order is a stored order. It is never changed. Release 0.4 has stored each one without parts and without a version.
type order struct {
	api.PackedDocument
	Version api.DocumentVersion `json:"version"` // the version that the document states
}

func (o *order) UnmarshalJSON(text []byte) error {
	type fields order
	err := json.Unmarshal(text, (*fields)(o))
	if len(o.Parts) == 0 {
		o.Version = (&api.SignedDocument{Document: o.Document}).Version()
	}
	return err
}

// version returns the version of an order, which is zero for nil.
func (o *order) version() api.DocumentVersion {
	if o == nil {
		return api.DocumentVersion{}
	}
	return o.Version
}

// packed returns the document of an order, or nil for nil.
func (o *order) packed() *api.PackedDocument {
	if o == nil {
		return nil
	}
	return &o.PackedDocument
}

// chooseFormat upgrades the database if that is wanted and possible, and notes how it stores orders.
func (h *Hub) chooseFormat(ctx context.Context) (err error) {
	h.sharesParts, err = h.db.SharesParts(ctx)
	if err != nil || h.sharesParts || !h.config.UpgradeDatabase {
		return err
	}
	err = h.db.Upgrade(ctx)
	if errors.Is(err, database.ErrOldStandby) { // the fleet needs its hub anyway
		h.config.Log.Warn("cannot upgrade the database", "error", err)
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot upgrade the hub's database: %w", err)
	}
	h.sharesParts = true
	h.config.Log.Info("the database is upgraded, and Roost 0.4 can no longer use it")
	return nil
}

// newOrder returns the order for a document, whose large parts it adds to parts. With nil parts, the order is whole.
func newOrder(d *api.SignedDocument, version api.DocumentVersion, parts packing.Parts) *order {
	if parts == nil {
		whole := api.PackedDocument{Document: d.Document, Key: d.Key, Signature: d.Signature}
		return &order{PackedDocument: whole, Version: version}
	}
	return &order{PackedDocument: parts.Pack(d), Version: version}
}

// newParts returns the parts for [newOrder], which are nil if the database needs whole orders.
func (h *Hub) newParts() packing.Parts {
	if !h.sharesParts {
		return nil
	}
	return packing.Parts{}
}

// makeWhole replaces the uploaded orders of a new campaign with whole ones, if the database needs that.
func (h *Hub) makeWhole(ctx context.Context, r *run) error {
	if h.sharesParts {
		return nil
	}
	size := 0
	for id, o := range r.orders {
		signed, err := h.parts.unpack(ctx, o)
		if err != nil {
			return err
		}
		size += len(signed.Document)
		if size > ordersLimit {
			problem := api.Conflict.Errorf("cannot start campaign: its orders have more than %d MiB, and the hub's "+
				"database still has the format of Roost 0.4", ordersLimit>>20)
			problem.Hint = "configure fewer sites at a time with --select, or restart the hub with " +
				"--upgrade-database, after which Roost 0.4 can use neither the database nor its new backups"
			return problem
		}
		r.orders[id] = newOrder(signed, o.Version, nil)
	}
	return nil
}

// partChanges returns the changes that store parts.
func partChanges(parts packing.Parts) (changes []database.Change) {
	for digest, content := range parts {
		changes = append(changes, database.Change{Table: database.OrderParts, ID: string(digest), Value: content})
	}
	return changes
}

// partCache reads parts from the database. It is safe for concurrent use.
type partCache struct {
	db *database.DB

	mu    sync.Mutex // guards the fields below
	parts packing.Parts
	size  int // bytes of parts
}

// read returns the content of a part, which must not be modified.
func (c *partCache) read(ctx context.Context, digest images.Digest) (content []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached := c.parts[digest]; cached != nil {
		return cached, nil
	}
	if err := c.db.Get(ctx, database.OrderParts, string(digest), &content); err != nil {
		return nil, fmt.Errorf("cannot read part %s of an order: %w", digest, err)
	}
	if c.parts == nil || c.size+len(content) > maxCachedParts {
		c.parts = packing.Parts{}
		c.size = 0
	}
	c.parts[digest] = content
	c.size += len(content)
	return content, nil
}

// unpack returns an order as it was signed, or nil for nil.
func (c *partCache) unpack(ctx context.Context, o *order) (_ *api.SignedDocument, err error) {
	if o == nil {
		return nil, nil
	}
	parts := packing.Parts{}
	for _, part := range o.Parts {
		parts[part.Digest], err = c.read(ctx, part.Digest)
		if err != nil {
			return nil, err
		}
	}
	return parts.Unpack(o.packed())
}

// partUses is the number of references to each part.
type partUses map[images.Digest]int

// add counts the parts of an order, which may be nil.
func (u partUses) add(o *order) {
	if o == nil {
		return
	}
	for _, part := range o.Parts {
		u[part.Digest]++
	}
}

// trimParts deletes the parts that no site, campaign or upload refers to.
func (h *Hub) trimParts(ctx context.Context) error {
	uses := partUses{}
	for _, o := range h.storedOrders(h.campaigns) {
		uses.add(o)
	}
	stored, err := h.db.IDs(ctx, database.OrderParts)
	if err != nil {
		return err
	}
	var changes []database.Change
	for _, id := range stored {
		if uses[images.Digest(id)] == 0 {
			changes = append(changes, database.Change{Table: database.OrderParts, ID: id})
		}
	}
	return h.db.Write(ctx, changes...)
}

// keepApplied makes the order of a campaign that of a site, once the site has reported it as done. Otherwise, the site
// would send the entire order back.
func (h *Hub) keepApplied(c *call) error {
	s := c.site
	task := s.Report.Configure
	if task == nil || task.State != api.TaskDone || s.Report.Versions.Order.Compare(s.Order.version()) <= 0 {
		return nil
	}
	for _, r := range h.campaigns {
		o := r.orders[s.id]
		if o != nil && o.Version == s.Report.Versions.Order &&
			task.ID == campaign.TaskID(&r.Campaign, &r.sites[r.index[s.id]]) {
			next := s.siteRecord
			next.Order = o
			return h.saveSite(c, s.id, next)
		}
	}
	return nil
}
