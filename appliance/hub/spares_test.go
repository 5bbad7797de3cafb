package hub

import (
	"fmt"
	"testing"

	"roost/appliance/api"
)

// TestSparesOfOneNetwork: the addresses of an IPv6 network share the limit of one source.
func TestSparesOfOneNetwork(t *testing.T) {
	from := func(source string) *machine { return &machine{WaitingMachine: api.WaitingMachine{Source: source}} }
	h := &Hub{machines: map[string]*machine{}}
	for i := range maxSourceSpares {
		h.machines[fmt.Sprint("six", i)] = from(fmt.Sprintf("2001:db8:0:1::%x", i+1))
		h.machines[fmt.Sprint("four", i)] = from("192.0.2.1")
	}
	for source, isFull := range map[string]bool{
		"2001:db8:0:1:ffff::1": true, "2001:db8:0:2::1": false,
		"192.0.2.1": true, "::ffff:192.0.2.1": true, "192.0.2.2": false,
	} {
		if err := h.checkMachines(from(source)); api.Busy.In(err) != isFull {
			t.Errorf("a spare from %s: %v", source, err)
		}
	}
}
