package hub

import (
	"testing"

	"roost/appliance/api"
)

// TestVMOperatorsLeaveCalls has three operators of single VMs take all calls that they can.
func TestVMOperatorsLeaveCalls(t *testing.T) {
	s := &site{}
	for _, key := range []string{"a", "b", "c"} {
		p := &api.Person{Key: key, Role: api.RoleVMOperator}
		for s.checkCalls(p) == nil {
			s.openCalls = append(s.openCalls, &siteCall{caller: p})
		}
	}
	if err := s.checkCalls(&api.Person{Key: "d", Role: reader}); err != nil || len(s.openCalls) == 0 {
		t.Errorf("after %d calls, a reader gets %v", len(s.openCalls), err)
	}
}
