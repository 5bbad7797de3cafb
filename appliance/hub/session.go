package hub

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/console"
	"roost/appliance/hub/pages"
	"roost/appliance/rest"
)

const (
	sessionCookie   = "__Host-roost-hub" // cookies ignore ports, and a site's console has another name
	ticketLifetime  = 5 * time.Minute
	sessionLifetime = 12 * time.Hour
	maxSessions     = 20 // of one person, including tickets
)

// session is a signed-in browser, or a ticket that no browser has used. A restart of the hub ends all of them.
type session struct {
	person  api.Person // with a key, the fleet's documents decide the role; without one, the OIDC issuer has
	expires time.Time
	ticket  bool
}

// sessions holds the sessions by the SHA-256 of their secret.
type sessions struct {
	mu  sync.Mutex
	all map[[32]byte]*session
}

// add stores a session and returns its secret. It ends the person's oldest session if they have too many.
func (s *sessions) add(added *session, now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[[32]byte]*session{}
	}
	maps.DeleteFunc(s.all, func(_ [32]byte, other *session) bool { return !now.Before(other.expires) })
	var own int
	var oldest [32]byte
	for hash, other := range s.all {
		if other.person.Name == added.person.Name {
			if own++; own == 1 || other.expires.Before(s.all[oldest].expires) {
				oldest = hash
			}
		}
	}
	if own >= maxSessions {
		delete(s.all, oldest)
	}
	secret := rand.Text()
	s.all[sha256.Sum256([]byte(secret))] = added
	return secret
}

// get returns the session or ticket with a secret, or nil. With end, it cannot be used again.
func (s *sessions) get(secret string, ticket, end bool, now time.Time) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	hash := sha256.Sum256([]byte(secret))
	found := s.all[hash]
	if found == nil || found.ticket != ticket || !now.Before(found.expires) {
		return nil
	}
	if end {
		delete(s.all, hash)
	}
	return found
}

// retain ends the sessions and tickets of the keys that people does not list, so that none returns with its person.
func (s *sessions) retain(people map[string]api.Person) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.all, func(_ [32]byte, other *session) bool { return isRemoved(other.person, people) })
}

// isRemoved reports whether a person has a key that people does not list.
func isRemoved(p api.Person, people map[string]api.Person) bool {
	_, listed := people[p.Key]
	return p.Key != "" && !listed
}

type sessionKey struct{}

// sessionOf returns the session of a page's call, and nil for any other request: the API does not read cookies.
func sessionOf(ctx context.Context) *session {
	s, _ := ctx.Value(sessionKey{}).(*session)
	return s
}

func (h *Hub) issueTicket(c *call, _ *nothing) (api.HubTicket, error) {
	now := h.config.Now()
	ticket := &session{person: *c.person, expires: now.Add(ticketLifetime), ticket: true}
	if err := h.db.Write(c.ctx, h.audit(c, "person/"+c.person.Name, "")); err != nil {
		return api.HubTicket{}, err
	}
	return api.HubTicket{Path: "/enter/" + h.sessions.add(ticket, now), Expires: ticket.expires}, nil
}

// portHandler serves the hub's port: links, the API and the pages.
func (h *Hub) portHandler(apiHandler http.Handler) http.Handler {
	shown := pages.New(pages.Config{
		API: pageAPI{h, apiHandler}, OIDC: h.config.OIDC != nil, Now: h.config.Now, Log: h.config.Log,
	})
	mux := http.NewServeMux()
	mux.HandleFunc("GET /link", h.acceptLink)
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	for _, path := range []string{"/v1/", "/v2/", "/charter", "/metrics"} {
		mux.Handle(path, apiHandler)
	}
	mux.HandleFunc("POST /enter/{ticket}", func(w http.ResponseWriter, r *http.Request) {
		ticket := h.sessions.get(r.PathValue("ticket"), true, true, h.config.Now())
		if ticket == nil {
			shown.Fail(w, r, api.Denied.Errorf("cannot sign in: the link is used or expired; run roost hub console"))
		} else if err := h.signIn(w, r, ticket.person); err != nil {
			shown.Fail(w, r, err)
		}
	})
	mux.HandleFunc("POST /leave", func(w http.ResponseWriter, r *http.Request) {
		h.cookieSession(r, true)
		setCookie(w, sessionCookie, "", -time.Second)
		http.Redirect(w, r, "/", http.StatusSeeOther)
	})
	if h.config.OIDC != nil {
		(&oidcFlow{hub: h, fail: shown.Fail}).register(mux)
	}
	mux.Handle("/", shown)
	return rest.SameOrigin(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/link" {
			console.SetHeaders(w.Header())
		}
		mux.ServeHTTP(w, r)
	}))
}

// setCookie allows top-level navigation from other sites, because the OIDC issuer redirects here. No GET changes
// anything.
func setCookie(w http.ResponseWriter, name, value string, age time.Duration) {
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, Path: "/", MaxAge: int(age / time.Second), Secure: true,
		HttpOnly: true, SameSite: http.SameSiteLaxMode,
	})
}

func (h *Hub) cookieSession(r *http.Request, end bool) *session {
	cookie, err := r.Cookie(sessionCookie)
	if err != nil {
		return nil
	}
	return h.sessions.get(cookie.Value, false, end, h.config.Now())
}

// signIn starts a session, and redirects to the first page.
func (h *Hub) signIn(w http.ResponseWriter, r *http.Request, person api.Person) error {
	h.mu.Lock() // so that no removal passes between the check and the new session
	defer h.mu.Unlock()
	if isRemoved(person, h.people) {
		return api.Denied.Errorf("cannot sign in: %s was removed from the fleet", person.Name)
	}
	c := &call{request: r, peer: peerOf(r), person: &person, action: "sign in"}
	if err := h.db.Write(r.Context(), h.audit(c, "person/"+person.Name, "role "+person.Role)); err != nil {
		return err
	}
	h.cookieSession(r, true)
	now := h.config.Now()
	setCookie(w, sessionCookie, h.sessions.add(&session{person: person, expires: now.Add(sessionLifetime)}, now),
		sessionLifetime)
	http.Redirect(w, r, "/", http.StatusSeeOther)
	return nil
}

// pageAPI calls the API in process for a page, through the same authorization, limits and auditing.
type pageAPI struct {
	hub     *Hub
	handler http.Handler
}

// Caller implements [pages.API].
func (a pageAPI) Caller(r *http.Request) (fleet string, person *api.Person) {
	s := a.hub.cookieSession(r, false)
	if s == nil {
		return "", nil
	}
	c := &call{ctx: context.WithValue(r.Context(), sessionKey{}, s), peer: peerOf(r)}
	a.hub.mu.Lock()
	defer a.hub.mu.Unlock()
	if a.hub.identify(c) != nil {
		return "", nil
	}
	return a.hub.fleet.Charter.Name, c.person
}

// Call implements [pages.API].
func (a pageAPI) Call(from *http.Request, method, path string, in, out any) error {
	s := a.hub.cookieSession(from, false)
	if s == nil {
		return api.Denied.Errorf("not signed in: this session has ended")
	}
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	ctx := context.WithValue(from.Context(), sessionKey{}, s)
	r, err := http.NewRequestWithContext(ctx, method, path, bytes.NewReader(body))
	if err != nil {
		return api.Invalid.Wrap(err)
	}
	r.RemoteAddr = from.RemoteAddr
	response := &responseBuffer{header: http.Header{}}
	a.handler.ServeHTTP(response, r)
	if response.status >= http.StatusMultipleChoices {
		problem := &api.Problem{Status: response.status, Detail: "cannot find this page"}
		_ = json.NewDecoder(response).Decode(problem) // a redirect has no problem
		return problem
	}
	if err := json.NewDecoder(response).Decode(&out); err != io.EOF {
		return err
	}
	return nil
}

type responseBuffer struct {
	bytes.Buffer
	header http.Header
	status int
}

func (b *responseBuffer) Header() http.Header    { return b.header }
func (b *responseBuffer) WriteHeader(status int) { b.status = status }
