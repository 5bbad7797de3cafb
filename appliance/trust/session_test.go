package trust_test

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// hall is a site with two operators, whose clock is the test's.
type hall struct {
	t   *testing.T
	now time.Time
	*trust.Manager
	store *store.Store
}

func newHall(t *testing.T) *hall {
	t.Helper()
	h := &hall{t: t, now: epoch}
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c", Now: func() time.Time { return h.now }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab", Operators: map[images.Digest]string{
			"sha256:a": "ann admin", "sha256:b": "bob reader",
		}})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	h.store = s
	h.Manager = trust.New(s, nil)
	return h
}

func (h *hall) issue(key images.Digest, want api.Ticket) string {
	h.t.Helper()
	ticket, err := h.IssueTicket(h.t.Context(), store.Actor{Name: "operator/x"}, key, &want)
	if err != nil {
		h.t.Fatal(err)
	}
	return ticket.Ticket
}

func (h *hall) begin(key images.Digest, want api.Ticket, former string) string {
	h.t.Helper()
	from := &api.Session{Source: "10.0.0.9", Agent: "Mozilla/5.0 (Android 14; Mobile) Firefox/141.0"}
	secret, _, err := h.BeginSession(h.t.Context(), h.issue(key, want), former, from)
	if err != nil {
		h.t.Fatal(err)
	}
	return secret
}

// has returns the session with a secret; nil if it has ended.
func (h *hall) has(secret string) *api.Session {
	h.t.Helper()
	s, err := h.Session(h.t.Context(), secret)
	if err != nil && !api.Denied.In(err) {
		h.t.Fatal(err)
	}
	return s
}

// TestSessionsExpire: a ticket after 5 minutes, a session after 12 hours. An operator who begins one after another
// loses the oldest, but no enrolled device, and nobody else's.
func TestSessionsExpire(t *testing.T) {
	h := newHall(t)
	late := h.issue("sha256:a", api.Ticket{})
	h.now = h.now.Add(5 * time.Minute)
	if _, _, err := h.BeginSession(t.Context(), late, "", &api.Session{}); !api.Denied.In(err) {
		t.Errorf("a ticket lets in after 5 minutes: %v", err)
	}
	king := &api.Ticket{Role: "king"}
	if _, err := h.IssueTicket(t.Context(), store.Actor{}, "sha256:a", king); !api.Invalid.In(err) {
		t.Errorf("a ticket for a king: %v", err)
	}
	phone := h.begin("sha256:a", api.Ticket{Device: true}, "")
	bob := h.begin("sha256:b", api.Ticket{}, "")
	first := h.begin("sha256:a", api.Ticket{}, "")
	for n := range 19 {
		h.now = h.now.Add(time.Second)
		if h.has(first) == nil {
			t.Fatalf("%d more sessions end the first", n)
		}
		h.begin("sha256:a", api.Ticket{}, "")
	}
	if h.has(first) != nil || h.has(bob) == nil || h.has(phone) == nil {
		t.Errorf("after 19 more sessions of ann, her first is %v, her phone's %v, and bob's %v",
			h.has(first), h.has(phone), h.has(bob))
	}
	h.now = h.now.Add(12 * time.Hour)
	if h.has(bob) != nil {
		t.Error("a session lives for 12 hours and more")
	}
}

// TestDevices: a phone stays signed in for 90 days, may do what is dangerous for 12 hours after each link, and is
// enrolled still after a link for less.
func TestDevices(t *testing.T) {
	h := newHall(t)
	phone := h.begin("sha256:a", api.Ticket{Device: true}, "")
	end := h.now.Add(90 * 24 * time.Hour)
	if s := h.has(phone); !s.Fresh(h.now) || !s.Device || !s.Expires.Equal(end) || s.Browser() != "Firefox on Android" {
		t.Fatalf("%+v, %s", s, s.Browser())
	}
	h.now = h.now.Add(13 * time.Hour)
	if s := h.has(phone); s == nil || s.Fresh(h.now) || !s.Used.Equal(h.now) {
		t.Fatalf("after 13 hours: %+v", s)
	}
	if _, err := h.ExtendSession(t.Context(), phone); !api.Denied.In(err) {
		t.Errorf("a device is enrolled for ever: %v", err)
	}
	again := h.begin("sha256:a", api.Ticket{}, phone)
	if s := h.has(again); !s.Fresh(h.now) || !s.Device || !s.Expires.Equal(end) || h.has(phone) != nil {
		t.Errorf("after a new link: %+v", s)
	}
	other := h.begin("sha256:b", api.Ticket{}, again)
	if s := h.has(other); s.Device || h.has(again) != nil {
		t.Errorf("bob has ann's phone: %+v", s)
	}
}

// TestSessionsMove: a browser that has been here before goes on from another address, and a copied cookie does not.
func TestSessionsMove(t *testing.T) {
	h := newHall(t)
	secret := h.begin("sha256:a", api.Ticket{}, "")
	other := h.begin("sha256:a", api.Ticket{}, "")
	for name, proof := range map[string]string{"none": "", "another's": h.has(other).Home, "the cookie": secret} {
		if _, err := h.MoveSession(t.Context(), secret, proof, "10.9.9.9"); !api.Denied.In(err) {
			t.Errorf("%s proves that a session was not copied: %v", name, err)
		}
	}
	if _, err := h.MoveSession(t.Context(), secret, h.has(secret).Home, "10.9.9.9"); err != nil ||
		h.has(secret).Source != "10.9.9.9" {
		t.Errorf("%v, %+v", err, h.has(secret))
	}
}

// TestStaySignedIn: for 12 hours at a time, and for a week in all.
func TestStaySignedIn(t *testing.T) {
	h := newHall(t)
	secret := h.begin("sha256:a", api.Ticket{}, "")
	began := h.now
	for h.has(secret).Expires.Before(began.Add(7 * 24 * time.Hour)) {
		h.now = h.has(secret).Expires.Add(-2 * time.Minute)
		if s, err := h.ExtendSession(t.Context(), secret); err != nil || s.Expires.After(h.now.Add(12*time.Hour)) {
			t.Fatalf("%+v, %v", s, err)
		}
	}
	h.now = h.has(secret).Expires.Add(-2 * time.Minute)
	if _, err := h.ExtendSession(t.Context(), secret); !api.Denied.In(err) {
		t.Errorf("after a week: %v", err)
	}
	h.now = h.now.Add(2 * time.Minute)
	if h.has(secret) != nil {
		t.Error("the session goes on after its end")
	}
}

// TestSessionsAreListedAndEnded: everybody sees their own. The list has no secret, and the audit record has it all.
func TestSessionsAreListedAndEnded(t *testing.T) {
	h := newHall(t)
	ann := h.begin("sha256:a", api.Ticket{}, "")
	bob := h.begin("sha256:b", api.Ticket{}, "")
	all, err := h.Sessions(t.Context(), "")
	if err != nil || len(all.Items) != 2 || all.Items[0].Home != "" {
		t.Fatalf("%+v, %v", all, err)
	}
	own, err := h.Sessions(t.Context(), "sha256:b")
	if err != nil || len(own.Items) != 1 || own.Items[0].Operator != "bob" || own.Items[0].ID != h.has(bob).ID {
		t.Fatalf("%+v, %v", own, err)
	}
	by := store.Actor{Name: "operator/bob"}
	if _, err := h.RevokeSession(t.Context(), by, "sha256:b", h.has(ann).ID); !api.NotFound.In(err) ||
		h.has(ann) == nil {
		t.Errorf("bob ends ann's session: %v", err)
	}
	if _, err := h.RevokeSession(t.Context(), by, "sha256:b", own.Items[0].ID); err != nil || h.has(bob) != nil {
		t.Errorf("bob's session: %v", err)
	}
	if err := h.EndSession(t.Context(), ann); err != nil || h.has(ann) != nil {
		t.Errorf("ann's session: %v", err)
	}
	var actions []string
	if err := h.store.View(t.Context(), func(tx *store.Tx) error {
		for _, r := range store.Records().List(tx) {
			actions = append(actions, r.Action)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	const link, in = "make a link to the console", "sign in to console"
	if want := []string{link, in, link, in, "end session", "sign out of console"}; !slices.Equal(actions, want) {
		t.Errorf("the audit record has %q", actions)
	}
}

// TestSessionsOfEarlierReleases go on after an update, but from no other address.
func TestSessionsOfEarlierReleases(t *testing.T) {
	h := newHall(t)
	stored := json.RawMessage(`{"schema": 1, "key": "sha256:a", "role": "admin", "source": "10.0.0.9", "agent": "Firefox",
		"begun": "` + h.now.Format(time.RFC3339) + `", "expires": "` + h.now.Add(time.Hour).Format(time.RFC3339) + `"}`)
	if _, err := h.store.Update(t.Context(), func(tx *store.Tx) error {
		store.TableOf[json.RawMessage]("session").PutAs(tx, images.DigestOf([]byte("old")).Hex(), &stored)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if s := h.has("old"); s == nil || s.Operator != "ann" || s.Home != "" || !s.Fresh(h.now) {
		t.Errorf("%+v", s)
	}
	if _, err := h.MoveSession(t.Context(), "old", "", "10.9.9.9"); !api.Denied.In(err) {
		t.Errorf("it goes on elsewhere without proof: %v", err)
	}
}
