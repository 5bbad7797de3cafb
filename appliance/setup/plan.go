package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// AnyLease stands for the lease of a machine that has not booted yet (RFC 5737).
const AnyLease = "192.0.2.10/24"

// SiteFileOf returns the valid file of a planned site. lease is the address with prefix length that the site takes if
// its plan has none. The file lists the fleet's admins only because it needs an operator.
func SiteFileOf(a *api.Admission, admins []api.Person, lease string) (*trust.SiteFile, error) {
	plan := a.Plan
	config := &spec.SiteConfig{}
	address, err := netip.ParsePrefix(cmp.Or(plan.Address, lease))
	if err != nil {
		return nil, fmt.Errorf("cannot use address %.60q: want one with prefix length, for example 10.77.0.2/24",
			plan.Address)
	}
	if len(plan.Config) > 0 {
		config, err = fleet.Patched(config, plan.Config)
		if err != nil {
			return nil, err
		}
	}
	if plan.Address == "" && (plan.Gateway != "" || !config.Network.IsEmpty()) {
		return nil, errors.New("cannot use a gateway or the section network without an address")
	}
	file := &trust.SiteFile{
		Name: a.Name, Root: a.Root, Controller: "https://" + netip.AddrPortFrom(address.Addr(), api.Port).String(),
		First: trust.Selector{
			Serial: plan.Serial, Name: "controller-0", Personality: string(plan.Personality), Disk: plan.Disk,
			Wipe: plan.Wipe, Address: address.String(), Gateway: plan.Gateway,
		},
		Config: spec.Config{Schema: 1, Hostname: "controller-0", PXE: "off", Shared: config.Shared},
	}
	file.Config.NetworkDefaults = cmp.Or(config.NetworkDefaults, spec.NetplanDefaults)
	file.Config = *file.Config.WithNetplanDefaults()
	if len(config.DNS) == 0 {
		file.Config.DNS = plan.DNS
	}
	file.Config.SetDefaults()
	for _, admin := range admins {
		if key, err := trust.ReadKey(admin.Key); err == nil {
			operator := trust.Operator{Name: admin.Name, Key: trust.Fingerprint(key), Role: admin.Role}
			file.Operators = append(file.Operators, operator)
		}
	}
	file, err = file.Bind("")
	if err != nil {
		return nil, err
	}
	if problems := file.Problems(); len(problems) > 0 {
		return nil, errors.New(problems[0])
	}
	return file, nil
}
