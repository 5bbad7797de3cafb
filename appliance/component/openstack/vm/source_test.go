package vm

import (
	"errors"
	"testing"

	"roost/appliance/api"
)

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

func TestSourcesIgnoreImageProperties(t *testing.T) {
	all, err := parseListed([]byte(`[{"id": "i", "size": 1, "ID": "j", "Size": "big", "flavor": "server"}]`), true)
	if err != nil || all[0].ID != "i" || all[0].Size != 1 {
		t.Errorf("got %+v, %v", all, err)
	}
}

func TestSourcesOmitImports(t *testing.T) {
	s := newSite(t, true)
	count := func() int {
		all, err := s.Sources(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(all)
	}
	before := count()
	op := s.beginImport(importOf(rawDisk()))
	if _, err := s.Chunks(t.Context(), Chunk{op.ID, "a", 0}); err != nil || count() != before {
		t.Errorf("the incomplete volume is a source: %v", err)
	}
}

func TestSourcesHaveFailedVolumes(t *testing.T) {
	s := newSite(t, true)
	s.resources["servers"] = nil
	s.resources["images"] = nil
	s.resources["volumes"] = []object{{"id": "a", "status": "error"}, {"id": "b", "status": "available"}}
	all, err := s.Sources(t.Context())
	if err != nil || len(all) != 2 || !all[0].Failed || all[1].Failed {
		t.Errorf("got %+v, %v", all, err)
	}
}

// TestCellIsDown has the partial record with which nova then responds. It would be a stopped VM without a host.
func TestCellIsDown(t *testing.T) {
	const id = "00000000-0000-0000-0000-000000000001"
	s := newSite(t, true)
	s.resources["servers"] = []object{{"id": id, "status": "UNKNOWN", "tenant_id": "p", "image": ""}}
	if _, err := s.Describe(t.Context(), &Source{Kind: KindVM, ID: id}); !errors.As(err, &outage{}) {
		t.Errorf("a backup: %v", err)
	}
	if _, err := s.Show(t.Context(), id); !api.Busy.In(err) {
		t.Errorf("roost vm show: %v", err)
	}
}
