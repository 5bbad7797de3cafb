package bmc

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab/redfish"
)

func TestReadPower(t *testing.T) {
	r := newRack(t)
	want := func(host string, want api.Power, fails bool) {
		t.Helper()
		if power, err := r.ReadPower(t.Context(), host); power != want || (err != nil) != fails {
			t.Errorf("%s: %q, %v; want %q", host, power, err, want)
		}
	}
	want("h", api.PowerOn, false)
	want("unknown", "", false)
	r.machine.off.Store(true)
	want("h", api.PowerOff, false)
	r.fail(redfish.OtherMachine)
	want("h", "", true)
}
