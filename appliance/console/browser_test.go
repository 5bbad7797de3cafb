package console

import (
	"context"
	"flag"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
	"roost/test/scenario"
)

var shots = flag.String("shots", "", "directory for pictures of all pages; empty: none are made")

// serve runs a console of a site that was made up.
func serve(t *testing.T, h *harbour) *httptest.Server {
	t.Helper()
	return serveConfig(t, Config{API: h, Sessions: h, Unknown: http.NotFoundHandler(), Now: clockOfTests})
}

func serveConfig(t *testing.T, config Config) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(New(config))
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s
}

// browser returns the context of a Chromium that reaches this computer alone.
func browser(t *testing.T) context.Context {
	t.Helper()
	return consoletest.Browser(t, "127.0.0.1", t.TempDir(), chromedp.IgnoreCertErrors)
}

// open returns a tab of its own, signed in at the site.
func open(t *testing.T, parent context.Context, site string) *consoletest.Tab {
	t.Helper()
	b := consoletest.Open(t, parent, site)
	b.Do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := chromedp.Call(ctx, network.SetCookie, network.SetCookieParams{
			Name: cookie, Value: "secret", URL: site + "/", Path: "/", Secure: new(true),
		})
		return err
	}))
	return b
}

// sites are made up in the conditions that a page must show well.
func sites() map[string]func() *harbour {
	return map[string]func() *harbour{
		"healthy": healthy, "broken": broken, "fresh": fresh, "large": large, "stormy": stormy,
	}
}

// addresses are one of each page.
func addresses() map[string]string {
	return map[string]string{
		"site": "/", "hosts": "/hosts", "host": "/hosts/controller-0", "restart": "/hosts/controller-0/restart",
		"alarms": "/alarms", "alarm": "/alarms/a2", "updates": "/updates", "error": "/hosts/none",
		"enter": "/enter/good", "approve": "/hosts/new-9c1f03be/approve", "events": "/events?host=worker-0",
		"start": "/releases/kubernetes-ceph:2.2.0/start", "services": "/services", "service": "/services/ceph",
		"configuration": "/configuration", "edit": "/configuration/edit", "ntp": "/configuration/edit?setting=ntp",
		"forget": "/hosts/worker-1/forget", "off": "/hosts/controller-0/shutdown",
		"force":  "/hosts/controller-0/lock/force",
		"some":   "/releases/kubernetes-ceph:2.2.0/start?some=yes&host=controller-0",
		"access": "/access", "help": "/help", "workloads": "/workloads",
		"failed": "/hosts/worker-0", "images": "/workloads/images",
		"vms": "/workloads/vms", "vm": "/workloads/vms/web", "create": "/vms/create",
		"vmimages": "/workloads/vm-images",

		"firewall": "/hosts/controller-0/firewall", "encrypt": "/hosts/controller-0/encrypt",
		"recover": "/hosts/controller-0/recover", "reset": "/hosts/controller-0/reset",
		"secrets": "/access/rotate-secrets",

		"logs": "/hosts/controller-0/logs", "hardware": "/hosts/controller-0/hardware",
		"degraded": "/hosts/worker-0/hardware", "discovered": "/hosts/new-9c1f03be/hardware",
		"hostconfig": "/hosts/controller-0/configuration", "bmc": "/hosts/controller-0/bmc/register",
		"cpus":    "/hosts/controller-0/configuration/edit?setting=processors",
		"network": "/hosts/controller-0/configuration/edit?setting=network",
		"device":  "/hosts/controller-0/configuration/edit?setting=devices&device=l4",

		"controllers": "/controllers", "handover": "/controllers/controller-1/handover", "backups": "/backups",
		"receivers": "/receivers", "receiver": "/receivers/add", "role": "/operators/" + keyOf("bert") + "/role",
		"hub": "/hub", "verification": "/verification", "operations": "/events/operations",
		"checklist": "/checklist",

		"data": "/data-backups?show=backups", "item": backupsOfWeb + "&show=backups",
		"restore": "/data-backups/web-0000/restore", "replace": "/data-backups/claim-0000/replace",
		"deleted": "/data-backups/till-0000/restore", "namesakes": "/data-backups?item=vm%2Fweb&show=backups",
		"restored": "/workloads/vms/web?show=backups",

		"graphs": "/hosts/controller-0/graphs", "search": "/search?q=e", "proxy": "/configuration/edit?setting=proxy",
		"window": "/configuration/edit?setting=updates", "fencing": "/configuration/edit?setting=fencing",
		"subnets": "/configuration/edit?setting=network", "packages": "/releases/kubernetes-ceph:2.2.0/packages",
	}
}

// TestPages looks at every page of every site, at the width of a small phone and of a desk, light and dark: what
// reads pages aloud must understand them, nothing sticks out, no script complains, and nobody else is asked.
// Outside the scenario pages it inspects only the broken site, which has every page, and the idle
// Updates page.
func TestPages(t *testing.T) {
	parent := browser(t)
	for condition, make := range sites() {
		all := condition == "broken" || *shots != "" || scenario.Is("pages")
		h := make()
		h.role = "admin"
		h.joinFleet(condition == "broken")
		site := serve(t, h)
		for name, address := range addresses() {
			if !all && condition+"/"+name != "healthy/updates" {
				continue
			}
			lists := []string{"site", "hosts", "alarms", "events", "updates", "services", "service", "start"}
			if (condition == "large" || condition == "stormy") && !slices.Contains(lists, name) {
				continue // they have long lists, and the other pages are as elsewhere
			}
			switch name {
			case "alarm", "approve", "failed", "degraded", "discovered":
				if condition != "broken" {
					continue // there is none
				}
			case "service", "forget":
				if condition == "fresh" {
					continue // likewise
				}
			}
			t.Run(condition+"/"+name, func(t *testing.T) {
				b := open(t, parent, site.URL)
				if *shots != "" {
					b.Do(chromedp.Navigate(site.URL + address))
					b.Photograph(*shots, condition+"-"+name)
					return
				}
				b.Inspect(address)
				if name != "error" { // of which the browser speaks, too
					b.Clean(address)
				}
			})
		}
	}
	if *shots != "" || scenario.Is("pages") {
		inspectRarePages(t, parent)
	}
}

// TestLive changes a host while somebody looks: the page shows it, and leaves open what they opened, and focus where
// it was.
func TestLive(t *testing.T) {
	h := healthy()
	site := serve(t, h)
	b := open(t, browser(t), site.URL)
	b.Do(chromedp.Navigate(site.URL + "/hosts/worker-0/hardware"))
	b.Within(time.Minute, `document.querySelector('.live.on') !== null`)
	consoletest.Eval[bool](b,
		`document.querySelector('#devices details').open = true; document.querySelector('#nodes a').focus(); true`)
	<-h.followed()
	changed := machine("worker-0", "worker", 40)
	changed.Availability = api.Offline
	h.change("GET /v1/hosts/worker-0", "host", changed)
	t.Logf("a change is on the page after %s", b.Shows(time.Minute, "worker-0 is offline"))
	h.change("GET /v1/hosts/worker-0/inventory", "inventory", &api.Inventory{PCI: []api.Device{{Address: "new"}}})
	b.Within(time.Minute, `document.querySelector('#devices').innerText.includes('new')`)
	if !consoletest.Eval[bool](b,
		`document.querySelector('#devices details').open && document.activeElement.textContent === 'Change CPU sets'`) {
		t.Error("a change closed what was open, or took the focus")
	}
	b.Clean("a page that changes")
}

// TestControllerLeaves: the page says that its controller is away, goes on when it is back, and loads itself anew
// where the controller has another build.
func TestControllerLeaves(t *testing.T) {
	h := healthy()
	console := New(Config{API: h, Sessions: h, Unknown: http.NotFoundHandler(), Now: clockOfTests})
	stopping, stop := context.WithCancel(t.Context())
	site := httptest.NewUnstartedServer(console)
	site.Config.BaseContext = func(net.Listener) context.Context { return stopping }
	site.StartTLS()
	address := site.Listener.Addr().String()
	b := open(t, browser(t), site.URL)
	b.Do(chromedp.Navigate(site.URL + "/"))
	b.Within(time.Minute, `document.querySelector('.live.on') !== null`)
	consoletest.Eval[bool](b, `window.before = true`)
	stop()
	b.Within(time.Minute, `document.querySelector('#live').innerText.includes('controller is restarting')`)
	site.CloseClientConnections()
	site.Close()

	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	next := New(Config{API: h, Sessions: h, Unknown: http.NotFoundHandler(), Now: clockOfTests})
	next.files.build = "another"
	again := httptest.NewUnstartedServer(next)
	again.Listener.Close()
	again.Listener = listener
	again.StartTLS()
	t.Cleanup(func() {
		again.CloseClientConnections()
		again.Close()
	})
	b.Within(time.Minute, `window.before === undefined && document.querySelector('.live.on') !== null`)
}

// TestWithoutScript signs in, looks at a host and leaves, with scripts switched off.
func TestWithoutScript(t *testing.T) {
	site := serve(t, broken())
	b := consoletest.Open(t, browser(t), site.URL)
	b.DisableScripts()
	b.Do(chromedp.Navigate(site.URL + "/enter/good"))
	for _, step := range []struct{ click, path string }{
		{"form button", "/"}, {`//nav/a[text()="Hosts"]`, "/hosts"}, {`//a[text()="worker-0"]`, "/hosts/worker-0"},
	} {
		b.Do(chromedp.Click(step.click))
		b.Within(time.Minute, `location.pathname === '`+step.path+`' && document.readyState === 'complete'`)
	}
	b.Do(
		chromedp.WaitVisible(`//h1[contains(., "worker-0")]`),
		chromedp.Click(".menu summary"),
		chromedp.Click(`//button[text()="Sign out"]`),
		chromedp.WaitVisible(`//h1[text()="Sign in to this site"]`),
	)
}

// TestKeyboard lets a machine join by keys alone, and sees where the focus is at every step.
func TestKeyboard(t *testing.T) {
	h := broken()
	const path = "/hosts/new-9c1f03be"
	h.answers["POST /v1"+path+"/approve"] = &api.Host{}
	site := serve(t, h)
	b := open(t, browser(t), site.URL)
	b.Do(chromedp.Navigate(site.URL + path))
	b.Press("Approve")
	b.Within(time.Minute, `document.querySelector('#name') !== null`)
	b.Press("Approve new-9c1f03be")
	b.Within(time.Minute, `location.pathname === '/hosts'`)
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.calls) != 1 {
		t.Errorf("the keys made the calls %q", h.calls)
	}
}
