package hub_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"roost/appliance/api"
)

// TestFind searches for versions that Debian has decorated, and for a name that no release has.
func TestFind(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	const zlib, xml = "1:1.3.dfsg+really1.3.1-1+deb13u1", "2.12.7+dfsg+really2.9.14-2.1+deb13u3"
	f.push("2.0", "deb/debian zlib1g "+zlib+" zlib "+zlib, "deb/debian libxml2 "+xml,
		"deb/debian python3-click 8.2.0+0.really.8.1.8-1", "deb/debian libsasl2 2.1.28+dfsg1-9",
		"deb/debian login 1:4.16.0-2+really2.41.5-0+deb13u1",
		"deb/debian linux-image 6.12.121-1 linux-signed-amd64 6.12.121+1")
	for query, want := range map[string]int{
		"zlib<1.3.2": 1, "zlib<1.3.1": 0, "zlib=1.3.1": 1, "zlib<1:1.3.2-1": 1, "zlib=" + zlib: 1,
		"zlib<1:1.3.dfsg+really1.3.1-1+deb13u2": 1, "libxml2<2.10": 1, "libxml2>2.9.14": 0,
		"python3-click=8.1.8": 1, "login=2.41.5": 1, "libsasl2<=2.1.28": 1, "libsasl2<2.1.28+dfsg1-9": 0,
		"linux<6.12.130": 1, "linux<=6.12.121": 1, "linux<6.12.121": 0, "zlibb<2": 0,
	} {
		found := get[api.PackageSearch](f, "/v1/packages?q="+url.QueryEscape(query))
		if len(found.Matches) != want || found.UnknownName != (query == "zlibb<2") {
			t.Errorf("%s: got %+v, want %d releases", query, found, want)
		}
	}
	const warning = "No release has a package of this name"
	b := f.signIn(f.admin)
	b.open("GET", "/releases?q=zlibb", 200, warning)
	if strings.Contains(b.open("GET", "/releases?q=zlib%3C1", 200), warning) {
		t.Error("the page warns about a name that a release has")
	}
}

// TestOversizedSBOM pushes a release with more packages than the hub reads. It is kept, and cannot be searched.
func TestOversizedSBOM(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	var packages []string
	for n := range 10_001 {
		packages = append(packages, fmt.Sprintf("deb/debian p%d 1", n))
	}
	f.push("2.0", packages...)
	releases := get[api.HubPage[api.HubRelease]](f, "/v1/releases").Items
	if len(releases) != 2 || releases[0].Packages != 0 || releases[1].Packages != 1 {
		t.Errorf("got %+v, want packages only for release 1.0", releases)
	}
}
