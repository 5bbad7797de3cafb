package console

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// addPackages gives the releases their packages. Of these, 2.2.0 upgrades twelve and adds one.
func (h *harbour) addPackages() {
	names := strings.Fields("ca-certificates containerd curl libcurl4t64 libssl3t64 libsystemd0 linux-image-amd64 " +
		"openssh-server openssl systemd tzdata udev")
	for n, version := range []string{"2.0.0", "2.1.0", "2.2.0"} {
		list := []api.ReleasePackage{{Name: "bash", Version: "5.2.37-2", Source: "bash"}}
		for i, name := range names {
			version := fmt.Sprintf("%d.%d.1-1+deb13u%d", 1+i%7, 3*i%10, n)
			list = append(list, api.ReleasePackage{Name: name, Version: version, Source: name})
		}
		if version == "2.2.0" {
			list = append(list, api.ReleasePackage{Name: "z<img src=x>", Version: "1"})
		}
		path := "GET /v1/releases/" + string(release(version).Digest) + "/packages"
		h.answers[path] = &api.List[api.ReleasePackage]{Items: list}
	}
}

func TestIdleUpdatePage(t *testing.T) {
	h := healthy()
	c := h.answers["GET /v1/site/config"].(*spec.SiteConfig)
	contains(t, textOf(h, "/updates"), "kubernetes-ceph 2.1.0 on 3 hosts", "No window: an update starts at once",
		"kubernetes-ceph 2.2.0 is available", "It changes 13 packages of 2.1.0",
		"containerd upgraded 2.3.1-1&#43;deb13u1 2.3.1-1&#43;deb13u2", "3 more packages", "z&lt;img src=x&gt; added")
	c.Updates = &spec.Updates{Window: &spec.Window{Days: []string{"sat"}, From: "22:00", To: "02:00"}}
	contains(t, textOf(h, "/updates"), "Opens on Sat 26 Dec at 22:00 UTC, in 6 days", "Window on sat, from 22:00")
	c.Updates.Window.To = "04:00"
	contains(t, textOf(h, "/updates"), "Open now")
	c.TimeZone = "Europe/Nowhere" // a stored zone is not validated
	contains(t, textOf(h, "/updates"), "No update is running", "Cannot use time zone", "the update window")

	h.answers["GET /v1/releases/"+string(release("2.2.0").Digest)+"/packages"] = api.NotFound.Errorf("it has no SBOM")
	contains(t, textOf(h, "/updates"), "It has no SBOM. Plan the update")
}

func TestPackagesPage(t *testing.T) {
	page := textOf(healthy(), "/releases/kubernetes-ceph:2.1.0/packages?q=SSL")
	contains(t, page, "13 packages", "libssl3t64", "openssl", "GET /v1/releases/"+string(release("2.1.0").Digest))
	if strings.Contains(page, "bash") || ask(healthy(), "/releases/none:1/packages").Code != 404 {
		t.Errorf("the filter has no effect, or a missing release has a page: %s", page)
	}
}
