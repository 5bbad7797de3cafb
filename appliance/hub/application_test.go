package hub_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack/packtest"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/spec"
)

const (
	brokenChart = "6.6.6"
	applyFiles  = "fleet apply . --yes --soak 1s"
)

// pushChart gives the hub a version of the package feeds, and returns its reference.
func (f *fixture) pushChart(version string) string {
	f.t.Helper()
	p := packtest.New(f.t, packtest.Spec{Version: version})
	check(f.t, p.Push(f.t.Context(), f.depot()))
	return p.Ref().String()
}

func feedsFile(ref string) string { return "applications:\n  feeds:\n    package: " + ref + "\n" }

func breakChart(s *hubtest.Site, version string, fault hubtest.Fault) {
	s.With(func(s *hubtest.State) { s.ChartFaults = map[string]hubtest.Fault{version: fault} })
}

func hasHadPackage(s *hubtest.Site, ref string) bool {
	return slices.ContainsFunc(s.State().Configs, func(c spec.SiteConfig) bool {
		return c.Applications["feeds"].Package == ref
	})
}

// awaitVersion waits until the hub counts n sites with a running version of feeds in a state.
func (f *fixture) awaitVersion(chart string, state api.ApplicationState, n int) {
	f.t.Helper()
	await(f.t, fmt.Sprint(n, " sites with ", chart), func() (any, bool) {
		counts := get[api.HubPage[api.ApplicationCount]](f, "/v1/applications").Items
		return counts, slices.ContainsFunc(counts, func(c api.ApplicationCount) bool {
			return c.Running != nil && c.Running.Chart == chart && c.States[state] == n
		})
	})
}

// awaitReason waits until the first site of the newest campaign has a reason.
func (f *fixture) awaitReason(text string) {
	f.t.Helper()
	await(f.t, "reason "+text, func() (any, bool) {
		steps := f.steps()
		return steps, strings.Contains(steps[0].Reason, text)
	})
}

// abortAfterFailure ends the newest campaign, and waits until a new order gets a later serial, which counts seconds.
func (f *fixture) abortAfterFailure() {
	f.t.Helper()
	failed := time.Now().Unix()
	f.roost("campaign abort latest")
	await(f.t, "next serial", func() (any, bool) { return failed, time.Now().Unix() > failed+1 })
}

func awaitOrder(t *testing.T, s *hubtest.Site, state api.TaskState) *fleet.Task {
	t.Helper()
	return await(t, "order that is "+string(state), func() (*fleet.Task, bool) {
		task := s.Record().Configure
		return task, task != nil && task.State == state
	})
}

// TestApplicationInLargeFleet: a good chart reaches all sites, also one that was off, and a broken one only the canary.
func TestApplicationInLargeFleet(t *testing.T) {
	const n = 301
	f := startHub(t, "")
	f.logIn()
	canary := f.sites("canaries", 1)[0]
	f.canary(canary)
	f.Timing.Poll = 3 * time.Second // saves CPU time
	sites := append(f.sites("shops", n-1), canary)
	for _, s := range sites {
		breakChart(s, brokenChart, "probe")
	}
	late := sites[0]
	late.Stop()
	f.awaitSites("state=silent", 1)

	write(t, "fleet.yaml", feedsFile(f.pushChart("1.0.0")))
	f.roost(applyFiles+" --waves 10 --wait", "application feeds: 1.0.0 (")
	f.awaitVersion("1.0.0", api.ApplicationReady, n-1)
	late.Start()
	f.awaitVersion("1.0.0", api.ApplicationReady, n)

	broken := f.pushChart(brokenChart)
	write(t, "fleet.yaml", feedsFile(broken))
	f.roost("! "+applyFiles+" --wait", "application feeds: 1.0.0 (", ") → 6.6.6 (",
		"canary canaries-0: application feeds has failed: it was not ready within 5m")
	f.awaitVersion("1.0.0", api.ApplicationRolledBack, 1)
	f.roost("fleet apps", "1 rolled-back, 300 ready")
	reached := slices.DeleteFunc(slices.Clone(sites), func(s *hubtest.Site) bool { return !hasHadPackage(s, broken) })
	if len(reached) != 1 || present(canary).Applications["feeds"].Package == broken {
		t.Errorf("the broken chart has reached %d sites, and the canary has %+v", len(reached), present(canary))
	}
}

// TestApplicationFailsWithoutHub rolls an order back while the hub is down, and across a failover.
func TestApplicationFailsWithoutHub(t *testing.T) {
	const markup = `<img src=x onerror="alert(1)">`
	f := startHub(t, "")
	f.logIn()
	site := f.sites("shops", 1)[0]
	good := f.pushChart("1.0.0")
	write(t, "fleet.yaml", feedsFile(good))
	f.roost(applyFiles + " --wait")

	breakChart(site, brokenChart, hubtest.Hangs)
	write(t, "fleet.yaml", "ntp: [new.example]\n"+feedsFile(f.pushChart(brokenChart)))
	f.roost(applyFiles)
	f.awaitReason("application feeds is installing")
	f.stop()
	site.Stop()
	breakChart(site, brokenChart, markup)
	site.Start()
	awaitOrder(t, site, api.TaskFailed)
	if c := present(site); c.NTP != nil || c.Applications["feeds"].Package != good {
		t.Fatalf("after the rollback, the site has %+v", c)
	}
	revisions := len(site.State().Configs)

	f.start()
	f.awaitState(api.Stopped)
	f.awaitVersion("1.0.0", api.ApplicationRolledBack, 1)
	f.roost("fleet apps feeds", "rolled-back", "6.6.6 (", "shops-0: it was not ready", "  pod/web: Unhealthy: <img")
	f.roost("fleet show shops-0", "application feeds")
	f.roost("! fleet apps till", "cannot find application")
	b := f.signIn(f.admin)
	b.open("GET", "/applications?select=shops", 200, "1 rolled-back", "1.0.0 (")
	for _, path := range []string{"/applications/feeds", "/sites/shops-0"} {
		if text := b.open("GET", path, 200, "6.6.6 (", "Unhealthy: &lt;img"); strings.Contains(text, "<img") {
			t.Errorf("%s has markup of a site", path)
		}
	}
	stranger := f.person("bob", "reader", "mills")
	for _, path := range []string{"/v1/applications", "/v1/applications/feeds/sites"} {
		if page := must(hubclient.Get[api.HubPage[any]](t.Context(), stranger, path)); page.Found > 0 {
			t.Errorf("a reader of another group gets %+v", page)
		}
	}
	if len(site.State().Configs) != revisions {
		t.Error("the site has tried the order again")
	}
}

// TestOutageKeepsApplication: an order that cannot have cut the uplink passes its trial without the hub.
func TestOutageKeepsApplication(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	f.Timing.Deadline = time.Millisecond
	site := f.sites("shops", 1)[0]
	site.With(func(s *hubtest.State) {
		s.Blocked = func(c *spec.SiteConfig) bool { return c.Applications != nil }
	})
	ref := f.pushChart("1.0.0")
	write(t, "fleet.yaml", feedsFile(ref)+"    clusterWide: true\n")
	f.roost("! "+applyFiles+" --wait", "could not reach the hub")
	f.abortAfterFailure()
	write(t, "fleet.yaml", feedsFile(ref))
	f.roost(applyFiles+" --wait", "1 done")
}

// TestFirstInstallationFails shows the events of an application that the site no longer has.
func TestFirstInstallationFails(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	site := f.sites("shops", 1)[0]
	breakChart(site, brokenChart, "probe")
	broken := f.pushChart(brokenChart)
	write(t, "fleet.yaml", feedsFile(broken))
	f.roost("! "+applyFiles+" --wait", "application feeds has failed")
	f.roost("fleet apps feeds", "failed", "Unhealthy: probe")
	f.abortAfterFailure()

	// The site's own operator tries it, too. It fails no other order, but the site is no canary for it.
	edit(site, func(c *spec.SiteConfig) { c.Applications = map[string]spec.Application{"feeds": {Package: broken}} })
	write(t, "fleet.yaml", "ntp: [a.example]\n")
	f.roost(applyFiles+" --wait", "1 done")
	write(t, "fleet.yaml", "ntp: [a.example]\n"+feedsFile(broken))
	f.roost("! "+applyFiles+" --wait", "application feeds has failed")
}

// TestApplicationWaits has an order wait for its package, for room, and for the update window.
func TestApplicationWaits(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	site := f.sites("shops", 1)[0]
	day := strings.ToLower(time.Now().UTC().AddDate(0, 0, 3).Format("Mon"))
	window := "updates: {window: {days: [" + day + "], from: '01:00', to: '02:00'}}\n"
	write(t, "fleet.yaml", window)
	f.roost(applyFiles+" --wait", "1 done")

	write(t, "fleet.yaml", window+feedsFile(packtest.New(t, packtest.Spec{}).Ref().String()))
	f.roost("! "+applyFiles, "the hub does not have the package feeds@sha256:", "roost app push")
	f.roost(applyFiles+" --skip-validation", "begins in the site's update window")
	f.awaitReason("the hub does not have the package")
	site.With(func(s *hubtest.State) { s.RegistryFull = true })
	f.pushChart("1.0.0")
	f.awaitReason("registry is full")
	site.With(func(s *hubtest.State) { s.RegistryFull = false })
	f.awaitReason("the update window opens at")
	if state := site.State(); len(state.Packages) != 1 || present(site).Applications != nil {
		t.Fatalf("before its window, the site has %+v", state)
	}
	f.roost(applyFiles, "has this order")
	f.roost(applyFiles+" --now --wait", "Aborted campaign", "1 done")
	f.roost(applyFiles+" --now", "No site needs an order")
}

// TestChangeDuringApplicationTrial: the site keeps the change of its operator, and reports that.
func TestChangeDuringApplicationTrial(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	site := f.sites("shops", 1)[0]
	breakChart(site, brokenChart, hubtest.Hangs)
	write(t, "fleet.yaml", feedsFile(f.pushChart(brokenChart)))
	f.roost(applyFiles)
	f.awaitReason("application feeds is installing")
	edit(site, func(c *spec.SiteConfig) { c.NTP = []string{"own.example"} })
	breakChart(site, brokenChart, "probe")
	f.awaitReason("the order was not rolled back")
}

// TestOrderCannotMakeRoom: an order that raises the quota for its own package fails at once.
func TestOrderCannotMakeRoom(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	f.sites("shops", 1)[0].With(func(s *hubtest.State) { s.RegistryFull = true })
	write(t, "fleet.yaml", "kubernetes: {siteRegistry: {quota: 50GiB}}\n"+feedsFile(f.pushChart("1.0.0")))
	f.roost("! "+applyFiles+" --wait", "change them with an earlier order")
}

// TestApplicationSettings has values for each site, sealed secrets, drift, and a removal.
func TestApplicationSettings(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	sites := f.sites("shops", 2)
	base := feedsFile(f.pushChart("1.0.0")) + "    values: {replicas: 1, id: 9007199254740993, ports: {'80': http}}\n"
	write(t, "fleet.yaml", base+"    secrets: {feeds: {admin: {password: first-secret}}}\n")
	write(t, "groups/shops.yaml", "applications: {feeds: {values: {replicas: 2, title: Shop}}}\n")
	write(t, "sites/shops-1.yaml", "applications: {feeds: {values: {title: Berlin}}}\n")
	plan := f.roost(applyFiles+" --wait", "wave 1     1 done")
	for i, title := range []string{"Shop", "Berlin"} {
		entry := present(sites[i]).Applications["feeds"]
		want := `{"id":9007199254740993,"ports":{"80":"http"},"replicas":2,"title":"` + title + `"}`
		values := string(must(json.Marshal(entry.Values)))
		if values != want || entry.Secrets["feeds"]["admin"].Password != "first-secret" {
			t.Errorf("site %d has %+v", i, entry)
		}
		shown := get[api.FleetSite](f, "/v1/sites/"+sites[i].Name)
		if strings.Contains(plan+string(shown.Documents.Order.Document), "first-secret") {
			t.Error("the plan or the hub has the secret")
		}
	}
	f.roost(applyFiles, "No site needs an order")

	// A change of only a secret is one of the application, so its trial judges that.
	write(t, "fleet.yaml", base+"    secrets: {feeds: {admin: {password: second-secret}}}\n")
	f.roost(applyFiles+" --wait", "wave 1     1 done")
	if task := sites[0].Record().Configure; !slices.Equal(task.Applications, []string{"feeds"}) {
		t.Errorf("the trial of a new secret was %+v", task)
	}

	edit(sites[0], func(c *spec.SiteConfig) {
		entry := c.Applications["feeds"]
		entry.Values = nil
		c.Applications = map[string]spec.Application{"feeds": entry}
	})
	await(t, "drift", func() (any, bool) {
		drift := get[api.FleetSite](f, "/v1/sites/shops-0").Drift
		return drift, slices.Contains(drift, "applications.feeds.values.replicas")
	})

	check(t, os.RemoveAll("groups"))
	check(t, os.RemoveAll("sites"))
	write(t, "fleet.yaml", "{}\n")
	f.roost("fleet apply . --dry-run", "application feeds: no longer owned; it keeps running")
	write(t, "fleet.yaml", "applications: null\n")
	f.roost("! "+applyFiles, "write NAME: null for each one")
	write(t, "fleet.yaml", "applications: {feeds: null}\n")
	f.roost("! fleet apply .", "application feeds: is removed where it runs", "nothing was changed")
	f.roost(applyFiles+" --overwrite --wait", "wave 1     1 done")
	if len(present(sites[0]).Applications)+len(present(sites[1]).Applications) > 0 {
		t.Error("a site still has the application")
	}
	f.roost(applyFiles, "No site needs an order")
}

// TestApplicationOnStick also has an order that would remove an application without naming it.
func TestApplicationOnStick(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	site := f.sites("ships", 1)[0]
	site.Stop()
	p := packtest.New(t, packtest.Spec{})
	write(t, "fleet/fleet.yaml", feedsFile(p.Ref().String()))
	f.roost("fleet apply fleet --yes --out stick", "needs the package "+p.Ref().String())
	var d api.FleetDocuments
	check(t, json.Unmarshal(must(os.ReadFile("stick/ships-0.order")), &d))
	_, err := site.Manager.ApplyOrder(t.Context(), fleet.Actor{}, &d)
	if err == nil || !strings.Contains(err.Error(), p.Ref().String()) || present(site).Applications != nil {
		t.Fatalf("without the package, the order has the result %v", err)
	}
	site.AddPackage(p.Package)
	must(site.Manager.ApplyOrder(t.Context(), fleet.Actor{}, &d))

	order := charter.Content[api.SiteOrder](d.Order)
	order.Version.Serial++
	order.Config = json.RawMessage(`{"applications": null}`)
	d.Order = must(charter.Sign(&order, f.Admin))
	_, err = site.Manager.ApplyOrder(t.Context(), fleet.Actor{}, &d)
	if !api.Invalid.In(err) || !hasHadPackage(site, p.Ref().String()) || present(site).Applications == nil {
		t.Errorf("the removal of all applications has the result %v", err)
	}
}

// TestRestoredSiteCopiesPackage: a site that has its configuration, but not its data, gets the package from the hub.
func TestRestoredSiteCopiesPackage(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	entry := spec.Application{Package: f.pushChart("1.0.0")}
	site := f.sites("shops", 1)[0]
	edit(site, func(c *spec.SiteConfig) { c.Applications = map[string]spec.Application{"feeds": entry} })
	f.awaitVersion("1.0.0", api.ApplicationReady, 1)
}

// TestApplicationAtRelease04 has a site whose report is that of release 0.4.
func TestApplicationAtRelease04(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	old := f.site("old", "shops")
	var report api.FleetReport
	check(t, json.Unmarshal(must(old.Manager.Report(t.Context())), &report))
	report.SealedURLs = false
	check(t, f.asSite(old).Do(t.Context(), http.MethodPut, "/v1/link/report", report, nil))

	write(t, "fleet/fleet.yaml", "ntp: [a.example]\n"+feedsFile(f.pushChart("1.0.0")))
	f.roost("fleet apply fleet --dry-run", "old:\n  skipped, because Roost 0.4 cannot run applications")
	write(t, "fleet/sites/old.yaml", "applications: {feeds: null}\n")
	f.roost("fleet apply fleet --yes --out stick")
	var d api.FleetDocuments
	check(t, json.Unmarshal(must(os.ReadFile("stick/old.order")), &d))
	if config := string(charter.Content[api.SiteOrder](d.Order).Config); config != `{"ntp":["a.example"]}` {
		t.Errorf("release 0.4 gets the order %s", config)
	}
}
