package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"roost/appliance/api"
	"roost/appliance/hub/hubtest"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

const (
	simulatedShops = 300
	feedsAddress   = "10.77.0.40"
	brokenTimeout  = 45 * time.Second

	feedsFile = `# every shop
applications:
  feeds:
    package: ""
    secrets:
      feeds: {database: {password: lab-only}, admin: {password: lab-only}}
`
	// uplinkRules counts the packets between the site and its hub, with their headers.
	uplinkRules = `nft 'add table ip uplink
add counter ip uplink traffic
add chain ip uplink in { type filter hook input priority -10; }
add chain ip uplink out { type filter hook output priority -10; }
add rule ip uplink in ip saddr ` + lab.Gateway + ` tcp sport 8443 counter name traffic
add rule ip uplink out ip daddr ` + lab.Gateway + ` tcp dport 8443 counter name traffic'`
	cutUplink = `nft 'add rule ip uplink in ip saddr ` + lab.Gateway + ` tcp sport 8443 drop
add rule ip uplink out ip daddr ` + lab.Gateway + ` tcp dport 8443 drop'`
)

// rollout delivers the example chart, with stand-ins for its programs, to the site and to simulated ones.
type rollout struct {
	*user
	shops *e2e.Simulation
	base  gcr.Image // has the program
}

func (u *user) applicationSteps() {
	r := &rollout{user: u}
	u.Step("prepare the example chart", r.prepare)
	u.Step(fmt.Sprint(simulatedShops, " simulated sites join"), r.simulate)
	u.Step("a campaign installs the chart", r.install)
	u.Step("two commands update it everywhere", r.update)
	u.Step("a broken chart stops at the canary, whose uplink is cut", r.breakChart)
	u.Step("the hub shows why", r.showFailure)
	u.Step("an order removes the application, but not its claim", r.remove)
}

func (r *rollout) file(elem ...string) string { return r.Path("access", filepath.Join(elem...)) }

func (r *rollout) prepare(ctx context.Context) error {
	r.AllowIdle(15 * time.Minute) // the compiler is silent
	program := r.Path("standin", "usr", "bin", "pg_isready")
	if err := e2e.Compile(ctx, ".", "./testdata/standin", program); err != nil {
		return err
	}
	layer, err := layerOf(ctx, r.Path("standin"))
	if err != nil {
		return err
	}
	r.base, err = mutate.ConfigFile(empty.Image, &gcr.ConfigFile{
		OS: "linux", Architecture: "amd64", RootFS: gcr.RootFS{Type: "layers"},
		Config: gcr.Config{Entrypoint: []string{"pg_isready"}, Env: []string{"PATH=/usr/bin"}},
	})
	if err == nil {
		r.base, err = mutate.AppendLayers(r.base, layer)
	}
	if err != nil {
		return err
	}
	example := os.DirFS(filepath.Join(r.Fixture.Source, "docs", "examples", "feeds"))
	if err := os.CopyFS(r.file("feeds"), example); err != nil {
		return err
	}
	if err := os.MkdirAll(r.file("fleet", "sites"), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(r.file("fleet", "fleet.yaml"), []byte(feedsFile), 0o600); err != nil {
		return err
	}
	const pool = "kubernetes.loadBalancerPool=" + feedsAddress + "-10.77.0.49"
	if err := r.Roost(ctx, "site", "config", "set", pool); err != nil {
		return err
	}
	return r.Roost(ctx, "fleet", "label", e2e.SiteName, "canary=true")
}

func layerOf(ctx context.Context, dir string) (gcr.Layer, error) {
	if err := e2e.Tool(ctx, "tar", "-czf", dir+".tar.gz", "-C", dir, "."); err != nil {
		return nil, err
	}
	return tarball.LayerFromFile(dir + ".tar.gz")
}

func (r *rollout) simulate(ctx context.Context) (err error) {
	r.shops, err = r.Simulate(ctx, simulatedShops, api.ReleaseRef{Name: "edge", Version: "1.0.0"})
	if err != nil {
		return err
	}
	return r.Eventually(ctx, func() error {
		return r.run(ctx, "roost fleet status", fmt.Sprint(simulatedShops+1, " connected"))
	})
}

// imageWith returns the stand-in with the text of its responses, and with further layers.
func (r *rollout) imageWith(ctx context.Context, text string, more ...gcr.Layer) (gcr.Image, error) {
	dir := r.Path("version-" + text)
	if _, err := os.Stat(dir); err != nil {
		err = errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "version"), []byte(text), 0o644))
		if err != nil {
			return nil, err
		}
	}
	layer, err := layerOf(ctx, dir)
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(r.base, append(more, layer)...)
}

// changeChart gives the chart a version and a new image, and returns the size of that image's new layer.
func (r *rollout) changeChart(ctx context.Context, version, response string) (size int64, err error) {
	layer, err := random.Layer(16<<20, types.DockerLayer)
	if err != nil {
		return 0, err
	}
	application, applicationErr := r.imageWith(ctx, response, layer)
	database, databaseErr := r.imageWith(ctx, "database")
	if err := errors.Join(applicationErr, databaseErr); err != nil {
		return 0, err
	}
	err = tarball.MultiRefWriteToFile(r.file("images.tar"), map[name.Reference]gcr.Image{
		name.MustParseReference("docker.io/miniflux/miniflux:2.2.6"): application,
		name.MustParseReference("docker.io/library/postgres:17.6"):   database,
	})
	if err == nil {
		err = r.run(ctx, "sed -i 's/^version:.*/version: "+version+"/' feeds/Chart.yaml", "")
	}
	if err != nil {
		return 0, err
	}
	return layer.Size()
}

// deliver runs the two commands of the manual.
func (r *rollout) deliver(ctx context.Context) error {
	if _, err := r.PackApplication(ctx, r.file("feeds"), "--from", r.file("images.tar"), "--push", "hub",
		"--update", r.file("fleet", "fleet.yaml")); err != nil {
		return err
	}
	return r.run(ctx, "roost fleet apply fleet --yes --soak 1s --waves 10 --parallelism 300", "application feeds: ")
}

// awaitCampaign waits until the newest campaign no longer runs.
func (r *rollout) awaitCampaign(ctx context.Context, want api.State, done int) error {
	var c api.Campaign
	err := r.Poll(ctx, 2*time.Second, func() error {
		if err := r.Query(ctx, &c, "campaign", "status"); err != nil || c.State != api.Running {
			return err
		}
		r.Progress(fmt.Sprint(c.Progress))
		return fmt.Errorf("the campaign is at %v", c.Progress)
	})
	if err == nil && (c.State != want || c.Count(api.TaskDone) != done) {
		err = fmt.Errorf("the campaign is %s at %v: %s", c.State, c.Progress, c.Reason)
	}
	return err
}

// serves checks the response at the address of the application's service.
func (r *rollout) serves(ctx context.Context, want string) error {
	client := &http.Client{Transport: &http.Transport{DialContext: r.Dial, DisableKeepAlives: true}}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+feedsAddress, nil) // the URL is valid
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err == nil && string(got) != want {
		err = fmt.Errorf("the application responds with %q, want %q", got, want)
	}
	return err
}

func (r *rollout) install(ctx context.Context) error {
	if _, err := r.changeChart(ctx, "1.0.0", "first"); err != nil {
		return err
	}
	if err := r.deliver(ctx); err != nil {
		return err
	}
	if err := r.awaitCampaign(ctx, api.Done, simulatedShops+1); err != nil {
		return err
	}
	return r.Eventually(ctx, func() error { return r.serves(ctx, "first") })
}

func (r *rollout) update(ctx context.Context) error {
	size, err := r.changeChart(ctx, "1.1.0", "second")
	if err != nil {
		return err
	}
	if err := r.Script(ctx, r.Controller, uplinkRules); err != nil {
		return err
	}
	began := time.Now()
	if err := r.deliver(ctx); err != nil {
		return err
	}
	if err := r.awaitCampaign(ctx, api.Done, simulatedShops+1); err != nil {
		return err
	}
	r.Figure(fmt.Sprint("commands from a changed chart to ", simulatedShops+1, " sites (target 2)"),
		"2, in "+e2e.Since(began))
	counter, err := r.Exec(ctx, r.Controller, "nft list counter ip uplink traffic")
	match := regexp.MustCompile(`bytes (\d+)`).FindStringSubmatch(counter)
	if match == nil {
		return errors.Join(fmt.Errorf("cannot read the counter %q", counter), err)
	}
	traffic, _ := strconv.ParseFloat(match[1], 64) // it has only digits
	ratio := traffic / float64(size)
	r.Figure("uplink bytes for a new version, by its new layer of 16 MiB (target 1.1)", fmt.Sprintf("%.3f", ratio))
	if ratio < 1 || ratio > 1.1 {
		return fmt.Errorf("%.0f bytes crossed the uplink for a layer of %d", traffic, size)
	}
	if err := r.run(ctx, "roost fleet apps", fmt.Sprint(simulatedShops+1, " ready")); err != nil {
		return err
	}
	return r.Eventually(ctx, func() error { return r.serves(ctx, "second") })
}

// awaitFeeds asks the site directly, until the application has a state.
func (r *rollout) awaitFeeds(ctx context.Context, reached func(api.Application) bool) (a api.Application, err error) {
	err = r.Poll(ctx, time.Second, func() error {
		if err := r.Query(ctx, &a, "app", "show", "feeds"); err != nil || reached(a) {
			return err
		}
		return fmt.Errorf("the application is %s: %s", a.State, a.Reason)
	})
	return a, err
}

func (r *rollout) breakChart(ctx context.Context) error {
	if _, err := r.changeChart(ctx, "1.2.0", "broken"); err != nil {
		return err
	}
	timeout := fmt.Sprintf("applications: {feeds: {timeout: %s}}\n", brokenTimeout)
	if err := os.WriteFile(r.file("fleet", "sites", e2e.SiteName+".yaml"), []byte(timeout), 0o600); err != nil {
		return err
	}
	if err := r.deliver(ctx); err != nil {
		return err
	}
	trial, err := r.awaitFeeds(ctx, func(a api.Application) bool { return a.State == api.ApplicationInstalling })
	if err != nil {
		return err
	}
	if err := r.Script(ctx, r.Controller, cutUplink); err != nil {
		return err
	}
	if _, err := r.awaitFeeds(ctx, func(a api.Application) bool {
		return a.State == api.ApplicationReady && a.Failure != nil && a.Desired.Package == a.Running.Package
	}); err != nil {
		return err
	}
	if err := r.serves(ctx, "second"); err != nil {
		return err
	}
	late := time.Since(trial.Since.Add(brokenTimeout)).Round(time.Second)
	r.Figure("from the timeout until the old version and order are back, without the uplink (target 1m)", late.String())
	if late > time.Minute {
		return fmt.Errorf("the rollback has ended %s after the timeout", late)
	}
	return r.Script(ctx, r.Controller, "nft delete table ip uplink")
}

func (r *rollout) showFailure(ctx context.Context) error {
	if err := r.awaitCampaign(ctx, api.Stopped, 0); err != nil {
		return err
	}
	reached := 1
	for _, s := range r.shops.Sites {
		if hasHadVersions(s) > 2 {
			reached++
		}
	}
	r.Figure("sites that a broken chart reaches (target 1)", fmt.Sprint(reached, " of ", simulatedShops+1))
	if reached > 1 {
		return fmt.Errorf("the broken chart has reached %d sites", reached)
	}
	if err := r.run(ctx, "roost campaign status", "application feeds has failed"); err != nil {
		return err
	}
	return r.run(ctx, "roost fleet apps feeds --select name="+e2e.SiteName, "Readiness probe failed")
}

// hasHadVersions returns the number of packages that the configuration of a simulated site has named.
func hasHadVersions(s *hubtest.Site) int {
	configs := slices.DeleteFunc(slices.Clone(s.State().Configs), func(c spec.SiteConfig) bool {
		return c.Applications == nil
	})
	return len(slices.CompactFunc(configs, func(a, b spec.SiteConfig) bool {
		return a.Applications["feeds"].Package == b.Applications["feeds"].Package
	}))
}

func (r *rollout) remove(ctx context.Context) error {
	const script = "rm fleet/sites/*; echo 'applications: {feeds: null}' >fleet/fleet.yaml; " +
		"roost fleet apply fleet --yes --soak 1s --waves 100 --parallelism 300"
	if err := r.run(ctx, script, "application feeds: is removed"); err != nil {
		return err
	}
	if err := r.awaitCampaign(ctx, api.Done, simulatedShops+1); err != nil {
		return err
	}
	r.shops.Stop()
	left, err := r.Kubectl(ctx, "", "get", "deployments,persistentvolumeclaims", "--namespace=feeds", "--output=name")
	if err == nil && strings.TrimSpace(left) != "persistentvolumeclaim/data-feeds-db-0" {
		err = fmt.Errorf("after the removal, the namespace has %q", left)
	}
	return err
}
