package hypervisor

import (
	"fmt"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
)

// runGuest makes libvirt's state of a VM with one disk, whose type is network or file.
func runGuest(t *testing.T, h *deployment.Part, name, disk string) {
	openstacktest.WriteFile(t, h.Root, guestsDir+"/"+name+".xml",
		fmt.Sprintf("<domstatus><domain><name>%s</name><uuid>%[1]s</uuid>"+
			"<devices><disk type='%s'/></devices></domain></domstatus>", name, disk))
}
