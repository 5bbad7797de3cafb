package hub

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
)

// FuzzReport checks that whatever a site reports can be used, stored and read again.
func FuzzReport(f *testing.F) {
	f.Add(`{"hosts":[{"name":"a","running":{"name":"edge","version":"1.0"}}],"alarms":[{"id":"x"}],"active":{"x":1}}`)
	f.Add(`{"alarms":[{"raised":"0000-01-01T00:00:00+23:00"}],"update":{"state":"\u0000"},"heartbeatSeconds":-1}`)
	f.Fuzz(func(t *testing.T, text string) {
		var r, stored api.FleetReport
		if json.Unmarshal([]byte(text), &r) != nil || sanitize("site", &r) != nil {
			return
		}
		r.Behind(r.Releases())
		again, err := json.Marshal(r)
		if err != nil || json.Unmarshal(again, &stored) != nil || api.HeartbeatInterval(r.HeartbeatSeconds) <= 0 {
			t.Errorf("cannot store %q: %v", text, err)
		}
	})
}

func FuzzQueries(f *testing.F) {
	f.Add("group=a|b*,!canary,region!=north")
	f.Add("openssl<3.5.4")
	f.Fuzz(func(t *testing.T, text string) {
		if selector, err := api.ParseSelector(text); err == nil {
			values := func(string) []string { return []string{"unlisted-group"} }
			if groups := selector.Groups(); groups != nil && selector.Matches(values) &&
				!slices.Contains(groups, "unlisted-group") {
				t.Errorf("%q matches a group outside %v", text, groups)
			}
		}
		if q, err := parseQuery(text); err == nil {
			q.matches(item{Name: q.name, Version: "1:2-3", Source: "s"})
			q.matches(item{Name: q.name, Version: "v1.2.3"})
		}
	})
}

func TestPackageQuery(t *testing.T) {
	ssl := item{"libssl3t64", "3.5.1-1+b1", "openssl", "3.5.1-1"}
	ssh := item{"ssh", "1:9.2p1-2", "openssh", "1:9.2p1-2"}
	items := []item{ssl, ssh, {Name: "golang.org/x/net", Version: "v0.9.0"}, {Name: "stdlib", Version: "go1.26.8"}}
	for text, want := range map[string]bool{
		"openssl": true, "openssl<3.5.4": true, "openssl<3.5.1": false, "openssl=3.5.1": true, "openssl!=3.5.1": false,
		"openssl < 3.5.1-2": true, "libssl3t64>3.5.1-1": true, "openssh<9.8": true, "openssh<1:9.2": false,
		"golang.org/x/net<0.38.0": true, "golang.org/x/net>=v0.10.0": false, "stdlib<=1.26.8": true, "libssl": false,
	} {
		if q, err := parseQuery(text); err != nil || slices.ContainsFunc(items, q.matches) != want {
			t.Errorf("%s: want %v; %v", text, want, err)
		}
	}
}

// TestBackupRetention: a site that uploads all day takes the places of two backups, and replaces no more.
func TestBackupRetention(t *testing.T) {
	var kept []api.FleetBackup
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	upload := func(after time.Duration) {
		now = now.Add(after)
		kept = slices.Insert(kept, 0, api.FleetBackup{Time: now})
		expired := expiredBackups(kept)
		kept = slices.DeleteFunc(kept, func(b api.FleetBackup) bool { return slices.Contains(expired, b) })
	}
	for range 100 {
		upload(24 * time.Hour)
	}
	upload(time.Minute)
	before := slices.Clone(kept[1:])
	for range 100 {
		upload(time.Minute)
	}
	if len(kept) != dailyKept+weeklyKept || !slices.Equal(kept[1:], before) ||
		now.Sub(kept[10].Time) < 21*24*time.Hour {
		t.Errorf("kept %v", kept)
	}
}
