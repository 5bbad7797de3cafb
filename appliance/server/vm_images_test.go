package server

import (
	"context"
	"errors"
	"testing"

	"roost/appliance/api"
)

// TestSnapshotIsNoImageToRemove checks that a snapshot is removed as an image only if its VM is certainly gone.
func TestSnapshotIsNoImageToRemove(t *testing.T) {
	refuse := func(vm string) error {
		image := &api.VMImage{Name: "web@keepme", Snapshot: "keepme", SnapshotOf: vm}
		return refuseSnapshot(t.Context(), image, func(_ context.Context, id string) (*api.VM, error) {
			switch id {
			case "deleted":
				return nil, api.NotFound.Errorf("there is no such VM")
			case "present":
				return &api.VM{ID: id, Name: "web"}, nil
			}
			return nil, api.Busy.Errorf("nova does not respond")
		})
	}
	if err := errors.Join(refuse(""), refuse("deleted")); err != nil {
		t.Errorf("an image without a VM is refused: %v", err)
	}
	if err := refuse("unknown"); !api.Busy.In(err) {
		t.Errorf("while nova is down, the result is %v", err)
	}
	problem, _ := errors.AsType[*api.Problem](refuse("present"))
	if problem == nil || problem.Hint != "to delete it for good, run roost vm snapshot web keepme --delete" {
		t.Errorf("the snapshot of a VM gives %+v", problem)
	}
}
