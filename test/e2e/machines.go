package e2e

import (
	"context"
	"fmt"
	"os"

	"roost/appliance/lab"
	"roost/images/keys"
)

// MakeLab makes the lab. The firmware of its virtual machines enforces Secure Boot with the fixture's keys.
func (s *Site) MakeLab(ctx context.Context) error {
	set, err := keys.Open(s.Fixture.Keys)
	if err != nil {
		return err
	}
	enrolled := &lab.Keys{}
	for use, list := range map[string]*[]byte{keys.PK: &enrolled.PK, keys.KEK: &enrolled.KEK, keys.DB: &enrolled.DB} {
		*list, err = set.SignatureList(use)
		if err != nil {
			return err
		}
	}
	s.Lab, err = lab.Up(ctx, lab.Config{Name: s.Name, Dir: s.Path("lab"), SecureBoot: enrolled})
	if err != nil {
		return err
	}
	s.watched.Store(s.Lab)
	return nil
}

// Machine describes a machine of a scenario.
type Machine struct {
	lab.Spec
	Release string // release that a container starts with; a virtual machine boots from the network
}

// Container describes a container that starts with release n.
func Container(name, n string) Machine {
	return Machine{Spec: lab.Spec{Name: name, Kind: lab.Container}, Release: n}
}

// VM describes a virtual machine.
func VM(spec lab.Spec) Machine { return Machine{Spec: spec} }

// Add adds a machine to the lab, powered off.
func (s *Site) Add(ctx context.Context, m Machine) (*lab.Machine, error) {
	if m.Release != "" {
		r, err := s.Open(ctx, m.Release)
		if err != nil {
			return nil, err
		}
		m.Root, err = s.Lab.Unpack(ctx, r)
		if err != nil {
			return nil, err
		}
	}
	if m.Kind != lab.Container {
		fmt.Fprintf(s.Out, "      %s runs under %s\n", m.Name, s.Lab.Accelerator())
	}
	return s.Lab.Add(m.Spec)
}

// MakeSite is the step that makes the lab and the site file. The machines are the first controller, then the worker,
// then the fleet. Flags are for roost site init.
func (s *Site) MakeSite(machines []Machine, flags ...string) {
	s.T.Helper()
	s.Step("make the site file and the lab", func(ctx context.Context) error {
		if err := s.MakeLab(ctx); err != nil {
			return err
		}
		for i, spec := range machines {
			m, err := s.Add(ctx, spec)
			switch {
			case err != nil:
				return err
			case i == 0:
				s.Controller = m
			case i == 1:
				s.Worker = m
			default:
				s.Fleet = append(s.Fleet, m)
			}
		}
		return s.InitSite(ctx, flags...)
	})
}

// InitSite makes the site file for [Site.Controller]. Flags are for roost site init.
func (s *Site) InitSite(ctx context.Context, flags ...string) error {
	return s.Roost(ctx, append([]string{"site", "init", s.Path("site"), "--name", SiteName,
		"--address", lab.Controller + "/24", "--mac", s.Controller.MAC()}, flags...)...)
}

// Containers describes c1, the first controller; c2, the worker; c3 and c4, later controllers; c5, which replaces one;
// and c6, which is never installed. A container does not boot from the network, so those from c3 on start with the
// release that the site will offer by then. The first two have a disk.
func Containers(later string) []Machine {
	machines := []Machine{Container("c1", "1"), Container("c2", "1")}
	for i := range machines {
		machines[i].Disks = []int64{1 << 30}
	}
	for _, name := range []string{"c3", "c4", "c5", "c6"} {
		machines = append(machines, Container(name, later))
	}
	return machines
}

// MachineOf returns the machine of a host.
func (s *Site) MachineOf(host string) *lab.Machine {
	switch host {
	case "controller-0":
		return s.Controller
	case "worker-0":
		return s.Worker
	}
	i, ok := map[string]int{"controller-1": 0, "controller-2": 1, "witness-0": 1, "controller-3": 2}[host]
	if !ok {
		s.T.Fatalf("host %s has no machine", host)
	}
	return s.Fleet[i]
}

// MakeSingle is the step that makes a site of one host: a container, or a virtual machine if [Site.Virtual] is set.
func (s *Site) MakeSingle(spec lab.Spec, flags ...string) {
	s.T.Helper()
	spec.Name = "c1"
	spec.Kind = lab.Container
	if s.Virtual {
		spec.Kind = lab.VirtualMachine
		spec.CPUs = max(spec.CPUs, 2) // one CPU takes an hour to start the components
	}
	s.MakeSite([]Machine{{Spec: spec, Release: "1"}}, flags...)
}

// Disk returns the stable name of the n-th data disk of the one host. There need not be a lab yet.
func (s *Site) Disk(n int) string {
	if s.Virtual {
		return fmt.Sprintf("/dev/disk/by-id/virtio-c1-disk%d", n)
	}
	return fmt.Sprintf("/dev/disk/by-id/roost-%s-c1-disk%d", s.Name, n)
}

// CephFlags returns the flags of roost site init that give Ceph the first three data disks.
func (s *Site) CephFlags(more ...string) []string {
	return append([]string{"--ceph", s.Disk(1), "--ceph", s.Disk(2), "--ceph", s.Disk(3)}, more...)
}

// releaseTree mounts the root image of the one host, whose static programs run on this computer, too.
func (s *Site) releaseTree(ctx context.Context) (string, error) {
	if s.tree != "" {
		return s.tree, nil
	}
	tree := s.Path("root")
	if err := os.MkdirAll(tree, 0o755); err != nil {
		return "", err
	}
	if err := Tool(ctx, "mount", "-t", "erofs", "-o", "loop,ro", s.Controller.Root.Files.Root, tree); err != nil {
		return "", err
	}
	s.tree = tree
	return tree, nil
}
