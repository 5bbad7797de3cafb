package console

import (
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"roost/appliance/api"
)

// cookie holds the secret of a session. Its prefix has browsers take it from this address alone, over HTTPS only.
const cookie = "__Host-roost"

// visitor returns whose browser asks; nil if nobody signed in with it, or the session has ended. A session is good
// only for the address from which it is used, for the reason that package trust gives: moved reports that there is one
// at another address. It fails if the site cannot say so now.
func (c *Console) visitor(r *http.Request) (who *api.Session, moved bool, err error) {
	secret, err := r.Cookie(cookie)
	if err != nil {
		return nil, false, nil
	}
	who, err = c.config.Sessions.Session(r.Context(), secret.Value)
	switch {
	case api.Denied.In(err):
		return nil, false, nil
	case err != nil:
		return nil, false, err
	case who.Source != source(r):
		return nil, who.Home != "", nil
	}
	return who, false, nil
}

// session is [Console.visitor] for those to whom a session elsewhere is none.
func (c *Console) session(r *http.Request) (*api.Session, error) {
	who, _, err := c.visitor(r)
	return who, err
}

func source(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return host
}

// member returns who signed in, or tells how to do so and returns nil.
func (c *Console) member(w http.ResponseWriter, r *http.Request) *api.Session {
	who, moved, err := c.visitor(r)
	if err != nil {
		c.fail(w, r, nil, err)
		return nil
	}
	if who != nil {
		return who
	}
	if keepsPanel(w, r) {
		w.WriteHeader(http.StatusUnauthorized) // console.js asks what has become of the session
		return nil
	}
	if moved {
		p := c.page(r, nil, place{title: "Another network"})
		c.write(w, r, http.StatusUnauthorized, p.with(r.Method == http.MethodGet), "moved.html")
		return nil
	}
	p := c.page(r, nil, place{title: "Sign in"})
	c.write(w, r, http.StatusUnauthorized, p, "signin.html")
	return nil
}

// keepsPanel reports whether a panel asks. It then keeps what it shows, for a page does not fit into it, and to load
// the whole page anew would lose what somebody types there.
func keepsPanel(w http.ResponseWriter, r *http.Request) bool {
	if r.Header.Get("HX-Request") == "" {
		return false
	}
	w.Header().Set("HX-Reswap", "none")
	return true
}

// door asks who brings a ticket whether to go in. It does not take the ticket: what looks at links must not use it
// up.
func (c *Console) door(w http.ResponseWriter, r *http.Request) {
	s, err := c.config.Sessions.Ticket(r.Context(), r.PathValue("ticket"))
	switch {
	case api.Denied.In(err):
		c.closed(w, r)
		return
	case err != nil:
		c.fail(w, r, nil, err)
		return
	}
	p := c.page(r, nil, place{title: "Sign in"})
	c.write(w, r, http.StatusOK, p.with(s), "enter.html")
}

func (c *Console) closed(w http.ResponseWriter, r *http.Request) {
	c.fail(w, r, nil, &api.Problem{
		Kind: api.Denied, Detail: "cannot sign in: this link has been used, or is older than 5 minutes",
		Hint: "roost console makes a new one",
	})
}

// enter takes the ticket and begins a session.
func (c *Console) enter(w http.ResponseWriter, r *http.Request) {
	former := ""
	if old, err := r.Cookie(cookie); err == nil { // the browser forgets it, so nobody could end it any more
		former = old.Value
	}
	from := &api.Session{Source: source(r), Agent: r.UserAgent()}
	secret, s, err := c.config.Sessions.BeginSession(r.Context(), r.PathValue("ticket"), former, from)
	switch {
	case api.Denied.In(err):
		c.closed(w, r)
		return
	case err != nil:
		c.fail(w, r, nil, err)
		return
	}
	keep(w, secret, int(s.Expires.Sub(s.Begun).Seconds()))
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

// stay has the session last longer. Scripts ask for it beside the page, and get the new end.
func (c *Console) stay(w http.ResponseWriter, r *http.Request) {
	if c.member(w, r) == nil {
		return
	}
	secret, err := r.Cookie(cookie)
	if err != nil {
		return // there was one a moment ago
	}
	s, err := c.config.Sessions.ProlongSession(r.Context(), secret.Value)
	if err != nil {
		c.fail(w, r, nil, err)
		return
	}
	keep(w, secret.Value, int(s.Expires.Sub(c.config.Now()).Seconds()))
	if strings.Contains(r.Header.Get("Accept"), "text/html") {
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write([]byte(s.Expires.UTC().Format(time.RFC3339))) // the browser is gone if this fails
}

// move lets a browser go on from another address, if it shows that its session was not copied.
func (c *Console) move(w http.ResponseWriter, r *http.Request) {
	secret, err := r.Cookie(cookie)
	if err == nil {
		r.Body = http.MaxBytesReader(w, r.Body, 1<<10)
		_, err = c.config.Sessions.MoveSession(r.Context(), secret.Value, r.PostFormValue("home"), source(r))
	} else {
		err = api.Denied.Errorf("cannot go on: nobody has signed in with this browser")
	}
	if err != nil {
		c.fail(w, r, nil, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// leave ends the session. Only the active controller can do that; the browser forgets it in any case.
func (c *Console) leave(w http.ResponseWriter, r *http.Request) {
	keep(w, "", -1)
	if secret, err := r.Cookie(cookie); err == nil {
		if err := c.config.Sessions.EndSession(r.Context(), secret.Value); err != nil {
			c.config.Log.Warn("cannot end a session of the console", "error", err)
			c.fail(w, r, nil, &api.Problem{
				Kind: api.Busy, Detail: "this browser is signed out, but the site could not end its session",
				Hint: "the session ends by itself; roost session end does it at once",
			})
			return
		}
	}
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

// revoke ends any session that the page /access shows.
func (c *Console) revoke(w http.ResponseWriter, r *http.Request) {
	who := c.member(w, r)
	if who == nil {
		return
	}
	path := "/v1/sessions/" + url.PathEscape(r.PathValue("session")) + "/end"
	if err := c.config.API.Call(r.Context(), who, http.MethodPost, path, nil, nil); err != nil {
		c.fail(w, r, who, err)
		return
	}
	http.Redirect(w, r, "/access", http.StatusSeeOther)
}

// Browsers are the sessions that who signed in may see.
func (p *page) Browsers() ([]api.Session, error) {
	out, err := get[api.List[api.Session]](p, "/v1/sessions")
	return out.Items, err
}

// endsSoon is how long before the end of a session pages say so by themselves. Scripts do it 2 minutes before.
const endsSoon = 10 * time.Minute

// Ending reports whether the session ends while somebody reads this page.
func (p *page) Ending() bool { return p.who.Expires.Sub(p.now) < endsSoon }

// MayStay reports whether the session can be prolonged.
func (p *page) MayStay() bool { return p.who.Expires.Before(p.who.Longest()) }

func keep(w http.ResponseWriter, secret string, seconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: cookie, Value: secret, Path: "/", MaxAge: seconds,
		Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	})
}
