package e2e

import (
	"path/filepath"

	"roost/appliance/lab"
)

// MakeSiteWithTwoNetworks is [Site.MakeSite] for containers with a NIC on each of the lab's switches. The site has the
// subnets first and second.
func (s *Site) MakeSiteWithTwoNetworks(machines []Machine, flags ...string) {
	s.T.Helper()
	for i := range machines {
		machines[i].ExtraNICs = 1
		machines[i].ExtraBridge = lab.SecondBridge
	}
	file, err := filepath.Abs(s.Testdata("networks/two.yaml"))
	if err != nil {
		s.T.Fatal(err)
	}
	s.MakeSite(machines, append(flags, "--network", file)...)
}
