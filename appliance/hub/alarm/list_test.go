package alarm

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/database"
)

// TestMarks follows an acknowledgment and a shelving through restarts of the hub.
func TestMarks(t *testing.T) {
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := database.Open(ctx, database.Location{Dir: t.TempDir()})
	check(err)
	defer db.Close()
	now := time.Now()
	restart := func() *List {
		l := NewList(db, func() time.Time { return now })
		check(db.Scan(ctx, []database.Table{database.Marks}, l.Load))
		return l
	}
	audit := func(id string) database.Change {
		return database.Change{Table: database.Audit, ID: id, Value: api.Record{}}
	}
	first := New("site-silent", "shop", now, "no heartbeat")
	l := restart()
	check(l.Acknowledge(ctx, &first, api.Annotation{Note: "on my way"}, audit("1")))
	check(l.Shelve(ctx, &first, api.Annotation{Until: now.Add(time.Hour)}, audit("2")))
	check(l.Trim(ctx, nil))

	l = restart()
	if shown := l.Show(&first); shown.Acknowledged == nil || shown.Shelved == nil {
		t.Errorf("after a restart: %+v", shown)
	}
	second := New("site-silent", "shop", now.Add(time.Minute), "no heartbeat")
	if l.Show(&second).Acknowledged != nil || len(l.Unshelved([]*Alarm{&second})) > 0 {
		t.Errorf("the next occurrence must be shelved, but not acknowledged: %+v", l.Show(&second))
	}

	now = now.Add(2 * time.Hour)
	check(l.Trim(ctx, []*Alarm{&first}))
	if shown := restart().Show(&first); shown.Acknowledged == nil || shown.Shelved != nil {
		t.Errorf("after the shelving: %+v", shown)
	}
	check(l.Trim(ctx, nil))
	if marks := restart().marks; len(marks) > 0 {
		t.Errorf("%+v remain after the alarm has cleared", marks)
	}
}
