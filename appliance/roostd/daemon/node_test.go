package daemon

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/trust"
)

// TestDaemonStartsWithoutConfiguration holds that components are neither brought up nor taken away by one that cannot
// be used.
func TestDaemonStartsWithoutConfiguration(t *testing.T) {
	d := contained(t, "aa")
	if err := d.state.Write(linux.ConfigFile, []byte(`{"schema":1,"dns":["x"]}`)); err != nil {
		t.Fatal(err)
	}
	agent, _, err := d.components(&trust.Identity{Assignment: &api.Assignment{}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range agent.Components {
		if err := agent.Ready(c.Name()); err != nil {
			t.Errorf("%s: %v", c.Name(), err)
		}
	}
	if len(agent.Components) == 0 || len(agent.Status()) != 0 {
		t.Errorf("%d components, states %+v", len(agent.Components), agent.Status())
	}
}
