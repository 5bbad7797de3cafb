package spec

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"roost/appliance/spec/patch"
)

// laterSite is the configuration of a later release, whose new settings are named later.
const laterSite = `{"schema": 1, "later": {"password": "secret", "size": 9007199254740993}, "dns": ["10.0.0.1"],
	"memory": {"later": 1}, "firewall": {"mode": "audit", "later": 2, "rules": {"a": {"from": ["any"], "later": 3}}},
	"ceph": {"disks": [{"path": "/a", "later": 4}, {"path": "/b", "later": 5}]},
	"hugePages": [{"size": "2Mi", "count": 1, "later": 6}]}`

func decodeSite(t testing.TB, text string) *SiteConfig {
	t.Helper()
	site := &SiteConfig{}
	if err := json.Unmarshal([]byte(text), site); err != nil {
		t.Fatal(err)
	}
	return site
}

func TestUnknownSettingsSurvive(t *testing.T) {
	for file, difference := range map[string]string{
		`{}`:                                   `{}`,
		`{"dns": null}`:                        `{"dns": null}`,
		`{"firewall": {"mode": "enforce"}}`:    `{"firewall": {"mode": "enforce"}}`,
		`{"firewall": {"rules": {"a": null}}}`: `{"firewall": {"rules": null}}`,
		`{"firewall": null}`:                   `{"firewall": {"mode": null, "later": null, "rules": null}}`,
		`{"ceph": {"disks": [{"path": "/b", "gone": true}, {"path": "/c"}]}}`: `{"ceph":
			{"disks": [{"path": "/b", "gone": true, "later": 5}, {"path": "/c"}]}}`,
	} {
		request, err := decodeSite(t, laterSite).Patched([]byte(file))
		if err != nil {
			t.Fatal(err)
		}
		text, _ := json.Marshal(request)
		before, _ := patch.Parse([]byte(laterSite))
		after, _ := patch.Parse(text)
		if want, _ := patch.Parse([]byte(difference)); !reflect.DeepEqual(patch.Diff(before, after), want) {
			t.Errorf("%s changes %v", file, patch.Diff(before, after))
		}
	}
}

// TestUnknownSettingsAreNotAccepted from a file, and are not shown, because they may be secrets.
func TestUnknownSettingsAreNotAccepted(t *testing.T) {
	site := decodeSite(t, laterSite)
	if _, err := site.Patched([]byte(`{"ceph": {"copys": 1}}`)); err == nil || !strings.Contains(err.Error(), "copys") {
		t.Errorf("a misspelled field: %v", err)
	}
	if text, _ := json.Marshal(site.Public()); strings.Contains(string(text), "later") {
		t.Errorf("readers get %s", text)
	}
	if site.CheckKnown() == nil || site.Known().CheckKnown() != nil {
		t.Errorf("got %v, and %v for the known settings", site.CheckKnown(), site.Known().CheckKnown())
	}
}

// FuzzPatched expects a request that can be encoded and decoded again, with the same settings.
func FuzzPatched(f *testing.F) {
	f.Add(laterSite, `{"backup": {"s3": {"bucket": "a"}}, "firewall": null}`)
	f.Add(`{"modules": [{"name": "a", "host": {}}], "later": null}`, `{"modules": [{"name": "a"}]}`)
	f.Fuzz(func(t *testing.T, stored, file string) {
		have := &SiteConfig{}
		if json.Unmarshal([]byte(stored), have) != nil {
			return
		}
		want, err := have.Patched([]byte(file))
		if err != nil {
			return
		}
		text, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		first, _ := json.Marshal(want.Known())
		if second, _ := json.Marshal(decodeSite(t, string(text)).Known()); string(first) != string(second) {
			t.Errorf("%s is decoded as %s", first, second)
		}
	})
}
