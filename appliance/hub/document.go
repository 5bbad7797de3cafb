package hub

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/database"
	"roost/appliance/trust"
)

const documentsLimit = 2 << 20 // bytes

func (h *Hub) documentRoutes() []*route {
	return []*route{
		on(http.MethodGet, "/charter", anyone, "showCharter", func(*call, *nothing) (*api.SignedDocument, error) {
			return h.fleet.Documents.Charter, nil
		}),
		on(http.MethodPut, "/charter", anyone, "replaceCharter", h.replaceCharter).audited("replace charter"),
		on(http.MethodGet, "/v1/documents", reader, "showDocuments", h.showDocuments).withKey().orVMOperator(),
		on(http.MethodPut, "/v1/documents", admin, "replaceDocuments", h.replaceDocuments).
			audited("replace documents").allGroups().withKey().maxBody(documentsLimit),
		on(http.MethodDelete, "/v1/sites/{site}/retired", admin, "resetRetired", h.resetRetired).
			audited("reset retired controllers").withKey(),
		on(http.MethodGet, "/v1/link/admission", member, "showAdmission", showAdmission).evenRetired(),
		on(http.MethodPut, "/v1/link/documents", candidate, "returnDocuments", h.returnDocuments).
			maxBody(documentsLimit),
	}
}

// showDocuments withholds the list of people from an operator of single VMs. The charter is public.
func (h *Hub) showDocuments(c *call, _ *nothing) (api.FleetDocuments, error) {
	if c.isVMOperator() {
		return api.FleetDocuments{Charter: h.fleet.Documents.Charter}, nil
	}
	return h.fleet.Documents, nil
}

// fleetRecord is the stored form of a [charter.Fleet].
type fleetRecord struct {
	api.FleetDocuments
	Changes api.KeyChanges `json:"changes,omitempty"`
}

func documentsChange(f *charter.Fleet) database.Change {
	return database.Change{Table: database.Documents, ID: "fleet", Value: fleetRecord{f.Documents, f.Changes}}
}

func (h *Hub) setFleet(f *charter.Fleet) {
	h.fleet = f
	h.people = map[string]api.Person{}
	for _, p := range f.Everyone() {
		h.people[p.Key] = p
	}
	h.sessions.Retain(h.people)
	for _, s := range h.sites {
		s.wake()
	}
}

// replaceDocuments takes a charter, a list of people or an admission from a person.
func (h *Hub) replaceDocuments(c *call, in *api.FleetDocuments) (nothing, error) {
	base := charter.Content[api.People](in.People).Replaces
	if in.People != nil && base != h.fleet.People.Version && !charter.Same(in.People, h.fleet.Documents.People) {
		return nothing{}, api.Conflict.Errorf(
			"cannot accept list of people: it was changed meanwhile; repeat the command")
	}
	if err := h.takeDocuments(c, *in); err != nil || in.Admission == nil {
		return nothing{}, err
	}
	return nothing{}, h.admit(c, in.Admission, "")
}

// replaceCharter takes a charter from anyone, because its signature is the authority. The last admin may have lost
// their key.
func (h *Hub) replaceCharter(c *call, in *api.SignedDocument) (nothing, error) {
	return nothing{}, h.takeDocuments(c, api.FleetDocuments{Charter: in})
}

// newestCharter returns the newer of the charters in the hub's directory and in its database, which may be nil.
func newestCharter(initial, stored *api.SignedDocument) (*api.SignedDocument, error) {
	older := initial
	newer := cmp.Or(stored, initial)
	if initial.Version().Compare(newer.Version()) > 0 {
		older = stored
		newer = initial
	}
	if _, err := charter.Open(older.Key, api.FleetDocuments{Charter: newer}); err != nil {
		return nil, fmt.Errorf("its database belongs to another fleet: %w", err)
	}
	return newer, nil
}

// storedCharter is [newestCharter] for a database that no hub has loaded.
func storedCharter(ctx context.Context, db *database.DB, initial *api.SignedDocument) (*api.SignedDocument, error) {
	var stored fleetRecord
	err := db.Scan(ctx, []database.Table{database.Documents}, func(row database.Row) error {
		if row.ID != "fleet" {
			return nil
		}
		return json.Unmarshal(row.Body, &stored)
	})
	if err != nil {
		return nil, err
	}
	return newestCharter(initial, stored.Charter)
}

// takeDocuments stores a newer charter and list of people.
func (h *Hub) takeDocuments(c *call, d api.FleetDocuments) error {
	f, err := h.fleet.With(d)
	if err != nil || f == h.fleet {
		return err
	}
	if f.Charter.HubKey != trust.ShowKey(&h.key.PublicKey) {
		return api.Invalid.Errorf("cannot accept charter: it names the key of another hub")
	}
	detail := fmt.Sprintf("charter %d, people %d:", f.Charter.Version.Serial, f.People.Version.Serial)
	if f.Charter.Fleet != h.fleet.Charter.Fleet || f.Spare != h.fleet.Spare {
		detail += fmt.Sprintf(" the fleet key is %s, the spare key %s;", f.Charter.Fleet, cmp.Or(f.Spare, "none"))
	}
	for _, p := range f.Everyone() {
		if before, known := h.people[p.Key]; !known || fmt.Sprint(before) != fmt.Sprint(p) {
			detail += fmt.Sprintf(" %s is %s %v;", p.Name, p.Rights(), slices.Concat(p.Groups, p.VMNames()))
		}
	}
	for key, p := range h.people {
		if f.Person(key) == nil {
			detail += " " + p.Name + " is removed;"
		}
	}
	record := h.audit(c, "fleet", detail)
	record.Group = ""
	if err := h.db.Write(c.ctx, documentsChange(f), record); err != nil {
		return err
	}
	h.setFleet(f)
	return nil
}

// returnDocuments takes the documents of a site that are newer than the hub's, as they are after a restore.
func (h *Hub) returnDocuments(c *call, in *api.FleetDocuments) (nothing, error) {
	c.action = "return documents"
	return nothing{}, h.takeFromSite(c, c.peer.site, *in)
}

func (h *Hub) takeFromSite(c *call, id string, d api.FleetDocuments) error {
	own := h.fleet.Documents.Versions()
	if s := h.sites[id]; s != nil {
		own = h.versions(s)
	}
	d = d.NewerThan(d.Versions(), own)
	if err := h.takeDocuments(c, d); err != nil {
		return err
	}
	if d.Admission != nil {
		if err := h.admit(c, d.Admission, id); err != nil {
			return err
		}
	}
	s := h.sites[id]
	if s == nil || d.Order == nil {
		return nil
	}
	// Later orders must exceed its version, so a forged one could block them. Its signer may have been removed since
	// the site applied it; roost fleet apply then signs another.
	_, _, err := h.fleet.Order(d.Order, &api.Admission{Site: id, Name: s.name, Group: s.group}, s.Order.version())
	if cmp.Or(err, checkSerial(d.Order.Version(), h.config.Now())) != nil {
		return nil // the site's other documents and its report still count
	}
	next := s.siteRecord
	parts := h.newParts()
	next.Order = newOrder(d.Order, d.Order.Version(), parts)
	return h.saveSite(c, id, next, partChanges(parts)...)
}

// admit adds a site, or changes its name or group. If only is not empty, the admission must be for that site.
func (h *Hub) admit(c *call, signed *api.SignedDocument, only string) error {
	id := charter.Content[api.Admission](signed).Site
	s := h.sites[id]
	next := siteRecord{}
	after := h.removed[id].Removed
	if s != nil {
		next = s.siteRecord
		after = s.admitted
	}
	if charter.Same(signed, next.Admission) {
		return nil
	}
	if r := h.kept(id); r != nil {
		next = r.Site
	}
	a, err := h.fleet.Admission(signed, after)
	switch {
	case api.Conflict.In(err) && s == nil:
		return api.Conflict.Errorf("cannot accept admission: the site was removed from the fleet; run roost fleet readmit")
	case err != nil:
		return err
	case only != "" && only != id:
		return api.Denied.Errorf("cannot accept admission: it is for another site")
	case h.find(nil, a.Name) != nil && h.find(nil, a.Name) != s:
		return &api.Problem{
			Kind: api.Conflict, Detail: "cannot admit site " + a.Name + ": another site has this name",
			Hint: "choose another with --as, or remove the old site with roost fleet remove",
		}
	case a.Escrow == nil && s != nil && charter.Content[api.Admission](s.Admission).Escrow != nil:
		return api.Conflict.Errorf("cannot accept admission: it would discard the root key of site %s; use a newer "+
			"version of roost", s.name)
	case s == nil && len(h.sites) >= maxSites:
		return api.Conflict.Errorf("cannot admit site %s: the hub has %d sites, which is its limit", a.Name, maxSites)
	}
	if len(a.Retired) > 0 && !slices.Equal(a.Retired, charter.Content[api.Admission](next.Admission).Retired) {
		next.Retired = a.Retired
	}
	next.Admission = signed
	record := h.audit(c, "site/"+a.Name, "admitted to group "+a.Group)
	record.Group = a.Group
	if err := h.saveSite(c, id, next, record); err != nil || s != nil {
		return err
	}
	h.sites[id].backups, err = listBackups(h.backupDir(id)) // of an earlier membership
	return err
}

// checkSerial refuses a document whose serial is so far ahead that it would block later ones.
func checkSerial(v api.DocumentVersion, now time.Time) error {
	if v.Serial > now.Add(24*time.Hour).Unix() {
		return api.Invalid.Errorf("cannot accept document: it is dated in the future; check your computer's clock")
	}
	return nil
}
