package server

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// TestOldSessionsDoNothingDangerous: the API asks for a new link, whatever the page did, and for nothing else.
func TestOldSessionsDoNothingDangerous(t *testing.T) {
	o := newOffice(t)
	who, err := o.server.config.Trust.Session(t.Context(), o.signIn("admin", ""))
	if err != nil {
		t.Fatal(err)
	}
	calls := consoleAPI{o.server, o.handler}
	refused := func(method, path string, in any) bool {
		t.Helper()
		err := calls.Call(t.Context(), who, method, path, in, nil)
		return err != nil && strings.Contains(err.Error(), "signed in more than 12 hours ago")
	}
	force := api.AdminRequest{Force: true}
	dry := api.AdminRequest{Force: true, DryRun: true}
	for _, old := range []bool{false, true} {
		if old {
			who.Begun = time.Now().Add(-13 * time.Hour)
		}
		for _, c := range []struct {
			method, path string
			in           any
			dangerous    bool
		}{
			{http.MethodPost, "/v1/hosts/none/approve", api.Approval{}, true},
			{http.MethodDelete, "/v1/hosts/none", nil, true},
			{http.MethodPost, "/v1/hosts/none/forget", api.ForgetRequest{Drain: true}, true},
			{http.MethodPost, "/v1/hosts/none/forget", api.ForgetRequest{DryRun: true}, false},
			{http.MethodPost, "/v1/site/restore", nil, true},
			{http.MethodPost, "/v1/ceph/rebuild", api.RebuildRequest{}, true},
			{http.MethodPost, "/v1/ceph/upgrade", api.CephUpgradeRequest{}, true},
			{http.MethodPost, "/v1/ceph/upgrade", api.CephUpgradeRequest{DryRun: true}, false},
			{http.MethodDelete, "/v1/site/operators/none", nil, true},
			{http.MethodPut, "/v1/site/operators/none", api.Operator{}, true},
			{http.MethodDelete, "/v1/site/certificate", nil, true},
			{http.MethodGet, "/v1/site/backup", nil, true},
			{http.MethodPut, "/v1/receivers/none", api.Receiver{}, true},
			{http.MethodDelete, "/v1/receivers/none", nil, true},
			{http.MethodPut, "/v1/site/config", spec.SiteConfig{}, true},
			{http.MethodPost, "/v1/site/config/plan", spec.SiteConfig{}, false},
			{http.MethodPost, "/v1/hosts/none/config/follow", api.FollowRequest{}, true},
			{http.MethodPost, "/v1/hosts/none/config/follow/plan", api.FollowRequest{}, false},
			{http.MethodPost, "/v1/hosts/none/config/revisions/1/restore", nil, true},
			{http.MethodPost, "/v1/hosts/none/shutdown", force, true},
			{http.MethodPost, "/v1/hosts/none/lock", force, true},
			{http.MethodPost, "/v1/hosts/none/lock", dry, false},
			{http.MethodPost, "/v1/hosts/none/lock", api.AdminRequest{}, false},
			{http.MethodPost, "/v1/hosts/none/rollback", nil, false},
			{http.MethodPost, "/v1/hosts/none/rollback?force=true", nil, true},
			{http.MethodPost, "/v1/hosts/none/restart", nil, false},
			{http.MethodPost, "/v1/hosts/none/restart?force=1", nil, true},
			{http.MethodPost, "/v1/hosts/none/power", api.PowerRequest{Action: api.PowerOn}, false},
			{http.MethodPost, "/v1/hosts/none/power", api.PowerRequest{Action: api.PowerOff}, true},
			{http.MethodPost, "/v1/site/shutdown", api.SiteShutdownRequest{Force: true}, true},
			{http.MethodPost, "/v1/site/shutdown", api.SiteShutdownRequest{DryRun: true}, false},
			{http.MethodPost, "/v1/site/verification", api.VerificationRequest{Drill: "none"}, true},
			{http.MethodPost, "/v1/ceph/repair", api.CephRepairRequest{}, true},
			{http.MethodPost, "/v1/updates/none/despite", api.AlarmOverride{}, true},
			{http.MethodDelete, "/v1/registry/images/a%2Fb", nil, true},
			{http.MethodDelete, "/v1/vm-images/none", nil, true},
			{http.MethodGet, "/v1/vms/none/log", nil, true},
			{http.MethodGet, "/v1/hosts", nil, false},
		} {
			if got := refused(c.method, c.path, c.in); got != (old && c.dangerous) {
				t.Errorf("%s %s %+v of an old session (%v) is refused: %v", c.method, c.path, c.in, old, got)
			}
			if err := calls.Permits(who, c.method, c.path, c.in); (err != nil) != (old && c.dangerous) {
				t.Errorf("%s %s %+v is said to be refused: %v", c.method, c.path, c.in, err)
			}
		}
	}
}

// TestOldSessionsAreAskedFirst for a new link: nobody types the name of a host in vain.
func TestOldSessionsAreAskedFirst(t *testing.T) {
	o := newOffice(t)
	session := o.signIn("admin", "")
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		sessions := store.TableOf[api.Session]("session")
		id := images.DigestOf([]byte(session)).Hex()
		s := sessions.Get(tx, id)
		s.Begun = s.Begun.Add(-13 * time.Hour)
		sessions.PutAs(tx, id, s)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for action, want := range map[string]int{
		"approve": http.StatusForbidden, "forget": http.StatusForbidden, "lock/force": http.StatusForbidden,
		"shutdown/force": http.StatusForbidden, "restart": http.StatusOK, "lock": http.StatusOK,
	} {
		w := o.browse(http.MethodGet, "/hosts/host/"+action, session)
		says := strings.Contains(w.Body.String(), "open the new link in this browser")
		if w.Code != want || says != (want == http.StatusForbidden) {
			t.Errorf("%s: %d %s", action, w.Code, w.Body)
		}
	}
}

// TestManagersGetTheEffectiveRole, which is that of the session and not that of the key.
func TestManagersGetTheEffectiveRole(t *testing.T) {
	o := newOffice(t)
	var by store.Actor
	o.server.routes = []route{on(http.MethodPost, "/v1/who", reader, "who", func(c *call, _ *nothing) (int, error) {
		by = c.by
		return 0, nil
	})}
	calls := consoleAPI{o.server, o.server.Handler()}
	for _, role := range []string{"reader", "operator", "admin"} {
		who := &api.Session{Operator: "admin", Key: o.key("admin"), Role: role, Begun: time.Now()}
		if err := calls.Call(t.Context(), who, http.MethodPost, "/v1/who", nil, nil); err != nil || by.Role != role {
			t.Errorf("a session of an admin that is limited to %s acts as %+v: %v", role, by, err)
		}
	}
}

// TestSessionsPage: an admin ends the session of a lost phone; others see their own alone.
func TestSessionsPage(t *testing.T) {
	o := newOffice(t)
	admin := o.signIn("admin", "")
	phone := o.signIn("reader", "")
	if w := o.browse(http.MethodGet, "/access?panel=list", phone); strings.Contains(w.Body.String(), "admin") {
		t.Errorf("a reader sees %s", w.Body)
	}
	page := o.browse(http.MethodGet, "/access", admin).Body.String()
	ends := regexp.MustCompile(`action="(/sessions/[0-9a-f]+/end)"><button aria-label="End the session of reader`)
	end := ends.FindStringSubmatch(page)
	if end == nil {
		t.Fatalf("an admin sees %s", page)
	}
	if w := o.browse(http.MethodPost, end[1], admin); w.Code != http.StatusSeeOther {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := o.browse(http.MethodGet, "/", phone); w.Code != http.StatusUnauthorized {
		t.Errorf("the lost phone gets %d", w.Code)
	}
	if w := o.browse(http.MethodPost, end[1], admin); w.Code != http.StatusNotFound {
		t.Errorf("a session ends twice: %d", w.Code)
	}
}

// TestScreenOnTheWall: a link to look with signs its owner out nowhere else.
func TestScreenOnTheWall(t *testing.T) {
	o := newOffice(t)
	desk := o.signIn("admin", "")
	wall := o.signIn("admin", "reader")
	end := regexp.MustCompile(`/sessions/[0-9a-f]+/end`)
	if shown := end.FindAllString(o.browse(http.MethodGet, "/access", wall).Body.String(), -1); len(shown) != 1 {
		t.Errorf("the screen offers %q, want its own end alone", shown)
	}
	for _, path := range end.FindAllString(o.browse(http.MethodGet, "/access", desk).Body.String(), -1) {
		o.browse(http.MethodPost, path, wall)
	}
	if w := o.browse(http.MethodGet, "/", desk); w.Code != http.StatusOK {
		t.Errorf("the screen has signed its owner out: %d", w.Code)
	}
	if w := o.browse(http.MethodGet, "/", wall); w.Code != http.StatusUnauthorized {
		t.Errorf("the screen cannot sign itself out: %d", w.Code)
	}
}

// TestPhoneMoves between networks: it goes on with what only pages of the console know.
func TestPhoneMoves(t *testing.T) {
	o := newOffice(t)
	session := o.signIn("operator", "")
	from := func(address, method, path string, form url.Values) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, strings.NewReader(form.Encode()))
		r.RemoteAddr = address + ":1234"
		r.TLS = o.callers["nobody"]
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.AddCookie(&http.Cookie{Name: "__Host-roost", Value: session})
		w := httptest.NewRecorder()
		o.handler.ServeHTTP(w, r)
		return w
	}
	page := o.browse(http.MethodGet, "/", session).Body.String()
	home := regexp.MustCompile(`name="home" content="([^"]+)"`).FindStringSubmatch(page)
	if home == nil {
		t.Fatal("the page does not say how to come back")
	}
	away := from("10.9.9.9", "GET", "/", nil)
	if text := away.Body.String(); away.Code != http.StatusUnauthorized || !strings.Contains(text, "changed network") ||
		strings.Contains(text, "operator") || strings.Contains(text, home[1]) {
		t.Errorf("in another network: %d %s", away.Code, text)
	}
	if w := from("10.9.9.9", "GET", "/live", nil); !strings.Contains(w.Body.String(), "event: moved") {
		t.Errorf("the page that stands there hears %s", w.Body)
	}
	if w := from("10.9.9.9", "POST", "/move", url.Values{"home": {"guess"}}); w.Code != http.StatusForbidden {
		t.Errorf("a guess: %d", w.Code)
	}
	if w := from("10.9.9.9", "POST", "/move", url.Values{"home": {home[1]}}); w.Code != http.StatusNoContent {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := from("10.9.9.9", "GET", "/", nil); w.Code != http.StatusOK {
		t.Errorf("after it has shown who it is: %d", w.Code)
	}
}

// TestStay: a press on the button prolongs cookie and session.
func TestStay(t *testing.T) {
	o := newOffice(t)
	session := o.signIn("reader", "")
	w := o.browse(http.MethodPost, "/stay", session, "Accept", "text/plain")
	end, err := time.Parse(time.RFC3339, w.Body.String())
	if err != nil || time.Until(end) < 11*time.Hour || len(w.Result().Cookies()) != 1 {
		t.Errorf("%d %s %v", w.Code, w.Body, err)
	}
	if w := o.browse(http.MethodPost, "/stay", ""); w.Code != http.StatusUnauthorized {
		t.Errorf("a stranger stays: %d", w.Code)
	}
}

// TestLinksAreAudited, and so is who signs in and out.
func TestLinksAreAudited(t *testing.T) {
	o := newOffice(t)
	o.browse(http.MethodPost, "/leave", o.signIn("reader", ""))
	var actions []string
	if err := o.store.View(t.Context(), func(tx *store.Tx) error {
		for _, r := range store.Records().List(tx) {
			if r.Actor == "operator/reader" {
				actions = append(actions, r.Action)
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	want := []string{"make a link to the console", "sign in to console", "sign out of console"}
	if !slices.Equal(actions, want) {
		t.Errorf("the audit record has %q", actions)
	}
}
