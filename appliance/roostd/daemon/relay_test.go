package daemon

import (
	"context"
	"path/filepath"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/manager/fault"
)

// everyUnit is the state of all units of a machine.
type everyUnit string

func (s everyUnit) UnitState(context.Context, string) (string, error) { return string(s), nil }

// TestCheckControl changes the role of one host, whose control plane has left a condition.
func TestCheckControl(t *testing.T) {
	d := contained(t, "aa")
	d.faults = fault.NewAgent(nil, d.log)
	status := []byte(`{"wrong":[{"kind":"store-disk-full","entity":"host/a","severity":"major"}]}`)
	if err := linux.Replace(filepath.Join(d.root, "run/roost/control/status.json"), status, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		role string
		unit everyUnit
		want []string
	}{
		{"controller", "failed", []string{"control-plane-down"}},
		{"controller", "active", nil}, // relay reports its conditions
		{"witness", "active", []string{"store-disk-full"}},
		{"witness", "failed", []string{"control-plane-down", "store-disk-full"}},
		{"worker", "inactive", nil},
	} {
		d.isController = test.role == "controller"
		d.isWitness.Store(test.role == "witness")
		d.checkControl(t.Context(), test.unit, &api.Assignment{Host: "a", Name: "a"})
		var got []string
		for _, c := range d.faults.Conditions() {
			got = append(got, c.Kind)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s, %s: the conditions are %q, want %q", test.role, test.unit, got, test.want)
		}
	}
}
