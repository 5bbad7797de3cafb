package vm

import (
	"encoding/json"
	"fmt"
	"testing"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/store"
)

// TestOperationsOfPreviousRelease has creations that release 0.4 has begun, one of which it has canceled.
func TestOperationsOfPreviousRelease(t *testing.T) {
	s := newSite(t, true)
	empty := s.inventory()
	s.stop()
	errorsByID := map[string]string{"interrupted": "", "canceled": "it was canceled"}
	_, err := s.config.Store.Update(t.Context(), func(tx *store.Tx) error {
		for id, text := range errorsByID {
			record := json.RawMessage(fmt.Sprintf(`{"id": %q, "action": "create VM", "name": "web", "by": "alice",
				"state": "running", "step": "starting", "error": %q, "started": "2026-01-01T00:00:00Z"}`, id, text))
			store.TableOf[json.RawMessage]("vm-operation").PutAs(tx, id, &record)
		}
		return nil
	})
	for id := range errorsByID {
		s.resources["servers"] = append(s.resources["servers"],
			object{"id": id, "description": incomplete, "tags": []string{markPrefix + id}})
	}
	s.start()
	for id := range errorsByID {
		s.await(&api.VMOperation{ID: id}, err)
		op, err := operation.NewIndex(s.config.Store, s.OperationSource()).Get(t.Context(), id)
		if err != nil || op.State != api.Failed || op.Code != api.Code(id) || op.By != alice.Name {
			t.Errorf("%+v, %v", op, err)
		}
	}
	if s.inventory() != empty {
		t.Errorf("they leave %s", s.inventory())
	}
}
