package config

import (
	"encoding/json"
	"testing"

	"roost/appliance/spec"
)

func TestOmittedServicesAreKept(t *testing.T) {
	have := &spec.SiteRevision{Config: &spec.SiteConfig{Schema: 1, Services: map[string]spec.Service{"db": {}}}}
	for want, services := range []map[string]spec.Service{{}, nil} {
		sent, _ := json.Marshal(spec.SiteConfig{Schema: 1, Services: services})
		var received spec.SiteConfig
		if err := json.Unmarshal(sent, &received); err != nil {
			t.Fatal(err)
		}
		if got, err := replacingSite(&received)(nil, have); err != nil || len(got.Services) != want {
			t.Errorf("%s: got %+v, %v; want %d groups", sent, got, err, want)
		}
	}
}
