package vm

import (
	"context"
	"testing"
	"time"

	"roost/appliance/api"
)

// TestUnreleasedDevices fails a creation once it has a server, whose port and volumes nova then does not release.
func TestUnreleasedDevices(t *testing.T) {
	for name, deletesPort := range map[string]bool{"port remains bound": false, "nova deletes the port": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, true)
			s.releasesNothing = true
			empty := s.inventory()
			failed := false
			s.onChange(func(int) bool {
				s.mu.Lock()
				defer s.mu.Unlock()
				if failed || len(s.resources["servers"]) < 2 {
					return false
				}
				failed = true
				if deletesPort {
					s.drop("ports", func(p object) bool { return p["name"] == "web" })
					s.resources["floatingips"][1]["port_id"] = nil
				}
				return true
			})
			op := s.await(s.Create(t.Context(), alice, &api.VMRequest{Name: "web", ISOs: []string{"setup"}}))
			if op.Error != "nova: It broke" || s.inventory() != empty {
				t.Errorf("%+v leaves %s", op, s.inventory())
			}
		})
	}
}

// TestLostMessages cleans up a server and volumes whose tasks never end.
func TestLostMessages(t *testing.T) {
	for _, op := range []*api.VMOperation{{ID: "x", Action: ActionCreate}, {ID: "x", Action: ActionDelete, VM: "web"}} {
		t.Run(op.Action, func(t *testing.T) {
			s := newSite(t, true)
			empty := s.inventory()
			s.resources["servers"] = append(s.resources["servers"], object{
				"id": "web", "description": incomplete, "tags": []string{markPrefix + op.ID},
				"OS-EXT-STS:vm_state": "building", "OS-EXT-STS:task_state": "deleting",
			})
			for _, status := range []string{"creating", "deleting"} {
				s.resources["volumes"] = append(s.resources["volumes"],
					object{"id": status, "status": status, "metadata": object{markKey: op.ID}})
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := s.cleanUp(ctx, op); err != nil || s.inventory() != empty {
				t.Errorf("the cleanup leaves %s: %v", s.inventory(), err)
			}
		})
	}
}

// TestWaitAfterOutage gives up a creation whose message may be lost, but no other slow operation.
func TestWaitAfterOutage(t *testing.T) {
	for _, c := range []struct {
		undoable, outage bool
		want             error
	}{{true, true, errLost}, {true, false, nil}, {false, true, nil}} {
		polls := 0
		err := (&client{undoable: c.undoable}).await(t.Context(), func() (bool, error) {
			polls++
			if polls == 2 && c.outage {
				return false, outage{context.DeadlineExceeded}
			}
			return polls == 10*stalledPolls, nil
		})
		if err != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
