package site

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"roost/appliance/component/registry/pack/packtest"
	"roost/appliance/linux/linuxtest"
)

// TestPackage packs a chart with the real verbs and Helm, and sends it to a site and to a hub.
func TestPackage(t *testing.T) {
	t.Setenv("PATH", filepath.Dir(packtest.Helm(t))+string(os.PathListSeparator)+os.Getenv("PATH"))
	m := &member{refusing: newRefusing(t), hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.saveContext()
	m.as("ann")
	m.writeChart()
	const pack = "app pack $/till --from $/till.tar"
	m.run("! "+pack, "want --out FILE")
	m.run("! "+pack+" --out $/till.tar", "a package")
	m.run("! "+pack+" --push site --update $/till/site.yaml", ".helmignore")
	m.run(pack+" --out $/till.package", "apps.example/till:2 (", "till@sha256:")
	m.run("! app push $/till.package", "registry is off")
	m.run("! app push $/till.tar", "not an OCI layout")

	m.run("site config set kubernetes.siteRegistry.quota=1MiB --yes")
	m.until("registry list", "of 1 MiB")
	m.run("operator add rita --role reader --file $/rita.json")
	m.run("operator add bob --role operator --file $/bob.json")
	m.run("! app push $/till.package --site $/rita.json", "needs the role operator")
	m.run("app push $/till.package --limit-rate 100Mbit --site $/bob.json", "The site has till 1.0.0.")
	m.run("registry list", "apps.example/till@sha256:", "roost.invalid/packages/till@sha256:", "package")
	m.run("audit", "operator/bob", "push package", "package/till@sha256:")
	m.writeChart()
	m.run("! "+pack+" --push site --update $/site.yaml", "the site's registry has no space")
	if m.hasUpdatedEntry() {
		t.Error("the file names a package that was not sent")
	}

	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	m.startHub()
	m.run("app push $/till.package --to hub", "The hub has till 1.0.0.")
	m.run(pack+" --push hub --update $/site.yaml", "The hub has till 1.0.0.", "Set the package of till")
	if !m.hasUpdatedEntry() {
		t.Error("the file does not name the package")
	}
	m.run(pack+" --push hub --update $/site.yaml", "nothing changed")
	m.run("site join --group shops")
	m.until("host list --site hub:lab", "worker-0")
	m.run("app push $/till.package --site hub:lab", "The site has till 1.0.0.")
}

// writeChart writes a chart, an archive with a new image of 600 KiB, and a configuration beside and in the chart.
func (m *member) writeChart() {
	m.check(os.MkdirAll(filepath.Join(m.dir, "till", "templates"), 0o700))
	m.write("till/Chart.yaml", "{apiVersion: v2, name: till, version: 1.0.0}")
	m.write("till/templates/pod.yaml", "{apiVersion: v1, kind: Pod, spec: {containers: [{image: 'apps.example/till:2'}]}}")
	m.write("till/site.yaml", "applications: {till: {package: ''}}")
	m.write("site.yaml", "applications: {till: {package: ''}}")
	layer, err := random.Layer(600<<10, "application/vnd.docker.image.rootfs.diff.tar.gzip")
	m.check(err)
	base, err := random.Image(0, 0)
	m.check(err)
	base, err = mutate.ConfigFile(base, &gcr.ConfigFile{OS: "linux", Architecture: "amd64"})
	m.check(err)
	image, err := mutate.AppendLayers(base, layer)
	m.check(err)
	tag := name.MustParseReference("apps.example/till:2")
	m.check(tarball.WriteToFile(filepath.Join(m.dir, "till.tar"), tag, image))
}

func (m *member) hasUpdatedEntry() bool {
	text, err := os.ReadFile(filepath.Join(m.dir, "site.yaml"))
	m.check(err)
	return strings.Contains(string(text), "till@sha256:")
}
