package store_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

func view(t *testing.T, s *store.Store, f func(tx *store.Tx)) {
	t.Helper()
	if err := s.View(t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

func update(t *testing.T, s *store.Store, f func(tx *store.Tx)) int64 {
	t.Helper()
	revision, err := s.Update(t.Context(), func(tx *store.Tx) error { f(tx); return nil })
	if err != nil {
		t.Fatal(err)
	}
	return revision
}

// raw is a host's record as a release without parts reads and writes it.
func raw() store.Table[api.Host] { return store.TableOf[api.Host]("host") }

// TestHostInParts writes a host with the evidence of a failed release, and sees it.
func TestHostInParts(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	failed := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	seen := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	h := api.Host{
		ID: "a",
		Software: api.Software{
			Failures: []api.Failure{{Release: "sha256:bad", Reason: "gate", Time: failed, Log: []string{"panic"}}},
		},
		HostStatus: api.HostStatus{LastSeen: failed},
	}
	put(t, s, h, api.Host{ID: "b"})
	update(t, s, func(tx *store.Tx) {
		store.SetLastSeen(tx, "a", seen, &api.Vitals{Used: 7})
	})
	check := func(how string, h *api.Host) {
		t.Helper()
		if !h.LastSeen.Equal(seen) || h.Vitals == nil || len(h.Software.Failures[0].Log) != 1 {
			t.Errorf("%s: %+v", how, h)
		}
	}
	view(t, s, func(tx *store.Tx) {
		check("get", store.Hosts().Get(tx, "a"))
		check("list", store.Hosts().List(tx)[0])
		check("scan", store.Hosts().Scan(tx)[0])
		check("scan again", store.Hosts().Scan(tx)[0])
		if page, next := store.Hosts().Page(tx, "", 1); next != "a" || len(page) != 1 {
			t.Errorf("a page of %d, next %q", len(page), next)
		} else {
			check("page", page[0])
		}
		record := raw().Get(tx, "a")
		if record.Software.Failures[0].Reason != "gate" || record.Software.Failures[0].Log != nil ||
			!record.LastSeen.Equal(failed) {
			t.Errorf("an older release reads %+v", record)
		}
	})
	// The older release takes over for a while. It knows neither part, and writes all into the record.
	later := seen.Add(time.Hour)
	update(t, s, func(tx *store.Tx) {
		record := raw().Get(tx, "a")
		record.LastSeen = later
		record.Software.Failures = append(
			record.Software.Failures,
			api.Failure{Release: "sha256:worse", Time: later, Log: []string{"oops"}},
		)
		raw().PutAs(tx, "a", record)
	})
	view(t, s, func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "a")
		if !h.LastSeen.Equal(later) || len(h.Software.Failures[0].Log) != 1 || len(h.Software.Failures[1].Log) != 1 {
			t.Errorf("after an older release wrote: %+v", h)
		}
	})
	update(t, s, func(tx *store.Tx) { store.Hosts().Delete(tx, "a") })
	update(t, s, func(tx *store.Tx) {
		store.Hosts().
			Put(tx, &api.Host{
				ID: "a", Software: api.Software{Failures: []api.Failure{{Release: "sha256:bad", Time: failed}}},
			})
	})
	view(t, s, func(tx *store.Tx) {
		if h := store.Hosts().Get(tx, "a"); !h.LastSeen.IsZero() || h.Software.Failures[0].Log != nil {
			t.Errorf("a removed host left parts behind: %+v", h)
		}
	})
}

// TestEach writes more than one transaction takes, in number and in bytes, with some that fail.
func TestEach(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	var ids []string
	for i := range 300 {
		ids = append(ids, fmt.Sprintf("h%03d", i))
	}
	err := s.Each(t.Context(), ids, func(tx *store.Tx, id string) error {
		h := &api.Host{ID: id, HostStatus: api.HostStatus{Reason: strings.Repeat("x", 20<<10)}}
		switch id {
		case "h000", "h100", "h299":
			store.Hosts().Put(tx, h)
			return errors.New("cannot " + id)
		case "h150":
			h.Reason = strings.Repeat("x", 2<<20)
		}
		store.Hosts().Put(tx, h)
		return nil
	})
	for _, want := range []string{"cannot h000", "cannot h100", "cannot h299", "too large"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the errors do not tell %q: %v", want, err)
		}
	}
	view(t, s, func(tx *store.Tx) {
		if n := len(store.Hosts().IDs(tx)); n != 296 {
			t.Errorf("%d of 296 hosts are there", n)
		}
	})
	update(t, s, func(tx *store.Tx) { // every host in one change
		for _, id := range ids {
			store.Hosts().Put(tx, &api.Host{ID: id})
		}
	})
}

// TestAuditRecordIsOneList pages through lines of all sections, and of a release that had none.
func TestAuditRecordIsOneList(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	line := func(actor, result string) {
		update(t, s, func(tx *store.Tx) { tx.AuditResult(store.Actor{Name: actor}, "do", "x", result, "") })
	}
	update(t, s, func(tx *store.Tx) {
		old := store.TableOf[api.Record]("audit")
		for range 4 {
			id := tx.NextID()
			old.PutAs(tx, id, &api.Record{ID: id, Actor: "enrolling/old", Result: "ok"})
		}
	})
	for range 3 {
		line("operator/ann", "ok")
		line("enrolling/x", "ok")
		line("operator/eve", "denied")
		line("host/a", "ok")
		update(t, s, func(tx *store.Tx) {
			tx.AuditAccess(store.Actor{Name: "operator/reader"}, "issue certificates", "x", "")
		})
	}
	actors := func() (all []string) {
		view(t, s, func(tx *store.Tx) {
			for after, more := "", true; more; more = after != "" {
				var page []*api.Record
				page, after = store.Records().Page(tx, after, 3)
				for _, r := range page {
					all = append(all, strings.TrimPrefix(r.Actor, "operator/"))
				}
			}
		})
		return all
	}
	want := "enrolling/old enrolling/old enrolling/old enrolling/old" + strings.Repeat(
		" ann enrolling/x eve host/a reader",
		3,
	)
	if got := strings.Join(actors(), " "); got != want {
		t.Errorf("the record reads %s", got)
	}
	if err := s.TrimRecords(t.Context(), 3, 1); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(actors(), " "); got != "ann ann ann enrolling/x eve host/a reader" {
		t.Errorf("cut to length it reads %s", got)
	}
	err := s.Watch(t.Context(), 1, func(events []api.Event) error {
		for _, e := range events {
			if e.Kind != "audit" {
				t.Errorf("a watcher sees a %s", e.Kind)
			}
		}
		return errors.New("seen")
	})
	if err == nil || err.Error() != "seen" {
		t.Error(err)
	}
}

// TestSlowWatcher changes much while a watcher is busy with the first change, and lets it go on then.
func TestSlowWatcher(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	const changes = 300
	entered := make(chan struct{})
	release := make(chan struct{})
	got := 0
	done := errors.New("done")
	ended := make(chan error, 1)
	first := put(t, s, api.Host{ID: "a"})
	go func() {
		ended <- s.Watch(t.Context(), first-1, func(events []api.Event) error {
			if got == 0 {
				close(entered)
				<-release
			}
			for _, e := range events {
				var h api.Host
				if err := json.Unmarshal(e.Object, &h); err != nil || h.CPUs != got {
					return fmt.Errorf("change %d comes as the %dth: %v", h.CPUs, got, err)
				}
				got++
			}
			if got == changes {
				return done
			}
			return nil
		})
	}()
	<-entered
	for i := 1; i < changes; i++ {
		// 15 MB in all, 4 of which are kept
		put(t, s, api.Host{
			ID:           "a",
			HostHardware: api.HostHardware{CPUs: i},
			HostStatus:   api.HostStatus{Reason: strings.Repeat("x", 50<<10)},
		})
	}
	close(release)
	if err := <-ended; err != done {
		t.Errorf("after %d of %d changes: %v", got, changes, err)
	}
}

// TestLast finds the newest of a kind among removed and new ones.
func TestLast(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	last := func() (id string) {
		view(t, s, func(tx *store.Tx) {
			if u := store.Updates().Last(tx); u != nil {
				id = u.ID
			}
		})
		return id
	}
	if last() != "" {
		t.Error("there is none")
	}
	for _, id := range []string{"1", "3", "2"} {
		update(t, s, func(tx *store.Tx) {
			store.Updates().Put(tx, &api.Update{ID: id})
			if u := store.Updates().Last(tx); u == nil || u.ID < id {
				t.Errorf("a transaction does not see its own: %+v", u)
			}
		})
	}
	if got := last(); got != "3" {
		t.Errorf("the last is %s", got)
	}
	update(t, s, func(tx *store.Tx) { store.Updates().Delete(tx, "3") })
	if got := last(); got != "2" {
		t.Errorf("after the last was removed it is %s", got)
	}
}

// TestRecordsHaveCodes reads a record of release 0.4, and an audit entry whose detail does not name its host.
func TestRecordsHaveCodes(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	update(t, s, func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{ID: "a", Name: "w", HostStatus: api.HostStatus{Reason: "rejoining the site"}})
		tx.AuditEpoch(store.Actor{Name: "manager/site"}, "failover", "host/a", "", 4)
	})
	view(t, s, func(tx *store.Tx) {
		if h := store.Hosts().Get(tx, "a"); h.ReasonCode != api.CodeRejoining {
			t.Errorf("the host has the code %q", h.ReasonCode)
		}
		if list := store.Records().List(tx); len(list) != 1 || list[0].HostName != "w" || list[0].Epoch != 4 {
			t.Errorf("the audit log is %+v", list)
		}
	})
}
