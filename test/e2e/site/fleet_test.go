package site

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/images"
	"roost/test/e2e"
)

const simulatedSites = 2000

// realSites are those of roost lab hub.
var realSites = []string{"direct", "proxied", "inspected"}

// TestFleet has the three sites of roost lab hub on satellite links, as the canaries of a large simulated fleet.
func TestFleet(t *testing.T) {
	f := &fleet{site: start(t, "hub/sites")}
	f.BuildEdge("2")
	f.Build("uplink", "edge-uplink")
	f.Step("start a hub and three sites, with 700 ms and 5 % loss", func(ctx context.Context) error {
		return f.MakeHub(ctx, "--delay", "700ms", "--loss", "5")
	})
	f.Step("verbs and consoles work through the hub", f.reach)
	f.makeMistakes()
	f.Step(fmt.Sprint(simulatedSites, " simulated sites join"), f.simulate)
	f.Step("a campaign updates all sites", f.update)
	f.Step("the next release cuts the uplink", f.cutUplink)
}

// fleet is the lab of a hub.
type fleet struct {
	*site
	admin     *hubclient.Client
	simulated []*hubtest.Site
}

// eachSite calls check for all real sites at once.
func eachSite(check func(name string) error) error {
	errs := make([]error, len(realSites))
	var running sync.WaitGroup
	for i, name := range realSites {
		running.Go(func() {
			if err := check(name); err != nil {
				errs[i] = fmt.Errorf("site %s: %w", name, err)
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func (f *fleet) reach(ctx context.Context) error {
	for i, want := range map[int]string{1: "method=CONNECT", 2: "path=/link"} {
		if log, err := os.ReadFile(f.Lab.Sites()[i].Path("uplink.log")); !strings.Contains(string(log), want) {
			return errors.Join(fmt.Errorf("the proxy of site %s has not logged %s", realSites[i], want), err)
		}
	}
	return eachSite(func(name string) error {
		began := time.Now()
		if err := f.Roost(ctx, "host", "list", "--site", "hub:"+name); err != nil {
			return err
		}
		f.Figure("roost host list at site "+name, e2e.Since(began))
		if err := f.Query(ctx, new(any), "fleet", "label", name, "canary=true"); err != nil {
			return err
		}
		return f.openConsole(ctx, name)
	})
}

// openConsole signs in, and loads the list of hosts.
func (f *fleet) openConsole(ctx context.Context, name string) error {
	cmd := f.Command(ctx, "console", "--site", "hub:"+name, "-o", "json")
	cmd.Stderr = f.Out
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := f.Lab.Start(cmd); err != nil {
		return err
	}
	defer func() { cmd.Process.Signal(syscall.SIGTERM); cmd.Wait() }()
	var printed struct{ URL string }
	if err := json.NewDecoder(out).Decode(&printed); err != nil {
		return fmt.Errorf("cannot read the link to the console: %w", err)
	}
	address, err := url.Parse(printed.URL)
	if err != nil {
		return err
	}
	jar, _ := cookiejar.New(nil) // it never fails
	browser := &http.Client{Jar: jar, Timeout: 2 * time.Minute, Transport: &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return f.Dial(ctx, network, "127.0.0.1:"+address.Port())
		},
	}}
	defer browser.CloseIdleConnections()
	response, err := browser.PostForm(printed.URL, nil)
	if err == nil {
		response.Body.Close()
		response, err = browser.Get("http://" + address.Host + "/hosts")
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK || !strings.Contains(string(page), "/hosts/controller-0") {
		return fmt.Errorf("the console responds with %s: %s", response.Status, page)
	}
	return err
}

// simulate admits sites that run release 1, with the key of the lab's admin.
func (f *fleet) simulate(ctx context.Context) error {
	first := api.ReleaseRef{Digest: images.Digest(f.Digest("1")), Name: "edge", Version: "1.0.0"}
	shops, err := f.Simulate(ctx, simulatedSites, first)
	if err != nil {
		return err
	}
	f.admin = shops.Admin
	f.simulated = shops.Sites
	return f.awaitAll(ctx, "state=connected")
}

// awaitAll waits until the hub lists all sites for a selector.
func (f *fleet) awaitAll(ctx context.Context, selector string) error {
	return f.Eventually(ctx, func() error {
		page, err := hubclient.Get[api.HubPage[struct{}]](ctx, f.admin,
			"/v1/sites?limit=1&select="+url.QueryEscape(selector))
		if err == nil && page.Found != simulatedSites+len(realSites) {
			err = fmt.Errorf("%d sites have %s", page.Found, selector)
		}
		return err
	})
}

// campaign starts a campaign, and returns it when it no longer runs and no site is under way.
func (f *fleet) campaign(ctx context.Context, args ...string) (c api.Campaign, err error) {
	if err := f.Roost(ctx, append([]string{"campaign", "start"}, args...)...); err != nil {
		return c, err
	}
	shown := ""
	err = f.Poll(ctx, 2*time.Second, func() (err error) {
		c, err = hubclient.Get[api.Campaign](ctx, f.admin, "/v1/campaigns/latest")
		if err != nil {
			return err
		}
		if state := fmt.Sprintln("     ", c.State, c.Progress); state != shown {
			shown = state
			io.WriteString(f.Output(), state)
		}
		if c.State == api.Running || c.Count(api.TaskUpdating, api.TaskSoaking) > 0 {
			return errors.New(shown)
		}
		return nil
	})
	if err != nil {
		return c, err
	}
	return c, f.Roost(ctx, "campaign", "status")
}

// complete runs a campaign that must succeed at n sites.
func (f *fleet) complete(ctx context.Context, n int, args ...string) error {
	c, err := f.campaign(ctx, args...)
	if err == nil && (c.State != api.Done || c.Count(api.TaskDone) != n) {
		err = fmt.Errorf("the campaign is %s at %d sites: %s", c.State, c.Count(api.TaskDone), c.Reason)
	}
	return err
}

func (f *fleet) update(ctx context.Context) error {
	if err := f.pushToHub(ctx, "2"); err != nil {
		return err
	}
	err := f.complete(ctx, simulatedSites+len(realSites), "2.0.0", "--waves", "100", "--soak", "30s",
		"--parallelism", "2000")
	if err != nil {
		return err
	}
	return f.checkRelease2(ctx)
}

// cutUplink has all real sites try a release that cannot reach the hub. No other site may try it.
func (f *fleet) cutUplink(ctx context.Context) error {
	const version = "3.5.0"
	if err := f.pushToHub(ctx, "uplink"); err != nil {
		return err
	}
	// Otherwise the first failure could stop the campaign while a canary is still downloading.
	if err := f.complete(ctx, len(realSites), version, "--select", "group=lab", "--stage-only"); err != nil {
		return err
	}
	c, err := f.campaign(ctx, version)
	if err != nil {
		return err
	}
	failed := 0
	for _, failure := range c.Failures {
		if strings.Contains(failure.Reason, "hub:link") {
			failed += failure.Count
		}
	}
	if c.State != api.Stopped || failed != len(realSites) {
		return fmt.Errorf("the campaign is %s, with the failures %+v", c.State, c.Failures)
	}
	if err := f.checkRelease2(ctx); err != nil {
		return err
	}
	return f.Roost(ctx, "campaign", "abort", c.ID)
}

// checkRelease2 checks that the sites and the hub agree that all sites run release 2, and that the simulated ones have
// tried no other.
func (f *fleet) checkRelease2(ctx context.Context) error {
	for _, s := range f.simulated {
		if updates := s.State().Updates; len(updates) != 1 {
			return fmt.Errorf("site %s has had %d updates, want 1", s.Name, len(updates))
		}
	}
	if err := f.awaitAll(ctx, "state=connected,version=2.0.0"); err != nil {
		return err
	}
	return eachSite(func(name string) error {
		return f.Eventually(ctx, func() error {
			var hosts []api.Host
			if err := f.Query(ctx, &hosts, "host", "list", "--site", "hub:"+name); err != nil || len(hosts) != 1 {
				return errors.Join(fmt.Errorf("it lists %d hosts", len(hosts)), err)
			}
			return f.Runs("2")(&hosts[0])
		})
	})
}
