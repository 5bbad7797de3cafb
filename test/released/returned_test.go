package released

import (
	"slices"
	"testing"

	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestReturn opens the store of a site that left the first released version and went back to it.
//
// testdata/returned.tar.zst is the store of the site in first.tar.zst after a later release gave the site a
// configuration (name server 10.77.0.53, time server 10.77.0.1, Kubernetes with a registry), and after that the first
// version gave worker-0 the name server 10.77.0.54, and with it no registry, of which that version knows nothing.
// Each host keeps what is stored for it.
func TestReturn(t *testing.T) {
	dir := unpackFile(t, "returned.tar.zst")
	s, err := store.Open(t.Context(), store.Config{Dir: dir, Name: "controller", Existing: true})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	m := config.New(config.Config{Store: s})
	if err := m.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	check := func(host, dns, ntp string, registries int) {
		t.Helper()
		c, err := m.Show(t.Context(), host)
		if err != nil || !slices.Equal(c.DNS, []string{dns}) || !slices.Equal(c.NTP, []string{ntp}) ||
			c.Kubernetes == nil || len(c.Kubernetes.Registries) != registries || len(c.AuthorizedKeys) != 1 {
			t.Errorf("%s has %+v, %v", host, c, err)
		}
	}
	check("controller-0", "10.77.0.53", "10.77.0.1", 1)
	check("worker-0", "10.77.0.54", "10.77.0.1", 0)

	site, err := m.ShowSite(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	site.DNS = []string{"10.77.0.55"}
	site.NTP = []string{"10.77.0.2"}
	if _, err := m.ChangeSite(t.Context(), store.Actor{Name: "operator/ann", Role: "admin"}, site); err != nil {
		t.Fatal(err)
	}
	check("controller-0", "10.77.0.55", "10.77.0.2", 1)
	check("worker-0", "10.77.0.54", "10.77.0.2", 0)
}

// TestTakenOver gives a site of the first released version a configuration: its hosts keep what they have differently.
func TestTakenOver(t *testing.T) {
	dir := unpack(t)
	controller := identity(t, dir+"/controller").Assignment
	s, err := store.Open(t.Context(),
		store.Config{Dir: dir + "/controller/control", Name: "controller", Existing: true})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	m := config.New(config.Config{Store: s, Host: controller.Host, Initial: &controller.Config})
	before := map[string]*spec.Config{}
	for _, host := range []string{"controller-0", "worker-0"} {
		before[host], err = m.Show(t.Context(), host)
		if err != nil {
			t.Fatal(err)
		}
	}
	site, err := m.ShowSite(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	site.NTP = []string{"10.77.0.1"}
	plan, err := m.PlanSite(t.Context(), site)
	if err != nil || len(plan.Hosts) != 2 || !slices.Equal(plan.Hosts[1].Overrides, []string{"dns"}) {
		t.Errorf("plan: %+v, %v", plan, err)
	}
	if _, err := m.ChangeSite(t.Context(), store.Actor{Name: "operator/ann", Role: "admin"}, site); err != nil {
		t.Fatal(err)
	}
	for host, had := range before {
		has, err := m.Show(t.Context(), host)
		if err != nil || !slices.Equal(has.DNS, had.DNS) || !slices.Equal(has.NTP, site.NTP) {
			t.Errorf("%s had %+v, has %+v, %v", host, had, has, err)
		}
	}
}
