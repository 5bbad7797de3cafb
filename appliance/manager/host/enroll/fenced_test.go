package enroll

import (
	"errors"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestFencedAddress(t *testing.T) {
	h := &api.Host{Name: "new"}
	h.Addresses = []string{"10.0.0.5"}
	config := &spec.Config{Interfaces: []spec.Interface{{Addresses: []string{"10.0.1.5/24"}}}}
	for _, test := range []struct {
		address, other string
		state          api.State
		proof          api.Proof
		hint           string
	}{
		{"10.0.0.5", "", api.FenceCleared, api.ProofLease, "roost host fence old --is-off"},
		{"10.0.1.5", "", api.FenceProven, api.ProofLease, "roost host fence old --is-off"},
		{"10.0.0.5", "id", api.FenceCleared, api.ProofPower, "roost host forget old"},
		{"10.0.0.5", "", api.FenceCleared, api.ProofPower, ""},
		{"10.0.0.5", "", api.FenceReturning, api.ProofLease, ""},
		{"10.0.0.6", "", api.FenceCleared, api.ProofLease, ""},
	} {
		f := &api.Fence{Host: "id", Name: "old", State: test.state, Proof: test.proof}
		f.Addresses = []string{test.address}
		problem := &api.Problem{}
		err := checkFenced([]*api.Fence{f}, h, config, []*api.Host{{ID: test.other}})
		if errors.As(err, &problem) != (test.hint != "") || !strings.HasSuffix(problem.Hint, test.hint) {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
