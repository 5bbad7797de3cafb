package trust_test

import (
	"testing"
	"time"

	"roost/appliance/api"
)

// TestSessionsFromTheFutureEnd signs in, and then sets the clock back: by years, or by as much as the clocks of two
// controllers may differ.
func TestSessionsFromTheFutureEnd(t *testing.T) {
	h := newHall(t)
	for back, valid := range map[time.Duration]bool{time.Minute: true, 9 * 365 * 24 * time.Hour: false} {
		h.now = epoch.Add(back)
		phone := h.begin("sha256:a", api.Ticket{Device: true}, "")
		link := h.issue("sha256:a", api.Ticket{})
		h.now = epoch
		_, err := h.Ticket(t.Context(), link)
		if (h.has(phone) != nil) != valid || (err == nil) != valid {
			t.Errorf("clock set back by %s: session %+v, link %v", back, h.has(phone), err)
		}
		h.issue("sha256:b", api.Ticket{}) // deletes what has ended
		h.now = epoch.Add(back)
		if (h.has(phone) != nil) != valid {
			t.Errorf("when the clock reaches its beginning after %s: %+v", back, h.has(phone))
		}
	}
}
