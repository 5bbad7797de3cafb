package command

import (
	"testing"

	"roost/appliance/api"
)

func TestPlanNamesSiteAddresses(t *testing.T) {
	got := describe(api.FieldChange{Field: "siteAddresses", After: []any{"10.77.0.10/24"}})
	if want := `addresses: ["10.77.0.10/24"]`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
