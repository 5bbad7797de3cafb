package hub_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubtest"
	"roost/appliance/trust"
	"roost/images"
)

// controller returns the site as a controller with a new CA.
func controller(s *hubtest.Site, host string) *hubtest.Site {
	key := must(certificate.NewKey())
	chain := must(s.Authority.Intermediate(key.Public(), host, time.Now())) + s.Authority.RootPEM()
	return &hubtest.Site{Authority: must(trust.OpenAuthority([]byte(chain), key))}
}

func (f *fixture) reportRetired(as *hubtest.Site, retired ...images.Digest) error {
	return f.asSite(as).Do(f.t.Context(), http.MethodPut, "/v1/link/report", api.FleetReport{Retired: retired}, nil)
}

// TestRetiredController lets a site retire a controller that holds its link.
func TestRetiredController(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	old := controller(site, "old")
	retired := []images.Digest{old.Authority.Fingerprint()}
	check(t, f.reportRetired(old))
	held := must(f.asSite(old).Stream(t.Context(), http.MethodGet, "/v1/link/desired", nil))
	check(t, f.reportRetired(site, retired...))
	f.awaitSites("state=silent", 1)
	io.Copy(io.Discard, held) // until the hub closes the link
	check(t, f.reportRetired(site))
	f.stop()
	f.start()

	if err := f.reportRetired(old); !api.Denied.In(err) {
		t.Errorf("its report: %v", err)
	}
	for _, path := range []string{"/v1/link/desired", "/v2/edge/manifests/1.0"} {
		if _, err := f.asSite(old).Stream(t.Context(), http.MethodGet, path, nil); !api.Denied.In(err) {
			t.Errorf("%s: %v", path, err)
		}
	}
	file := api.SignedReport{Report: json.RawMessage("{}"), Time: time.Now()}
	signature := must(old.Authority.Sign(api.ReportSignature, file.Statement()))
	file.Signature = signature.Signature
	file.Chain = signature.Chain
	if err := f.admin.Do(t.Context(), http.MethodPost, "/v1/sites/shop/report", file, nil); !api.Denied.In(err) {
		t.Errorf("its report in a file: %v", err)
	}
	if got := must(f.admin.Site(t.Context(), "shop")).Retired; !slices.Equal(got, retired) {
		t.Errorf("a call through the hub refuses %v, want %v", got, retired)
	}

	var many []images.Digest
	for i := range 1000 {
		many = append(many, images.DigestOf(fmt.Append(nil, i)))
	}
	for _, bad := range [][]images.Digest{{"<b>"}, many} {
		if err := f.reportRetired(site, bad...); !api.Invalid.In(err) {
			t.Errorf("a bad list of %d: %v", len(bad), err)
		}
	}
}

// TestFalseRetirement lets a stolen controller retire the good one first. An admin's signature reverses that.
func TestFalseRetirement(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	good := controller(site, "good")
	stolen := controller(site, "stolen")
	check(t, f.reportRetired(stolen, good.Authority.Fingerprint()))
	a := charter.Content[api.Admission](site.Admission)
	a.Retired = []images.Digest{stolen.Authority.Fingerprint()}
	signed := must(f.admin.Admit(t.Context(), a, a.Version))
	if err := f.reportRetired(stolen, good.Authority.Fingerprint()); !api.Denied.In(err) {
		t.Errorf("the stolen controller: %v", err)
	}
	later := images.DigestOf(nil)
	check(t, f.reportRetired(good, later))
	must(f.admin.Admit(t.Context(), a, signed.Version())) // as for a new charter
	if got := get[api.FleetSite](f, "/v1/sites/shop").Retired; !slices.Contains(got, later) {
		t.Errorf("an admission with the same list leaves only %v", got)
	}
}

// TestResetRetired: only those who could sign another list into the admission may reset the hub's.
func TestResetRetired(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	stolen := controller(site, "stolen")
	check(t, f.reportRetired(site, stolen.Authority.Fingerprint()))
	const path = "/v1/sites/shop/retired"
	for name, groups := range map[string][]string{"bob": {"shops"}, "carol": nil} {
		err := f.person(name, "admin", groups...).Do(t.Context(), http.MethodDelete, path, nil, nil)
		if !api.Denied.In(err) {
			t.Errorf("an admin of the groups %v: %v", groups, err)
		}
	}
	if err := f.reportRetired(stolen); !api.Denied.In(err) {
		t.Errorf("the stolen controller: %v", err)
	}
	check(t, f.admin.Do(t.Context(), http.MethodDelete, path, nil, nil))
	check(t, f.reportRetired(stolen))
}
