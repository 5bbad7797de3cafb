package hub

import (
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/database"
)

// removal is what the hub keeps of a removed site, so that an admin can readmit it or download its backups.
type removal struct {
	Time time.Time  `json:"time"`
	Site siteRecord `json:"site"` // record without its order, which the site returns
}

// removeSite deletes a site. Its record and backups stay for 30 days, and only a newer admission adds it again.
func (h *Hub) removeSite(c *call, _ *nothing) (nothing, error) {
	s := c.site
	record := siteRecord{Removed: s.admitted, Removal: &removal{h.config.Now(), s.siteRecord}}
	record.Removal.Site.Order = nil
	err := h.db.Write(c.ctx, h.audit(c, "site/"+s.name, ""), database.Change{Table: database.Reports, ID: s.id},
		database.Change{Table: database.Sites, ID: s.id, Value: record})
	if err != nil {
		return nothing{}, err
	}
	h.removed[s.id] = record
	h.retireBackups(s)
	delete(h.sites, s.id)
	delete(h.unsaved, s)
	h.sortSites()
	s.disconnect()
	s.dropDiagnostic(func(*diagnosticLink) bool { return true })
	return nothing{}, nil
}

// kept returns the removal of a site, or nil if there is none or it has expired.
func (h *Hub) kept(id string) *removal {
	if r := h.removed[id].Removal; r != nil && h.config.Now().Sub(r.Time) <= removedRetention {
		return r
	}
	return nil
}

// findRemoved returns the last removed site with a name in the person's groups.
func (h *Hub) findRemoved(p *api.Person, name string) (_ *site, err error) {
	var found *site
	var at time.Time
	for id := range h.removed {
		r := h.kept(id)
		if r == nil || r.Time.Before(at) {
			continue
		}
		if a := charter.Content[api.Admission](r.Site.Admission); a.Name == name && p.Covers(a.Group) {
			found = &site{siteRecord: r.Site, id: id, name: name, group: a.Group}
			at = r.Time
		}
	}
	if found == nil {
		return nil, api.NotFound.Errorf("cannot find site %s among those that were removed in the last 30 days",
			api.Sanitize(name, 70))
	}
	found.Removed = h.removed[found.id].Removed
	found.backups, err = listBackups(h.backupDir(found.id))
	return found, err
}
