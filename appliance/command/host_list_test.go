package command

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestStatesWithoutQuorum(t *testing.T) {
	lost := api.Host{Name: "controller-1", Phase: api.InService}
	lost.Availability = api.Available
	var out strings.Builder
	if err := withUnknownStates(hostTable([]api.Host{lost})).Print(&out, "wide"); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); strings.Contains(text, "available") || !strings.Contains(text, "unknown") {
		t.Errorf("got %s", text)
	}
}
