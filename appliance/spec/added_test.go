package spec

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"roost/appliance/spec/patch"
)

const everyShape = `{"schema": 1, "hostname": "a", "timeZone": "UTC", "ntp": ["a.example"], "sysctl": {"vm.a": "1"},
	"interfaces": [{"mac": "52:54:00:00:00:01", "mtu": 9000}, {"mac": "52:54:00:00:00:02", "dhcp": true}],
	"network": {"ethernets": {"eth0": {"mtu": 1400, "routes": [{"to": "default", "via": "10.0.0.1", "metric": 5}]}}},
	"kubernetes": {"podMTU": 1300, "strictIngress": true}, "memory": {"machines": 1024}}`

// formatWithout returns the format of a release that has all settings of 0.4 but some.
func formatWithout(paths ...string) *format {
	listed := slices.DeleteFunc(strings.Split(releasedSettings, "\n"), func(path string) bool {
		return slices.Contains(paths, path)
	})
	return newFormat[Config](strings.Join(listed, "\n"))
}

// writtenBy returns a configuration after a release with a format has decoded and encoded it.
func writtenBy(t *testing.T, f *format, c *Config) *Config {
	t.Helper()
	return hostWith(t, knownForm(toObject(c), f.known))
}

func hostWith(t *testing.T, text string) *Config {
	t.Helper()
	c := &Config{}
	if err := json.Unmarshal([]byte(text), c); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAnyAddedSettingReturns(t *testing.T) {
	have := hostWith(t, everyShape)
	if added := have.Added(); added != "" {
		t.Fatalf("release 0.4 does not have %s", added)
	}
	candidates := []string{
		"timeZone", "ntp", "sysctl", "interfaces[].mtu", "interfaces[].dhcp", "network.ethernets.NAME.mtu",
		"network.ethernets.NAME.routes[].metric", "kubernetes", "kubernetes.podMTU", "memory.machines",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		random.Shuffle(len(candidates), reflect.Swapper(candidates))
		paths := candidates[:1+random.IntN(4)]
		f := formatWithout(paths...)
		stripped := writtenBy(t, f, have)
		if f.addedIn(stripped, stripped.unknown) != "" || reflect.DeepEqual(stripped, have) {
			t.Fatalf("a release without %v writes %v", paths, toObject(stripped))
		}
		got, err := withAdded(f, stripped, f.addedIn(have, have.unknown))
		if err != nil || !reflect.DeepEqual(got, have) {
			t.Fatalf("without %v: got %v, %v", paths, toObject(got), err)
		}
	}
}

func TestAddedSettingsYieldToRequest(t *testing.T) {
	f := formatWithout("kubernetes.strictIngress", "kubernetes.podMTU", "interfaces[].mtu")
	have := hostWith(t, everyShape)
	for request, want := range map[string]string{
		`{}`:                 `{}`,
		`{"kubernetes": {}}`: `{"kubernetes": {"podMTU": 1300, "strictIngress": true}}`,
		`{"kubernetes": {"podMTU": 0, "strictIngress": false}}`: `{"kubernetes": {"strictIngress": false}}`,
		`{"kubernetes": {"podMTU": null}}`:                      `{"kubernetes": {"strictIngress": true}}`,
		`{"interfaces": [{"mac": "52:54:00:00:00:03"}, {"mac": "52:54:00:00:00:01"}]}`: `{"interfaces": [
			{"mac": "52:54:00:00:00:03"}, {"mac": "52:54:00:00:00:01", "mtu": 9000}]}`,
	} {
		got, err := withAdded(f, hostWith(t, request), AddedSettings(request), f.addedIn(have, have.unknown))
		if err != nil || len(patch.Diff(toObject(got), toObject(hostWith(t, want)))) > 0 {
			t.Errorf("%s: got %v, %v", request, toObject(got), err)
		}
	}
}

func TestIgnoreCarrierFalseReturns(t *testing.T) {
	bonds := func(a, b, c string) *Config {
		return hostWith(t, `{"network": {"bonds": {"a": {`+a+`}, "b": {`+b+`}, "c": {`+c+`}}}}`)
	}
	const on, off = `"ignore-carrier": true`, `"ignore-carrier": false`
	if added := bonds(on, "", "").Added(); added != "" {
		t.Errorf("release 0.4 keeps %s", added)
	}
	got, err := bonds("", "", on).WithAdded(bonds(off, on, off).Added()) // an admin has changed b and c with 0.4
	if err != nil || !reflect.DeepEqual(got, bonds(off, "", on)) {
		t.Errorf("got %v, %v", toObject(got), err)
	}
}
