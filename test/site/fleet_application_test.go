package site

import (
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/component/registry/pack/packtest"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/trust"
	"roost/images/depot"
)

// TestRefusedApplicationOrder has a site without Kubernetes, and then one without Helm.
func TestRefusedApplicationOrder(t *testing.T) {
	m := &member{refusing: newRefusing(t), hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.saveContext()
	m.as("ann")
	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	m.startHub()
	m.run("site join --group shops")
	m.until("host list --site hub:lab", "worker-0")
	p := packtest.New(t, packtest.Spec{Name: "till"})
	m.pushToHub(p)

	const apply = "fleet apply $/fleet --yes"
	m.write("fleet/fleet.yaml", "applications: {till: {package: '"+p.Ref().String()+"'}}\n")
	m.run("! "+apply, "lab refuses its order", "it needs Kubernetes")
	m.run("site config set kubernetes.siteRegistry.quota=1MiB --yes")
	m.run("! "+apply, "lab refuses its order", "has no Helm")
	m.run("fleet apply $/fleet --yes --skip-validation --out $/stick", "needs the package till@sha256:")
	m.run("! site order $/stick/lab.order", "has no Helm")
}

// pushToHub sends a package as ann.
func (m *member) pushToHub(p packtest.Package) {
	login, err := hubclient.Load()
	m.check(err)
	text, err := os.ReadFile(filepath.Join(m.dir, "ann", "roost", "operator.key"))
	m.check(err)
	key, err := trust.ParseKey(text)
	m.check(err)
	hub, _, err := hubclient.Connect(m.ctx, login, key, link.Route{})
	m.check(err)
	defer hub.Close()
	to, err := depot.Open(m.ctx, "docker://"+link.Host, depot.Options{Transport: hub.Transport()})
	m.check(err)
	m.check(p.Push(m.ctx, to))
}
