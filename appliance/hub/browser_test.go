package hub_test

import (
	"cmp"
	"context"
	"flag"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
	"roost/appliance/hub/hubclient"
	"roost/appliance/linux/linuxtest"
	"roost/test/scenario"
)

var (
	shots    = flag.String("shots", "", "directory for screenshots of all pages; empty: none are made")
	pictures = flag.String("pictures", "", "directory for the picture of the manual; empty: it is discarded")
)

func chromium(t *testing.T) context.Context {
	return consoletest.Browser(t, "127.0.0.1", t.TempDir(), chromedp.IgnoreCertErrors)
}

func (f *fixture) ticket(as *hubclient.Client) string {
	var ticket api.HubTicket
	check(f.t, as.Do(f.t.Context(), http.MethodPost, "/v1/tickets", nil, &ticket))
	return ticket.Path
}

// tab returns a new browser in which the admin has signed in.
func (f *fixture) tab() *consoletest.Tab {
	b := consoletest.Open(f.t, chromium(f.t), "https://"+f.address)
	b.Visit(f.ticket(f.admin))
	b.Press("Sign in")
	return b
}

// inspect checks pages as those of a site's console are checked. The browser logs the status of error pages.
func inspect(b *consoletest.Tab, paths map[string]string) {
	for name, path := range paths {
		b.Inspect(path)
		if strings.HasPrefix(name, "error") {
			b.Forget()
		}
		b.Clean(path)
		if *shots != "" {
			b.Photograph(*shots, name)
		}
	}
}

// TestBrowser inspects the pages in Chromium, and takes the picture of a running campaign. Outside the scenario
// pages, it inspects only the main pages of a small fleet.
func TestBrowser(t *testing.T) {
	t.Parallel()
	n := 12
	all := scenario.Is("pages") || *shots != ""
	if all || *pictures != "" {
		n = 300
	}
	f, sites := showcase(t, n)
	bob := f.person("bob", "operator", "shops")
	f.signIn(bob)
	f.ticket(bob)
	b := f.tab()
	b.Size(1200, "light")
	b.Visit("/campaigns/latest")
	if size := b.Picture(filepath.Join(cmp.Or(*pictures, t.TempDir()), "campaign.png"), 895); size > 80<<10 {
		t.Errorf("the picture for the manual has %d bytes", size)
	}
	inspect(b, map[string]string{
		"fleet": "/", "sites": "/sites", "site": "/sites/berlin-1", "alarms": "/alarms",
		"campaign": "/campaigns/latest", "releases": "/releases?q=openssl", "people": "/people",
		"search": "/search?q=l",
	})
	if !all {
		return
	}
	silent := get[api.HubPage[api.FleetSite]](f, "/v1/sites?select=state%3Dsilent").Items[0].Name
	inspect(b, map[string]string{
		"silent": "/sites/" + silent, "campaigns": "/campaigns", "staged": "/campaigns/latest?state=staged",
		"abort": "/campaigns/latest/abort", "skip": "/campaigns/latest/skip?site=" + silent, "audit": "/audit",
		"enter": f.ticket(f.admin), "error": "/sites/none", "error-selector": "/sites?select=%3D%3D",
	})
	long := strings.Repeat("W", 60)
	raise(sites[0], long, long+long)
	f.awaitAlarm(long)
	inspect(b, map[string]string{"long-fleet": "/", "long-alarms": "/alarms"})

	f = startHub(t, "")
	b = f.tab()
	inspect(b, map[string]string{
		"empty-fleet": "/", "empty-sites": "/sites", "empty-alarms": "/alarms", "empty-campaigns": "/campaigns",
	})
	f.stopAtCanary()
	f.push("3.0")
	inspect(b, map[string]string{
		"stopped": "/campaigns/latest", "stopped-fleet": "/", "accept": "/campaigns/latest/accept",
	})
	f.post("/v1/campaigns/latest/abort", nil)
	inspect(b, map[string]string{"start": "/start?version=3.0", "aborted": "/campaigns/latest"})
	b.Press("ann", "Sign out")
	inspect(b, map[string]string{"error-signin": "/"})
}

// TestBrowserOfInstallation inspects the pages of sites that wait for their installation.
func TestBrowserOfInstallation(t *testing.T) {
	f := planSite(t)
	f.roost("site add kiosk --group shops")
	f.boot("shop.iso")
	f.boot("spare.iso")
	inspect(f.tab(), map[string]string{
		"planned-sites": "/sites", "planned": "/sites/kiosk", "calling": "/sites/shop", "machines": "/machines",
	})
}

// TestKeyboard uses each kind of control by keyboard alone, with scripts disabled.
func TestKeyboard(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	sites := f.stopAtCanary()
	b := f.tab()
	b.DisableScripts()
	shows := func(text string) { t.Helper(); b.Shows(time.Minute, text) }
	b.Press("Alarms", "Acknowledge")
	shows("Acknowledged by ann")
	b.Press("Campaigns", "Update to 2.0", "Skip "+sites[1].Name, "Skip the site")
	shows("Skipped by ann")
	b.Press("Resume despite", "Resume the campaign", "Pause", "Abort", "Abort the campaign")
	shows("Aborted by ann")
	b.Press("Releases", "Show the plan", "Start the campaign", sites[0].Name)
	b.Type("Label", "region=north")
	b.Press("Add label", "Remove canary", "Sites")
	b.Type("Selector", "region=north,!canary")
	b.Press("Filter")
	b.Within(time.Minute, `document.querySelectorAll('tbody tr').length === 1`)
	phone := f.signIn(f.person("bob", "reader"))
	b.Type("Search the fleet", "people\r")
	shows("Pages")
	b.Press("People", "End session")
	shows("not signed in")
	phone.open("GET", "/", 403)
	b.Clean("the keyboard")
	b.Press("ann", "Sign out")
	shows("Sign in to this hub")
}

// TestLive: an open page follows the fleet and keeps the focus. While the hub is away, it keeps its content and warns.
func TestLive(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.sites("shops", 1)[0]
	raise(site, "first", "an old fault")
	f.awaitAlarm("first")
	b := f.tab()
	refresh := func(want string) { // at once, instead of in five seconds
		t.Helper()
		consoletest.Eval[bool](b, `document.dispatchEvent(new Event('visibilitychange'))`)
		b.Shows(time.Minute, want)
	}
	b.Visit("/alarms")
	b.Focus("Acknowledge")
	button := consoletest.Eval[string](b, `document.activeElement.formAction`)
	raise(site, "second", "a new fault") // it is listed first
	b.Shows(time.Minute, "a new fault")
	b.Shows(time.Minute, "2 critical")
	if got := consoletest.Eval[string](b, `document.activeElement.formAction ?? ''`); got != button {
		t.Errorf("the focus has moved from %s to %q", button, got)
	}
	b.Clean("a page that changes")

	f.stop()
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no backend", http.StatusBadGateway)
	}))
	proxy.Listener.Close()
	proxy.Listener = must(linuxtest.Listen(f.address))
	proxy.StartTLS()
	refresh("This page may be outdated")
	b.Within(time.Minute, `performance.getEntriesByType('resource').some(r => r.responseStatus === 502)`)
	b.Shows(time.Minute, "an old fault")
	proxy.Close()
	f.start()
	refresh("Sign in to this hub") // a restart ends all sessions
}
