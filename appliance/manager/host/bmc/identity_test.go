package bmc

import (
	"math/rand/v2"
	"slices"
	"testing"

	"roost/appliance/api"
)

func TestByteOrders(t *testing.T) {
	host := &target{bmc: &api.BMC{}, own: newIdentity(hostUUID, "tag")}
	for _, id := range []string{
		hostUUID, "44454C4C-5100-1034-8051-B5C04F375931", "3159374f-c0b5-5180-1034-510044454c4c",
	} {
		if err := host.verify(newIdentity(id, "board")); err != nil {
			t.Error(err)
		}
	}
}

// TestNeverAnotherMachine gives hosts missing, placeholder and shared values, of which each BMC reports some.
func TestNeverAnotherMachine(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	accepted := 0
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	for range 2000 {
		hosts := make([]identity, 3)
		for i := range hosts {
			id := pick("", "03000200-0400-0500-0006-000700080009", hostUUID, "a"+hostUUID[1:], "b"+hostUUID[1:])
			hosts[i] = newIdentity(id, pick("", "A", "B", "C"))
		}
		host := &target{bmc: &api.BMC{}, own: hosts[0], others: slices.Clone(hosts[1:])}
		for i, h := range hosts {
			if got := newIdentity(pick(h.uuid, ""), pick(h.serial, "", "board")); host.verify(got) == nil {
				accepted++
				if i > 0 {
					t.Fatalf("%v counts as the first of %v", got, hosts)
				}
			}
		}
	}
	if accepted == 0 {
		t.Error("no BMC was accepted")
	}
}
