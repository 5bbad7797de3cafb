package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

const diskSize = 10 << 30 // sparse

// containers describes four machines with two disks each. The first starts with release 1, the others with later.
func containers(later string) []e2e.Machine {
	var machines []e2e.Machine
	for i, release := range []string{"1", later, later, later} {
		m := e2e.Container(fmt.Sprint("c", i+1), release)
		m.Disks = []int64{diskSize, diskSize}
		machines = append(machines, m)
	}
	return machines
}

// installFirst are the steps that make a site of one host, with one disk in Ceph.
func (s *site) installFirst(machines []e2e.Machine) {
	s.T.Helper()
	disk := fmt.Sprintf("/dev/disk/by-id/roost-%s-c1-disk1", s.Name) // of a container, also beside a VM
	flags := []string{"--ceph", disk, "--ceph-copies", "1", "--ceph-files", "--ceph-objects"}
	if s.kubernetes {
		flags = append(flags, "--kubernetes")
	}
	if s.openStack {
		flags = append(flags, "--openstack", "--personality", s.personality())
	}
	if s.routed {
		flags = append(flags, "--gateway", lab.Gateway)
	}
	s.MakeSite(machines, flags...)
	for i, m := range append([]*lab.Machine{s.Controller, s.Worker}, s.Fleet...) {
		s.machines[fmt.Sprint("controller-", i)] = m
	}
	s.hosts = []string{first}
	s.osds = 1
	s.Step("install the first controller", s.InstallController)
}

// installThree are the steps that make a redundant site of three hosts.
func (s *site) installThree(machines []e2e.Machine) {
	s.T.Helper()
	s.installFirst(machines)
	s.growToThree()
}

func (s *site) growToThree() {
	s.T.Helper()
	s.Step("approve two more controllers", func(ctx context.Context) error { return s.join(ctx, second, third) })
	s.Step("with their disks, three copies and an address, the site becomes redundant", s.makeRedundant)
}

func (s *site) personality() string {
	if s.openStack {
		return "all-in-one"
	}
	return "controller"
}

// join approves blank machines as controllers.
func (s *site) join(ctx context.Context, names ...string) error {
	if err := s.powerOn(ctx, names...); err != nil {
		return err
	}
	for _, name := range names {
		mac := s.machines[name].MAC()
		if _, err := s.AwaitHost(ctx, mac, e2e.Discovered); err != nil {
			return err
		}
		personality := s.personality()
		if name == s.withoutVMs {
			personality = "controller"
		}
		if err := s.Roost(ctx, "host", "approve", mac, "--personality", personality, "--as", name,
			"--root-key", s.Path("site", "root.key")); err != nil {
			return err
		}
		s.hosts = append(s.hosts, name)
	}
	for _, name := range names {
		if err := s.awaitHost(ctx, name, inService); err != nil {
			return err
		}
	}
	return nil
}

// disk returns the entry of a host's data disk with index n.
func (s *site) disk(host string, n int) spec.CephDisk {
	return spec.CephDisk{Host: host, Path: s.machines[host].DataID(n)}
}

func (s *site) declareRedundancy(ctx context.Context) error {
	s.osds = 3
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Addresses = []string{siteAddress + "/24"}
		c.Ceph.Copies = 3
		c.Ceph.Disks = []spec.CephDisk{s.disk(first, 0), s.disk(second, 0), s.disk(third, 0)}
	})
}

func (s *site) makeRedundant(ctx context.Context) error {
	if err := s.declareRedundancy(ctx); err != nil {
		return err
	}
	return s.awaitRedundant(ctx)
}

// awaitRedundant waits until a site that grows survives the loss of any host.
func (s *site) awaitRedundant(ctx context.Context) error {
	if err := s.await(ctx, func() error { return s.checkPlacement(ctx) }); err != nil {
		return err
	}
	if err := s.fetchAccess(ctx); err != nil {
		return err
	}
	if err := s.await(ctx, func() error { return s.checkServices(ctx, s.hosts) }); err != nil {
		return err
	}
	if err := s.await(ctx, func() error { return s.checkSpread(ctx) }); err != nil {
		return err
	}
	if err := s.awaitHealthy(ctx); err != nil {
		return err
	}
	return s.Roost(ctx, "site", "status")
}

// checkServices checks that the site reports the truth about a site of three hosts: with all of them every service
// survives the loss of one, and with two none does but DNS, which needs no quorum.
func (s *site) checkServices(ctx context.Context, running []string) error {
	status, err := s.SiteStatus(ctx)
	if err != nil {
		return err
	}
	for _, service := range status.Services {
		fragile := len(service.StopsWithout) > 0
		if len(running) == 3 && (service.State != api.Up || fragile) ||
			len(running) == 2 && (service.State == api.Down || service.State == api.Unknown ||
				!fragile && service.Name != "dns") {
			return fmt.Errorf("with %d hosts the site reports %+v", len(running), service)
		}
	}
	return nil
}

func inService(h *api.Host) error {
	if h.Phase != api.InService {
		return fmt.Errorf("it is %s", h.Phase)
	}
	return nil
}

// components returns the names of the site's components.
func (s *site) components() []string {
	names := []string{"ceph"}
	if s.kubernetes {
		names = append(names, "kubernetes")
	}
	if s.openStack {
		names = append(names, "openstack-compute")
	}
	return names
}

// awaitHealthy waits until Roost, Ceph and Kubernetes each report that the site has its full redundancy.
func (s *site) awaitHealthy(ctx context.Context) error {
	return s.await(ctx, func() error {
		for _, check := range []func(context.Context) error{s.checkHosts, s.checkPlacement, s.checkCeph, s.checkNodes} {
			if err := check(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// checkHosts checks that all hosts are available, and their components ready.
func (s *site) checkHosts(ctx context.Context) error {
	var hosts []api.Host
	if err := s.Query(ctx, &hosts, "host", "list"); err != nil {
		return err
	}
	var errs []error
	for _, name := range s.hosts {
		i := slices.IndexFunc(hosts, func(h api.Host) bool { return h.Name == name })
		if i < 0 {
			return fmt.Errorf("the site has no host %s", name)
		}
		components := s.components()
		switch name {
		case witness:
			components = []string{"ceph"}
		case s.withoutVMs:
			components = slices.DeleteFunc(components, func(c string) bool { return c == "openstack-compute" })
		}
		if err := e2e.Ready(time.Time{}, components...)(&hosts[i]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// checkPlacement demands three voters, each role on three hosts or more, and no operation in progress. A witness
// has only the first role.
func (s *site) checkPlacement(ctx context.Context) error {
	status, err := s.SiteStatus(ctx)
	switch {
	case err != nil:
		return err
	case status.Stale || status.Store.Fragile || status.Placement == nil:
		return fmt.Errorf("the store is not redundant: %s", status.Store.Reason)
	case len(status.Operations) > 0:
		return fmt.Errorf("in progress: %v", status.Operations)
	}
	roles := []api.Instances{status.Placement.Monitors, status.Placement.Managers}
	if s.kubernetes {
		roles = append(roles, status.Placement.Servers)
	}
	for i, role := range roles {
		if n := len(role.Members()); n < 3-min(i, s.witnesses) || n != len(role) {
			return fmt.Errorf("%d of %d %s are members", n, len(role),
				[]string{"monitors", "managers", "API servers"}[i])
		}
	}
	return nil
}

// awaitHost is [e2e.Site.AwaitHost] for a caller that does not need the record.
func (s *site) awaitHost(ctx context.Context, name string, want func(*api.Host) error) error {
	_, err := s.AwaitHost(ctx, name, want)
	return err
}

// awaitAlarm waits for an alarm of a kind, which must name the repair.
func (s *site) awaitAlarm(ctx context.Context, kind, repair string) error {
	return s.await(ctx, func() error {
		var alarms []api.Alarm
		if err := s.Query(ctx, &alarms, "alarm", "list", "--all"); err != nil {
			return err
		}
		var present []string
		for _, a := range slices.DeleteFunc(alarms, func(a api.Alarm) bool { return !e2e.IsPresent(a) }) {
			present = append(present, a.Kind)
			if a.Kind != kind {
				continue
			}
			text := fmt.Sprintf("%s. %s Next: %s", a.Text, a.Remedy, a.Next)
			fmt.Fprintf(s.Out, "      %s: %s\n", kind, text)
			if !strings.Contains(text, repair) {
				s.T.Errorf("the alarm %s does not name %q", kind, repair)
			}
			return nil
		}
		return fmt.Errorf("%s is not among the alarms %v", kind, present)
	})
}

// forget removes a host from the site. Flags are for roost host forget.
func (s *site) forget(ctx context.Context, host string, flags ...string) error {
	s.hosts = s.except(host)
	return s.Roost(ctx, append([]string{"host", "forget", host}, flags...)...)
}

func offline(h *api.Host) error {
	if h.Availability != api.Offline {
		return fmt.Errorf("it is %s", h.Availability)
	}
	return nil
}

func (s *site) powerOn(ctx context.Context, hosts ...string) error {
	return s.each(hosts, func(m *lab.Machine) error { return m.PowerOn(ctx) })
}

func (s *site) powerOff(hosts ...string) error { return s.each(hosts, (*lab.Machine).PowerOff) }

func (s *site) setCables(in bool, hosts ...string) error {
	return s.each(hosts, func(m *lab.Machine) error { return m.SetCable(in) })
}

// each acts on the machines of hosts at the same time.
func (s *site) each(hosts []string, act func(*lab.Machine) error) error {
	results := make(chan error)
	for _, name := range hosts {
		go func() { results <- act(s.machines[name]) }()
	}
	var errs []error
	for range hosts {
		errs = append(errs, <-results)
	}
	return errors.Join(errs...)
}

// except returns the site's hosts without the named ones.
func (s *site) except(names ...string) []string {
	return slices.DeleteFunc(slices.Clone(s.hosts), func(h string) bool { return slices.Contains(names, h) })
}
