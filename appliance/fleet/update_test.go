package fleet

import (
	"context"
	"testing"

	"roost/appliance/api"
)

type countedUpdates struct {
	Updates
	started int
}

func (u *countedUpdates) Start(context.Context, Actor, *api.Update) (*api.Update, error) {
	u.started++
	return nil, nil
}

// TestHostJoinsDuringUpdate: a new host gets another update, but one that has left the release again fails the task.
func TestHostJoinsDuringUpdate(t *testing.T) {
	release := api.Release{Name: "edge", Version: "2.0.0", Digest: "sha256:2"}
	done := &api.Update{ID: "2", By: hub().Name, Release: release, Hosts: []api.HostUpdate{{Name: "known"}}}
	for name, want := range map[string]int{"new": 1, "known": 0} {
		host := api.FleetHost{Name: name, Running: &api.ReleaseRef{Name: "edge", Version: "1.0.0"}}
		updates := &countedUpdates{}
		task := &Task{Releases: []api.ReleaseRef{*release.Ref()}, After: "1"}
		m := &Manager{config: Config{Updates: updates, Observe: func(context.Context) (*api.FleetReport, error) {
			return &api.FleetReport{Hosts: []api.FleetHost{host}}, nil
		}}}
		err := m.continueUpdate(t.Context(), task, done)
		if err != nil || updates.started != want || (task.State == api.TaskFailed) != (want == 0) {
			t.Errorf("%s host: %d updates, state %q: %v", name, updates.started, task.State, err)
		}
	}
}
