package daemon

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestRecoverySettings(t *testing.T) {
	auth := &spec.Auth{KeyManagement: "802.1x", Method: "peap", Identity: "secret-1", Password: "secret-2"}
	c := &spec.Config{}
	c.Network = &spec.Network{Ethernets: map[string]spec.Ethernet{"eno1": {Auth: auth}}}
	c.Proxy = &spec.Proxy{URL: "http://proxy.example:3128", Username: "secret-3", Password: "secret-4"}
	a := &api.Assignment{}
	for range 2 { // the configuration must remain as it is
		s, err := recoverySettings(t.TempDir(), a, c)
		public := string(s.Public)
		if err != nil || strings.Contains(public, "secret") || !strings.Contains(public, "eno1") ||
			strings.Count(string(s.WithCredentials), "secret") != 2 {
			t.Errorf("got %s and %s, %v", public, s.WithCredentials, err)
		}
	}
	if got := *withoutCredentials(c).Proxy; got.URL != c.Proxy.URL || got.Username+got.Password != "" ||
		c.Proxy.Username == "" {
		t.Errorf("got the proxy %+v from %+v", got, c.Proxy)
	}
}
