package e2e

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
)

// AddBMC starts the BMC of a host's machine without faults, and registers it. The machine's StartBMC injects faults.
func (s *Site) AddBMC(ctx context.Context, host string) error {
	h, err := s.AwaitHost(ctx, host, func(*api.Host) error { return nil })
	if err != nil {
		return err
	}
	machines, err := s.Lab.Machines()
	if err != nil {
		return err
	}
	for _, m := range machines {
		if !slices.Contains(h.MACs, m.MAC()) {
			continue
		}
		b, err := m.StartBMC()
		if err != nil {
			return err
		}
		return s.Roost(ctx, "host", "bmc", host,
			"--address", b.URL(), "--user", b.User, "--password-file", b.PasswordFile)
	}
	return fmt.Errorf("host %s has no machine in the lab", host)
}
