package command

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestNextStepOfInstallation(t *testing.T) {
	for volume, want := range map[string]bool{"": true, "v1": false} {
		var out strings.Builder
		printVM(&out, &api.VM{Name: "till", Disks: []api.VMDisk{{Name: "cdrom", Volume: volume, ISO: "setup"}}}, nil)
		if strings.Contains(out.String(), "roost vm disk remove till cdrom") != want {
			t.Errorf("with the volume %q: %s", volume, &out)
		}
	}
}

func TestNICsOfVM(t *testing.T) {
	now := time.Date(2020, 1, 1, 12, 0, 0, 0, time.Local)
	var out strings.Builder
	printVM(&out, &api.VM{NICs: []api.VMNIC{{
		MAC: "fa:16:3e:00:00:01", Network: "lan", Port: api.PortUp,
		Traffic: &api.VMTraffic{
			Interface: "tap1", Model: "virtio", Received: api.NICCounters{Packets: 1, Bytes: 90, Dropped: 7},
			Since: now.Add(-time.Hour), Measured: now, Complete: true,
		},
		Diagnosis: &api.VMNICDiagnosis{Text: "It is silent.", Remedy: "Check it.", Next: "roost vm console till"},
	}, {
		MAC: "fa:16:3e:00:00:02", Network: "lan", Port: api.PortDown, Addresses: []string{"10.77.0.187"},
		Leases: []api.VMLease{{Address: "10.77.0.187", Server: api.LeaseOfSite, Expires: now}},
	}, {
		MAC: "fa:16:3e:00:00:03", Network: "of-release-0.4",
	}}}, nil)
	const want = `NIC:            fa:16:3e:00:00:01 on lan
  Port:         up
  Lease:        none from the site
  Interface:    tap1 on the host, virtio
  Sent:         0 packets, 0 B, 0 dropped
  Received:     1 packet, 90 B, 7 dropped
  Counted:      in the 1h0m0s since the VM started, until 12:00:00
  Diagnosis:    It is silent.
  Next step:    Check it.
  Command:      roost vm console till
NIC:            fa:16:3e:00:00:02 on lan, 10.77.0.187
  Port:         down
  Lease:        10.77.0.187 from the site's boot server, expires in 0s
NIC:            fa:16:3e:00:00:03 on of-release-0.4
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}
