package service

import (
	"io/fs"
	"testing"

	"roost/appliance/api"
)

type memoryFiles map[string][]byte

func (m memoryFiles) Write(name string, b []byte) error { m[name] = b; return nil }

func (m memoryFiles) Read(name string) ([]byte, error) {
	if b, ok := m[name]; ok {
		return b, nil
	}
	return nil, fs.ErrNotExist
}

// TestAgentKeepsNewest restarts the agent before each order.
func TestAgentKeepsNewest(t *testing.T) {
	files := memoryFiles{}
	for _, test := range []struct{ epoch, revision, want int64 }{
		{2, 10, 10}, {2, 9, 10}, {1, 11, 10}, {2, 12, 12}, {3, 5, 5},
	} {
		a := &Agent{Files: files, Changed: func(_, _ *api.Placement) {}}
		if err := a.Load(&api.Assignment{}); err != nil {
			t.Fatal(err)
		}
		orders := &api.Orders{Epoch: test.epoch, Placement: &api.Placement{Schema: 1, Revision: test.revision}}
		if err := a.Apply(t.Context(), orders); err != nil || a.Placement().Revision != test.want {
			t.Errorf("%+v: revision %d, %v", test, a.Placement().Revision, err)
		}
	}
}

// FuzzAgentLoad checks that a host with a damaged file assumes no role, and accepts the next placement.
func FuzzAgentLoad(f *testing.F) {
	for _, seed := range []string{"", "{", "null", "{}", `{"schema":1,"revision":3,"servers":[{"host":"b"}]}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		a := &Agent{Files: memoryFiles{placementFile: content}, Changed: func(_, _ *api.Placement) {}}
		first := &api.Assignment{Host: "a", Personality: "controller", Controllers: []string{"https://10.0.0.1:7443"}}
		if a.Load(first) == nil {
			if a.Placement().Revision <= 0 {
				t.Errorf("the placement is %+v", a.Placement())
			}
			return
		}
		if a.Placement().Servers.Has("a") {
			t.Error("the host falls back to the roles of the first controller")
		}
		err := a.Apply(t.Context(), &api.Orders{Epoch: 1, Placement: &api.Placement{Schema: 1, Revision: 1}})
		if err != nil || a.Load(first) != nil {
			t.Errorf("the file is not repaired: %v", err)
		}
	})
}
