package vm

import "testing"

func TestSourcesWithoutCeph(t *testing.T) {
	s := newSite(t, false)
	s.resources["servers"] = []object{{"id": "a", "image": object{"id": "i"}, "flavor": object{"ephemeral": 1}}}
	s.resources["images"] = []object{{"id": "i", "status": "active", "size": 1, "stores": "local"}}
	all, err := s.Sources(t.Context())
	if err != nil || len(all) < 2 {
		t.Fatalf("got %+v, %v", all, err)
	}
	for _, source := range all {
		if !source.Local || source.Outside || source.Unsaved != "" {
			t.Errorf("got %+v", source)
		}
	}
}
