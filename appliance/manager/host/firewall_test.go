package host

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestFirewallAfterUpdate sends the section again once a host can store it, and not before.
func TestFirewallAfterUpdate(t *testing.T) {
	c := &spec.Config{Shared: spec.Shared{Firewall: &spec.Firewall{Mode: spec.FirewallEnforce}}}
	for _, r := range []*api.Report{{}, {NoFirewall: true}} {
		if sent := orders(&api.Host{}, c, r, time.Second).Config != nil; sent != r.NoFirewall {
			t.Errorf("noFirewall %t: sent %t", r.NoFirewall, sent)
		}
	}
}

func TestNATAddress(t *testing.T) {
	for source, want := range map[string]string{"10.0.0.2": "", "127.0.0.1": "", "hub": "", "192.0.2.1": "192.0.2.1"} {
		r := &api.Report{Source: source, HostReport: api.HostReport{Addresses: []string{"10.0.0.2"}}}
		if got := applyReport(&api.Host{}, r, time.Now()).NATAddress; got != want {
			t.Errorf("from %s: %q", source, got)
		}
	}
}

func TestResendsAddedSettings(t *testing.T) {
	for text, want := range map[string]bool{`{"ntp": ["a.example"]}`: false, `{"new": true}`: true} {
		c := &spec.Config{}
		if err := c.UnmarshalJSON([]byte(text)); err != nil {
			t.Fatal(err)
		}
		if sent := orders(&api.Host{}, c, &api.Report{NoAddedSettings: true}, time.Second).Config != nil; sent != want {
			t.Errorf("%s: sent %t", text, sent)
		}
	}
}
