package hub_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
	"roost/appliance/hub/session"
	"roost/test/scenario"
)

// signIn signs a user in at the issuer's own pages, in a new browser, which then returns to the hub.
func (g *glewlwyd) signIn(f *fixture, user string) *consoletest.Tab {
	base := "https://" + f.address
	b := consoletest.Open(f.t, consoletest.Browser(f.t, "127.0.0.*", f.t.TempDir(), chromedp.IgnoreCertErrors), base)
	press := func(label string) {
		f.t.Helper()
		b.Within(time.Minute, `(e => !!e && (e.click(), true))([...document.querySelectorAll('button, a')]
			.find(e => e.innerText.trim() === '`+label+`' && !e.disabled))`)
	}
	b.Visit("/")
	press("Sign in with your organization")
	b.Within(time.Minute, `document.querySelector('#username') !== null`)
	b.Do(chromedp.SendKeys("#username", user), chromedp.SendKeys("#password", g.secret))
	press("OK")
	b.Shows(time.Minute, "Client access grant")
	consoletest.Eval[bool](b, `document.querySelectorAll('[type=checkbox]:not(:checked)').forEach(e => e.click()); true`)
	press("Grant access")
	press("Continue")
	b.Within(time.Minute, `location.origin === '`+base+`' && document.readyState === 'complete'`)
	b.Forget() // the issuer is another origin
	return b
}

// TestRealIssuer signs in with Chromium at Glewlwyd, as users with each role and with none.
func TestRealIssuer(t *testing.T) {
	scenario.Require(t, "hub-server/postgresql")
	f := newFixture(t, "")
	g := startGlewlwyd(t, "https://"+f.address+"/oidc/callback")
	f.config.OIDC = &session.OIDC{
		Issuer: g.issuer(), ClientID: "roost-hub", ClientSecret: g.secret,
		Scopes: []string{"groups"}, Client: g.Client(),
		Roles: []session.OIDCRole{
			{Value: "noc", Role: "reader", AllGroups: true},
			{Value: "shop-operations", Role: "operator", Groups: []string{"shops"}},
		},
	}
	check(t, f.config.OIDC.Validate())
	f.start()
	f.site("shop", "shops")
	f.site("mill", "mills")
	text := func(b *consoletest.Tab) string { return consoletest.Eval[string](b, `document.body.textContent`) }
	want := func(b *consoletest.Tab, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(text(b), part) {
				t.Errorf("the page does not have %q: %s", part, text(b))
			}
		}
	}
	audited := func(user, action, result string) api.Record {
		t.Helper()
		records := get[api.HubPage[api.Record]](f, "/v1/audit").Items
		i := slices.IndexFunc(records, func(r api.Record) bool {
			return strings.HasPrefix(r.Actor, "person/oidc:"+user+"/") && strings.Contains(r.Action, action)
		})
		if i < 0 || records[i].Result != result {
			t.Fatalf("no record of %s by %s with result %s: %+v", action, user, result, records)
		}
		return records[i]
	}

	g.addUser("carol", "staff", "noc", "shop-operations")
	b := g.signIn(f, "carol")
	want(b, "Role: operator", "Groups: shops")
	inspect(b, map[string]string{"oidc": "/sites/shop"})
	b.Type("Label", "region=north")
	b.Press("Add label")
	audited("carol", "label", "ok")
	b.Visit("/sites/mill")
	want(b, "Cannot find site")
	b.Visit("/")
	b.Press("carol", "Sign out")
	b.Visit("/sites")
	want(b, "Sign in to this hub")

	g.addUser("dave", "noc")
	b = g.signIn(f, "dave")
	want(b, "Role: reader", "Groups: all")
	b.Visit("/sites/mill")
	if strings.Contains(text(b), "Add label") {
		t.Error("a reader is offered a change")
	}
	want(b, "mills")
	const change = `fetch('/sites/mill/labels?label=x', {method: 'POST'}).then(r => r.status)`
	if got := consoletest.Eval[int](b, change); got != 403 {
		t.Errorf("a reader's change has the status %d", got)
	}

	for user, groups := range map[string][]string{"erin": {"staff", "guests"}, "frank": nil} {
		g.addUser(user, groups...)
		b = g.signIn(f, user)
		want(b, "no role at this hub", user)
		if r := audited(user, "sign in", string(api.Denied)); strings.Contains(r.Detail, "guests") != (groups != nil) {
			t.Errorf("the audit log does not explain the refusal of %s: %q", user, r.Detail)
		}
		b.Visit("/sites")
		want(b, "Sign in to this hub")
	}
}
