package forecast

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

func TestDNSRestartsNeutron(t *testing.T) {
	by := openstacktest.Controller()
	after := openstacktest.Controller().Config
	after.DNS = []string{"10.0.0.1"}
	got := Restarts(by.Host, by.Placement, by.Config, after, func(*spec.Config, int64) int64 { return 0 })
	if !strings.Contains(fmt.Sprint(got), "requests to neutron") {
		t.Errorf("the predicted restarts are %v", got)
	}
}
