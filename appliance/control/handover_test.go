package control

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestRemovalKeepsQuorum forgets the voter c of three.
func TestRemovalKeepsQuorum(t *testing.T) {
	for name, test := range map[string]struct {
		down, restarts string
		refused        bool
	}{
		"all run":                     {},
		"c is down":                   {down: "c"},
		"b is down":                   {down: "b", refused: true},
		"b is about to restart":       {restarts: "b", refused: true},
		"c is down, and b to restart": {down: "c", restarts: "b"},
	} {
		var members []store.Member
		var hosts []*api.Host
		for _, id := range []string{"a", "b", "c"} {
			h := &api.Host{ID: id, Name: id}
			if id == test.restarts {
				h.Restart = &api.Restart{}
			}
			members = append(members, store.Member{Name: id, Reachable: id != test.down})
			hosts = append(hosts, h)
		}
		if err := checkRemoval("c", members, hosts); api.Conflict.In(err) != test.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
