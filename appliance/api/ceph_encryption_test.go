package api_test

import (
	"testing"

	"roost/appliance/api"
	"roost/images"
)

func TestCephMayRequireEncryption(t *testing.T) {
	now := &api.Release{Declaration: images.Declare(nil)}
	earlier := &api.Release{Declaration: &images.Declaration{}}
	for name, test := range map[string]struct {
		software api.Software
		want     bool
	}{
		"new":        {api.Software{Running: now}, true},
		"both slots": {api.Software{Running: now, Fallback: now}, true},
		"unknown":    {api.Software{}, false},
		"running":    {api.Software{Running: earlier, Fallback: now}, false},
		"other slot": {api.Software{Running: now, Fallback: earlier}, false},
		"downgrade":  {api.Software{Running: now, Target: api.Target{Wanted: earlier}}, false},
	} {
		hosts := []*api.Host{
			{Phase: api.InService, Software: api.Software{Running: now}}, {Phase: api.Discovered},
			{Phase: api.InService, Software: test.software},
		}
		if got := api.CephMayRequireEncryption(hosts); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
