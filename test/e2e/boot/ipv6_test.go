package boot

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestIPv6 grows a site on a network that has neither IPv4 nor a router.
func TestIPv6(t *testing.T) {
	s := start(t, "ipv6")
	s.BuildEdge()
	s.MakeSite([]e2e.Machine{
		e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2"}), e2e.Container("c3", "1"), e2e.Container("c4", "1"),
	}, "--address", "fd00:77::2/64")
	s.Step("replace IPv4 by IPv6 in the lab", func(ctx context.Context) error {
		const script = `ip -n "$1" -4 address flush dev "$2"; ip -n "$1" address add fd00:77::1/64 dev "$2" nodad`
		return e2e.Tool(ctx, "sh", "-ec", script, "sh", s.Lab.Namespace(), s.Lab.Interface())
	})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("it listens only on declared ports", func(ctx context.Context) error {
		return s.CheckPorts(ctx, s.Controller, "1")
	})
	s.Step("approve two more controllers", s.GrowToThree)
	s.Step("the active controller loses its power: another takes over", s.FailOver)
	s.Step("each controller has one static address and no default route", s.checkStaticAddresses)
	s.Step("boot a blank virtual machine from the network with Secure Boot, and discover it", s.DiscoverWorker)
	s.Step("install it as a worker, which keeps its address", s.installWithSameAddress)
}

func (s *site) checkStaticAddresses(ctx context.Context) error {
	const script = `set -ex; ip address; ip -6 route
		test "$(ip -o address show scope global | wc -l)" = 1
		ip -o address show permanent | grep 'fd00:77::.*/64'
		test -z "$(ip -6 route show default)"`
	for _, m := range append([]*lab.Machine{s.Controller}, s.Fleet...) {
		if err := s.Script(ctx, m, script); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) installWithSameAddress(ctx context.Context) error {
	before, err := s.AwaitHost(ctx, s.Worker.MAC(), e2e.Discovered)
	if err != nil {
		return err
	}
	if err := s.InstallWorker(ctx); err != nil {
		return err
	}
	after, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
	if err == nil && !slices.Equal(before.Addresses, after.Addresses) {
		return fmt.Errorf("it was discovered with %s, and now has %s", before.Addresses, after.Addresses)
	}
	return err
}
