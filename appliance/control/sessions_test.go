package control

import (
	"log/slog"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// TestRestoredSiteHasNoSessions: one that its operator ended after the backup must not go on.
func TestRestoredSiteHasNoSessions(t *testing.T) {
	c := only(t, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { c.store.Close() })
	if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		store.SetOperators(tx, map[images.Digest]string{"sha256:a": "ann admin"})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	tickets := make([]string, 2)
	for i := range tickets {
		ticket, err := c.trust.IssueTicket(t.Context(), store.Actor{Name: "operator/ann"}, "sha256:a", &api.Ticket{})
		if err != nil {
			t.Fatal(err)
		}
		tickets[i] = ticket.Ticket
	}
	session, _, err := c.trust.BeginSession(t.Context(), tickets[0], "", &api.Session{Source: "10.0.0.9"})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.config.adopt(t.Context(), c.store, nil, ""); err != nil {
		t.Fatal(err)
	}
	if _, err := c.trust.Session(t.Context(), session); !api.Denied.In(err) {
		t.Errorf("a session goes on: %v", err)
	}
	if _, err := c.trust.Ticket(t.Context(), tickets[1]); !api.Denied.In(err) {
		t.Errorf("a ticket lets in: %v", err)
	}
}
