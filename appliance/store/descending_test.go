package store

import (
	"reflect"
	"testing"
	"time"
)

// TestBefore reads backwards what was written over a year.
func TestBefore(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	s, err := Open(t.Context(), Config{Dir: t.TempDir(), Name: "c1", Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	events := TableOf[int]("event")
	for n, pause := range []time.Duration{
		0, 300 * 24 * time.Hour, 0, time.Nanosecond, time.Hour, 0, 30 * 24 * time.Hour,
	} {
		now = now.Add(pause)
		if _, err := s.Update(t.Context(), func(tx *Tx) error {
			events.PutAs(tx, tx.NextID(), &n)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	err = s.View(t.Context(), func(tx *Tx) error {
		ids := events.IDs(tx)
		for _, test := range []struct {
			before, since string
			limit         int
			want          []int
		}{
			{"", "", 100, []int{6, 5, 4, 3, 2, 1, 0}},
			{"", "", 2, []int{6, 5}},
			{ids[5], "", 3, []int{4, 3, 2}},
			{"", tx.IDPrefix(now.Add(-31 * 24 * time.Hour)), 100, []int{6, 5, 4, 3, 2, 1}},
			{ids[6], tx.IDPrefix(now.Add(-30 * 24 * time.Hour)), 100, []int{5, 4}},
			{ids[0], "", 100, nil},
			{"no id", "", 100, []int{6, 5, 4, 3, 2, 1, 0}},
		} {
			var got []int
			for _, n := range events.Before(tx, test.before, test.since, test.limit) {
				got = append(got, *n)
			}
			if !reflect.DeepEqual(got, test.want) {
				t.Errorf("before %q, since %q, at most %d: %v; want %v",
					test.before, test.since, test.limit, got, test.want)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestBeforeInStorm reads page by page through many objects of one minute, of which many have the same moment.
func TestBeforeInStorm(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	s, err := Open(t.Context(), Config{Dir: t.TempDir(), Name: "c1", Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	events := TableOf[string]("event")
	for n := range 30 {
		now = now.Add(time.Duration(n*n) * time.Millisecond)
		if _, err := s.Update(t.Context(), func(tx *Tx) error {
			for range 1 + n%4*20 {
				id := tx.NextID()
				events.PutAs(tx, id, &id)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.View(t.Context(), func(tx *Tx) error {
		for left, before := events.IDs(tx), ""; len(left) > 0; {
			page := events.Before(tx, before, "", 7)
			if len(page) != min(7, len(left)) {
				t.Fatalf("%d objects before %q, of %d", len(page), before, len(left))
			}
			for _, id := range page {
				before = left[len(left)-1]
				left = left[:len(left)-1]
				if *id != before {
					t.Fatalf("got %s, want %s", *id, before)
				}
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
