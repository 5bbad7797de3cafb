package control

import (
	"strings"

	"roost/appliance/api"
	"roost/appliance/trust"
	"roost/images"
)

// Installed returns the configuration of an installed controller's control plane. At the first start, the site record,
// the operators and the controller's own record come from the assignment that the seed signed.
func Installed(id *trust.Identity) (Config, error) {
	authority, err := id.OpenAuthority()
	if err != nil {
		return Config{}, err
	}
	a := id.Assignment
	fingerprint, err := trust.RootFingerprint(a.Root)
	if err != nil {
		return Config{}, err
	}
	site := api.Site{
		Name: a.Site, ID: fingerprint.Hex(), Root: a.Root, Controllers: a.Controllers, Current: a.Release,
		Operators: map[images.Digest]string{},
	}
	for _, line := range a.Operators {
		key, operator, _ := strings.Cut(line, " ")
		site.Operators[images.Digest(key)] = operator
	}
	self := &api.Host{
		Schema: 1, ID: a.Host, Name: a.Name, Phase: api.Installed, Personality: a.Personality, Later: a.Later,
		HostAdmission: api.HostAdmission{Fingerprint: a.Fingerprint, Disk: a.Disk},
		HostHardware:  api.HostHardware{MACs: []string{}},
		HostStatus: api.HostStatus{
			Administrative: api.Locked, Operational: api.Disabled, Availability: api.Online, Reason: "joins",
		},
	}
	return Config{
		Authority: authority, Site: site, Self: self, Config: &a.Config, Registry: a.Controllers[0],
		retired: a.Retired, hostKey: id.Node, fleet: a.Fleet,
	}, nil
}
