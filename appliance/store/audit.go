package store

import (
	"context"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Actor is who causes a change: operator/NAME, host/ID, enrolling/FINGERPRINT or manager/NAME, and the address they
// speak from.
type Actor struct{ Name, Source string }

// Audit adds a line to the audit record, in the transaction of the change it tells of.
func (tx *Tx) Audit(by Actor, action, subject, detail string) {
	tx.AuditResult(by, action, subject, "ok", detail)
}

// AuditResult is Audit for changes that were refused.
func (tx *Tx) AuditResult(by Actor, action, subject, result, detail string) {
	tx.audit(section(by.Name, result), by, action, subject, result, detail)
}

// AuditEnrolment is Audit for what a machine that nobody knows caused.
func (tx *Tx) AuditEnrolment(by Actor, action, subject, detail string) {
	tx.audit(strangers(), by, action, subject, "ok", detail)
}

// AuditAccess is Audit for what everybody whom the site knows may do as often as they like, readers too.
func (tx *Tx) AuditAccess(by Actor, action, subject, detail string) {
	tx.audit(auditSection(auditKind+"-access"), by, action, subject, "ok", detail)
}

func (tx *Tx) audit(in Table[api.Record], by Actor, action, subject, result, detail string) {
	in.Put(tx, &api.Record{
		Schema: 1, ID: tx.NextID(), Time: tx.now, Actor: by.Name, Source: by.Source,
		Action: action, Subject: subject, Result: result, Detail: detail,
	})
}

// auditRecord is who did what on the site. It is one list to readers. In the store it has sections that are cut to
// length each for itself, so that nobody can push out the lines of operators: not an unknown machine that reports
// itself again and again, not a host, and not a person who may only read.
type auditRecord struct{}

// Records is the audit record. Ids sort by time.
func Records() auditRecord { return auditRecord{} }

const auditKind = "audit" // of operators and managers; in releases before the sections, of everybody

func strangers() Table[api.Record] { return auditSection(auditKind + "-enrolling") }

func auditSection(kind string) Table[api.Record] {
	return Table[api.Record]{kind: kind, identify: func(r *api.Record) string { return r.ID }}
}

func sections() []Table[api.Record] {
	list := []Table[api.Record]{strangers()}
	for _, of := range []string{"", "-host", "-refused", "-access"} {
		list = append(list, auditSection(auditKind+of))
	}
	return list
}

// section is where a line of the actor belongs.
func section(actor, result string) Table[api.Record] {
	switch {
	case strings.HasPrefix(actor, "enrolling/"):
		return strangers()
	case strings.HasPrefix(actor, "host/"):
		return auditSection(auditKind + "-host")
	case result != "ok":
		return auditSection(auditKind + "-refused")
	}
	return auditSection(auditKind)
}

// List returns all lines in the order of their ids.
func (a auditRecord) List(tx *Tx) []*api.Record {
	lines, _ := a.Page(tx, "", 0)
	return lines
}

// Page is like that of [Table].
func (auditRecord) Page(tx *Tx, after string, limit int) (lines []*api.Record, next string) {
	more := false
	for _, s := range sections() {
		part, rest := s.Page(tx, after, limit)
		lines, more = append(lines, part...), more || rest != ""
	}
	slices.SortFunc(lines, func(a, b *api.Record) int { return strings.Compare(a.ID, b.ID) })
	if limit > 0 && len(lines) > limit {
		lines, more = lines[:limit], true
	}
	if more {
		next = lines[len(lines)-1].ID
	}
	return lines, next
}

// TrimRecords drops the oldest lines of the audit record until no more than operators are left of operators and
// managers, and no more than others in each other section.
func (s *Store) TrimRecords(ctx context.Context, operators, others int) error {
	for _, section := range sections() {
		most := others
		if section.kind == auditKind {
			most = operators
		}
		var old []string
		err := s.View(ctx, func(tx *Tx) error {
			old = excess(tx, section, most)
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

// excess returns the lines to drop: the oldest, but first those that a release without sections put among the
// operators'.
func excess(tx *Tx, table Table[api.Record], most int) []string {
	ids := table.IDs(tx)
	surplus := len(ids) - most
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
