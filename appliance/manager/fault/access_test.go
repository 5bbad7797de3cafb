package fault

import (
	"fmt"
	"testing"

	"roost/appliance/api"
)

// TestRefusedBy: a controller that is not the active one names a few addresses, in a way that its host may tell of.
func TestRefusedBy(t *testing.T) {
	var kinds *Kinds
	h := &api.Host{ID: "b", Name: "controller-1"}
	refused := map[string]int{"10.0.0.8": 19, "10.0.0.9": 20}
	got := kinds.RefusedBy(h, refused)
	if len(got) != 1 || got[0].Entity != "host/b/address/10.0.0.9" ||
		!mayReport(h, got[0].Entity) || !allowedCommand(got[0]) {
		t.Errorf("of %v: %+v", refused, got)
	}
	for i := range 1000 {
		refused[fmt.Sprintf("fd00::%x", i)] = deniedThreshold
	}
	if got := kinds.RefusedBy(h, refused); len(got) != maxDeniedAddresses {
		t.Errorf("of a thousand it names %d, want %d", len(got), maxDeniedAddresses)
	}
}
