package allinone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"go.yaml.in/yaml/v3"

	"roost/appliance/api"
	"roost/test/e2e"
	"roost/test/scenario"
)

const (
	feedsPool     = "10.77.0.40-10.77.0.49"
	feedsAddress  = "10.77.0.41" // the ingress has the first one
	feedsPassword = "lab-only"
)

// feeds is the application of docs/workloads/application.md: Miniflux with PostgreSQL.
type feeds struct {
	*e2e.Site
	categories []string // that it has stored
}

func (f *feeds) chart(elem ...string) string {
	return filepath.Join(f.Fixture.Source, "docs", "examples", "feeds", filepath.Join(elem...))
}

func (f *feeds) values() (values map[string]any, err error) {
	text, err := os.ReadFile(f.chart("values.yaml"))
	if err == nil {
		err = yaml.Unmarshal(text, &values)
	}
	return values, err
}

// saveImages writes an archive with both programs, under the names that the chart uses.
func (f *feeds) saveImages(ctx context.Context) error {
	f.AllowIdle(15 * time.Minute) // the compiler is silent
	values, err := f.values()
	if err != nil {
		return err
	}
	module := filepath.Join(f.Fixture.Source, "test", "tools", "miniflux")
	if err := e2e.Compile(ctx, module, "miniflux.app/v2", f.Path("miniflux")); err != nil {
		return err
	}
	unpacked, err := scenario.FindPrograms("postgresql")
	if err != nil {
		return err
	}
	if err := e2e.Tool(ctx, "sh", "testdata/layers.sh", f.Path("layers"), f.Path("miniflux"), unpacked); err != nil {
		return err
	}
	application, err := newImage(f.Path("layers", "miniflux.tar.gz"), "/usr/bin/miniflux")
	if err != nil {
		return err
	}
	database, err := newImage(f.Path("layers", "postgres.tar.gz"), "/entrypoint")
	if err != nil {
		return err
	}
	applicationTag, applicationErr := name.NewTag(values["image"].(string))
	databaseTag, databaseErr := name.NewTag(values["database"].(map[string]any)["image"].(string))
	if err := errors.Join(applicationErr, databaseErr); err != nil {
		return err
	}
	return tarball.MultiWriteToFile(f.Path("images.tar"),
		map[name.Tag]gcr.Image{applicationTag: application, databaseTag: database})
}

func newImage(layerFile, entrypoint string) (gcr.Image, error) {
	layer, err := tarball.LayerFromFile(layerFile)
	if err != nil {
		return nil, err
	}
	base, err := mutate.ConfigFile(empty.Image, &gcr.ConfigFile{
		OS: "linux", Architecture: "amd64", RootFS: gcr.RootFS{Type: "layers"},
		Config: gcr.Config{Entrypoint: []string{entrypoint}, Env: []string{"PATH=/usr/bin"}},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, layer)
}

// install packs the chart, and configures it. No copy of the images remains outside the site.
func (f *feeds) install(ctx context.Context) error {
	ref, err := f.PackApplication(ctx, f.chart(), "--from", f.Path("images.tar"), "--push", "site")
	if err != nil {
		return err
	}
	settings := fmt.Sprintf(`{kubernetes: {loadBalancerPool: %s}, applications: {feeds: {package: %q, timeout: 15m,
  secrets: {feeds: {database: {password: for-postgres}, admin: {password: %s}}}}}}`, feedsPool, ref, feedsPassword)
	if err := os.WriteFile(f.Path("feeds.yaml"), []byte(settings), 0o600); err != nil {
		return err
	}
	if err := f.Roost(ctx, "site", "config", "--file", f.Path("feeds.yaml")); err != nil {
		return err
	}
	if err := f.Roost(ctx, "app", "show", "feeds", "--wait"); err != nil {
		return err
	}
	if err := os.Remove(f.Path("images.tar")); err != nil {
		return err
	}
	return os.RemoveAll(f.Path("layers"))
}

// call sends a request to the categories of Miniflux's API, at the address of its service.
func (f *feeds) call(ctx context.Context, method, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+feedsAddress+"/v1/categories",
		strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.SetBasicAuth("admin", feedsPassword)
	client := http.Client{
		Timeout: time.Minute, Transport: &http.Transport{DialContext: f.Dial, DisableKeepAlives: true},
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("the application responds with %s: %s", response.Status, text)
	}
	return string(text), err
}

// check waits until the application responds, which must be with all its data.
func (f *feeds) check(ctx context.Context) error {
	var stored string
	err := f.Poll(ctx, 3*time.Second, func() (err error) {
		stored, err = f.call(ctx, http.MethodGet, "")
		return err
	})
	if strings.Contains(stored, mistake) {
		return fmt.Errorf("the application still has a later write: %s", stored)
	}
	for _, title := range f.categories {
		if !strings.Contains(stored, `"`+title+`"`) {
			return cmp.Or(err, fmt.Errorf("the application has %s, want the category %s", stored, title))
		}
	}
	return err
}

// write adds a category to the database.
func (f *feeds) write(ctx context.Context) error {
	if err := f.check(ctx); err != nil {
		return err
	}
	title := fmt.Sprint("Offers ", len(f.categories)+1)
	f.categories = append(f.categories, title)
	_, err := f.call(ctx, http.MethodPost, `{"title": "`+title+`"}`)
	return err
}

const mistake = "A mistake"

// writeMistake adds a category that a restore must discard.
func (f *feeds) writeMistake(ctx context.Context) error {
	_, err := f.call(ctx, http.MethodPost, `{"title": "`+mistake+`"}`)
	return err
}

// restoreSnapshots keeps the writes before an upgrade, and discards those after it.
func (f *feeds) restoreSnapshots(ctx context.Context) error {
	if err := f.write(ctx); err != nil {
		return err
	}
	if err := f.Roost(ctx, "site", "config", "set", "applications.feeds.values.note=upgraded"); err != nil {
		return err
	}
	if err := f.Roost(ctx, "app", "show", "feeds", "--wait"); err != nil {
		return err
	}
	if err := f.writeMistake(ctx); err != nil {
		return err
	}
	var status api.Application
	if err := f.Query(ctx, &status, "app", "show", "feeds"); err != nil || len(status.Snapshots) != 1 {
		return cmp.Or(err, fmt.Errorf("the snapshots are %+v, want one", status.Snapshots))
	}
	began := time.Now()
	if err := f.Roost(ctx, "app", "restore", "feeds", status.Snapshots[0].ID, "--yes", "--wait"); err != nil {
		return err
	}
	if err := f.check(ctx); err != nil {
		return err
	}
	f.Figure("return of the application to its snapshots", e2e.Since(began))
	volumes, err := f.Kubectl(ctx, "", "get", "persistentvolumeclaims", "--namespace=feeds", "--output=name")
	if err == nil && strings.TrimSpace(volumes) != "persistentvolumeclaim/data-feeds-db-0" {
		err = fmt.Errorf("the application has the claims %s", volumes)
	}
	return err
}
