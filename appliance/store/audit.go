package store

import (
	"context"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Actor identifies the cause of a change. Name is operator/NAME, host/ID, enrolling/FINGERPRINT or manager/NAME, and
// Source is the client's address. Role is the effective role of an operator, which a console session can limit.
type Actor struct{ Name, Source, Role string }

// Audit adds an entry to the audit log, in the same transaction as the change that it describes.
func (tx *Tx) Audit(by Actor, action, subject, detail string) {
	tx.AuditResult(by, action, subject, "ok", detail)
}

// AuditResult is Audit with an explicit result, for refused changes.
func (tx *Tx) AuditResult(by Actor, action, subject, result, detail string) {
	tx.audit(section(by.Name, result), by, action, subject, result, detail)
}

// AuditEnrollment is Audit for actions of machines that are not enrolled yet.
func (tx *Tx) AuditEnrollment(by Actor, action, subject, detail string) {
	tx.audit(enrollingSection(), by, action, subject, "ok", detail)
}

// AuditAccess is Audit for actions that any authenticated user, even a reader, may repeat without limit.
func (tx *Tx) AuditAccess(by Actor, action, subject, detail string) {
	tx.audit(auditSection(auditKind+"-access"), by, action, subject, "ok", detail)
}

func (tx *Tx) audit(in Table[api.Record], by Actor, action, subject, result, detail string) {
	in.Put(tx, tx.newRecord(by, action, subject, result, detail))
}

func (tx *Tx) newRecord(by Actor, action, subject, result, detail string) *api.Record {
	return &api.Record{
		Schema: 1, ID: tx.NextID(), Time: tx.now, Actor: by.Name, Source: by.Source,
		Action: action, Subject: subject, Result: result, Detail: detail, HostName: tx.hostName(subject),
	}
}

// AuditEpoch is Audit for an event that began an epoch of the active controller.
func (tx *Tx) AuditEpoch(by Actor, action, subject, detail string, epoch int64) {
	record := tx.newRecord(by, action, subject, "ok", detail)
	record.Epoch = epoch
	section(by.Name, record.Result).Put(tx, record)
}

// hostName returns the name of the host that is the subject of an entry, or "".
func (tx *Tx) hostName(subject string) string {
	id, isHost := strings.CutPrefix(subject, "host/")
	if !isHost {
		return ""
	}
	if h := Hosts().Get(tx, id); h != nil {
		return h.Name
	}
	return ""
}

// auditLog appears to readers as one list. It is stored in sections that are trimmed separately, so that unknown
// machines, hosts and read-only users cannot push out the operators' entries.
type auditLog struct{}

// Records returns the audit log. Its IDs sort by time.
func Records() auditLog { return auditLog{} }

const auditKind = "audit" // kind for operators and managers; old stores have entries of all actors in it

func enrollingSection() Table[api.Record] { return auditSection(auditKind + "-enrolling") }

func auditSection(kind string) Table[api.Record] {
	return Table[api.Record]{kind: kind, identify: func(r *api.Record) string { return r.ID }}
}

func sections() []Table[api.Record] {
	list := []Table[api.Record]{enrollingSection()}
	for _, suffix := range []string{"", "-host", "-refused", "-access"} {
		list = append(list, auditSection(auditKind+suffix))
	}
	return list
}

// section returns the section for an actor's entry.
func section(actor, result string) Table[api.Record] {
	switch {
	case strings.HasPrefix(actor, "enrolling/"):
		return enrollingSection()
	case strings.HasPrefix(actor, "host/"):
		return auditSection(auditKind + "-host")
	case result != "ok":
		return auditSection(auditKind + "-refused")
	}
	return auditSection(auditKind)
}

// List returns all entries, ordered by ID.
func (a auditLog) List(tx *Tx) []*api.Record {
	entries, _ := a.Page(tx, "", 0)
	return entries
}

// Page is like [Table.Page].
func (auditLog) Page(tx *Tx, after string, limit int) (entries []*api.Record, next string) {
	more := false
	for _, s := range sections() {
		part, rest := s.Page(tx, after, limit)
		entries = append(entries, part...)
		more = more || rest != ""
	}
	slices.SortFunc(entries, func(a, b *api.Record) int { return strings.Compare(a.ID, b.ID) })
	if limit > 0 && len(entries) > limit {
		entries = entries[:limit]
		more = true
	}
	if more {
		next = entries[len(entries)-1].ID
	}
	return entries, next
}

// TrimRecords deletes the oldest entries of the audit log. It keeps at most operators entries in the section of
// operators and managers, and at most others in each other section.
func (s *Store) TrimRecords(ctx context.Context, operators, others int) error {
	for _, section := range sections() {
		limit := others
		if section.kind == auditKind {
			limit = operators
		}
		var old []string
		err := s.View(ctx, func(tx *Tx) error {
			old = excess(tx, section, limit)
			return nil
		})
		if err != nil {
			return err
		}
		err = s.Each(ctx, old, func(tx *Tx, id string) error {
			section.Delete(tx, id)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// excess returns the IDs of the entries to delete, oldest first. In old stores the operators' section has entries of
// other actors, which go before all others.
func excess(tx *Tx, table Table[api.Record], limit int) []string {
	ids := table.IDs(tx)
	surplus := len(ids) - limit
	if surplus <= 0 {
		return nil
	}
	if table.kind == auditKind {
		misplaced := map[string]bool{}
		for _, r := range table.List(tx) {
			misplaced[r.ID] = section(r.Actor, r.Result).kind != auditKind
		}
		slices.SortStableFunc(ids, func(a, b string) int {
			switch {
			case misplaced[a] == misplaced[b]:
				return 0
			case misplaced[a]:
				return -1
			}
			return 1
		})
	}
	return ids[:surplus]
}
