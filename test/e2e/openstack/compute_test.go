package openstack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// activeTarget is a figure of an idle computer; it is reported, not demanded.
const activeTarget = "target 180 s"

// TestCompute brings all of OpenStack up in a container and starts a virtual machine in it, which reports what it got.
// That machine is emulated, and Open vSwitch switches in its daemon: this computer may have neither KVM nor that
// module.
func TestCompute(t *testing.T) {
	s := start(t, "openstack-compute")
	s.Build("1", "cloud")
	s.MakeSingle(lab.Spec{ExtraNICs: 1}, "--openstack", "--personality", "all-in-one")
	s.BringUp(cloudComponents()...)
	s.Step("measure it", s.measureCloud)
	s.Step("a virtual machine starts", s.startGuest("first"))
	s.Step("it has an address and its name, and is reached", s.reachGuest("first", 1))
	s.Step("its screen is seen", s.seeScreen)
	s.Step("the configuration adds a physical network on the second NIC, and a router", s.openOutside("first"))
	s.Step("the virtual machine is reached from outside of the host", s.reachOutside("first", 1))
	s.Step("all is back after a power cut, the virtual machine too", s.restartCloud("first"))
	s.Step("it is reached from outside again", s.reachOutside("first", 2))
}

// TestComputeVolumes does the same with a virtual machine whose disk is a volume in Ceph on the same host.
func TestComputeVolumes(t *testing.T) {
	s := start(t, "openstack-volumes")
	s.Build("1", "cloud-ceph")
	s.MakeSingle(threeDisks(), s.CephFlags("--openstack", "--personality", "all-in-one")...)
	s.BringUp(append(cloudComponents(), "ceph")...)
	s.Step("measure it", s.measureCloud)
	s.startStored()
	s.Step("all is back after a power cut, the virtual machine too", s.restartCloud("stored"))
}

// startStored are the steps that start the virtual machine stored from a volume in Ceph.
func (s *site) startStored() {
	s.T.Helper()
	s.Step("a virtual machine starts from a volume", s.startGuest("stored", "--boot-from-volume", "1"))
	s.Step("it has an address and its name, and is reached", s.reachGuest("stored", 1))
	s.Step("its volume is in Ceph", s.seeVolume)
}

func cloudComponents() []string { return []string{"openstack-controller", "openstack-compute"} }

func (s *site) measureCloud(ctx context.Context) error {
	for _, name := range cloudComponents() {
		took, err := s.TimeToReady(ctx, name)
		if err != nil {
			return err
		}
		s.Figure("roostd start to "+name+" ready, from nothing", took.String())
	}
	used, err := s.HostMemory(ctx)
	if err != nil {
		return err
	}
	s.Figure("memory of the host, proportional, before any virtual machine", fmt.Sprintf("%d MiB", used))
	return nil
}

// prepareGuest gives the cloud what a virtual machine needs.
func (s *site) prepareGuest(ctx context.Context) error {
	kernel, initrd, err := s.Guest(ctx)
	if err != nil {
		return err
	}
	for name, content := range map[string][]byte{"kernel": kernel, "initrd": initrd, "disk": make([]byte, 1<<20)} {
		if err := s.Upload(ctx, name, string(content)); err != nil {
			return err
		}
	}
	var parts [2]struct{ ID string }
	for i, kind := range [][2]string{{"kernel", "aki"}, {"initrd", "ari"}} {
		if err := s.openstack(ctx, &parts[i], "image", "create", kind[0], "--disk-format", kind[1],
			"--container-format", kind[1], "--file", e2e.ClientDir+"/"+kind[0]); err != nil {
			return err
		}
	}
	for _, args := range [][]string{
		{"image", "create", "guest", "--disk-format", "raw", "--container-format", "bare", "--file",
			e2e.ClientDir + "/disk",
			"--property", "kernel_id=" + parts[0].ID, "--property", "ramdisk_id=" + parts[1].ID, "--property",
			"os_command_line=console=ttyS0 panic=-1"},
		{"network", "create", "inner"},
		{"subnet", "create", "inner", "--network", "inner", "--subnet-range", "192.168.7.0/24"},
		{"security", "group", "create", "web"},
		{"security", "group", "rule", "create", "web", "--protocol", "tcp", "--dst-port", "80"},
	} {
		if err := s.openstack(ctx, nil, args...); err != nil {
			return err
		}
	}
	return nil
}

// startGuest starts the site's first virtual machine.
func (s *site) startGuest(name string, more ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.prepareGuest(ctx); err != nil {
			return err
		}
		args := append([]string{"server", "create", name, "--flavor", "tiny", "--image", "guest", "--network", "inner",
			"--security-group", "web", "--wait"}, more...)
		if err := s.openstack(ctx, nil, args...); err != nil {
			return err
		}
		return s.noteActive(ctx, name)
	}
}

// noteActive demands a virtual machine that runs, and tells since when.
func (s *site) noteActive(ctx context.Context, name string) error {
	var server struct {
		Status   string `json:"status"`
		Launched string `json:"OS-SRV-USG:launched_at"` // UTC
	}
	if err := s.openstack(ctx, &server, "server", "show", name); err != nil {
		return err
	}
	if server.Status != "ACTIVE" {
		return fmt.Errorf("the virtual machine is %s", server.Status)
	}
	launched, err := time.Parse("2006-01-02T15:04:05", strings.TrimSuffix(server.Launched, ".000000"))
	if err != nil {
		return err
	}
	begin, err := s.Number(ctx, `date +%s -d "$(systemctl show --value -p ExecMainStartTimestamp roostd.service)"`)
	if err != nil {
		return err
	}
	s.Figure("roostd start on an empty site to the first virtual machine active ("+activeTarget+")",
		launched.Sub(time.Unix(int64(begin), 0)).String())
	return nil
}

// reachGuest demands of the virtual machine that it says on its console who it is, and says the same over the network,
// from where the metadata service is in it: what a host without a physical network has in it itself.
func (s *site) reachGuest(name string, start int) func(context.Context) error {
	return func(ctx context.Context) error {
		begin := time.Now()
		says, err := s.heardGuest(ctx, name, start)
		if err != nil {
			return err
		}
		s.Figure(fmt.Sprintf("until it speaks on its console, start %d", start), e2e.Since(begin))
		var network struct{ ID string }
		if err := s.openstack(ctx, &network, "network", "show", "inner"); err != nil {
			return err
		}
		_, address, _ := strings.Cut(says, " at ")
		address, _, _ = strings.Cut(address, ",")
		const get = `import sys, urllib.request; print(urllib.request.urlopen("http://" + sys.argv[1] + "/", timeout=30).read().decode().strip())`
		out, err := s.Exec(ctx, s.Controller, fmt.Sprintf("ip netns exec ovnmeta-%s python3 -c '%s' %s",
			network.ID, get, address))
		if err == nil && out != says {
			err = fmt.Errorf("over the network it says %q, on its console %q", out, says)
		}
		return err
	}
}

// openOutside has the site document give the cloud some addresses of the lab's network, which the second network card
// is in too, and the virtual machine one of them.
func (s *site) openOutside(name string) func(context.Context) error {
	return func(ctx context.Context) error {
		start := time.Now()
		desired := fmt.Sprintf(`{
			"physical": {"plant": %q},
			"networks": {
				"outside": {"subnet": %q, "gateway": %q, "range": "10.77.0.200-10.77.0.219", "physical": "plant", "external": true},
				"yard":    {"subnet": "192.168.9.0/24"}
			},
			"routers":  {"edge": {"external": "outside", "networks": ["yard"]}}
		}`, s.Controller.ExtraMAC(1), lab.Subnet, lab.Gateway)
		if err := s.configureOpenStack(ctx, desired); err != nil {
			return err
		}
		if _, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, cloudComponents()...)); err != nil {
			return err
		}
		var floating struct {
			Address string `json:"floating_ip_address"`
		}
		if err := s.openstack(ctx, &floating, "floating", "ip", "create", "outside"); err != nil {
			return err
		}
		return errors.Join(
			s.openstack(ctx, nil, "router", "add", "subnet", "edge", "inner"),
			s.openstack(ctx, nil, "server", "add", "floating", "ip", name, floating.Address))
	}
}

// reachOutside demands of the virtual machine that it says over its floating address who it is, to a client in the
// lab's network.
func (s *site) reachOutside(name string, start int) func(context.Context) error {
	return func(ctx context.Context) error {
		var floating []struct {
			Address string `json:"Floating IP Address"`
		}
		if err := s.openstack(ctx, &floating, "floating", "ip", "list"); err != nil || len(floating) != 1 {
			return fmt.Errorf("floating addresses are %v: %w", floating, err)
		}
		begin := time.Now()
		says, err := s.Client(ctx, "curl --silent --show-error --fail --max-time 5 --retry 60 --retry-delay 1 --retry-all-errors http://"+floating[0].Address+"/")
		if err != nil {
			return err
		}
		s.Figure("until it answers at "+floating[0].Address, e2e.Since(begin))
		if !strings.HasPrefix(says, name+" at 192.168.7.") ||
			!strings.HasSuffix(says, fmt.Sprintf(", start %d", start)) {
			return fmt.Errorf("at %s it says %q", floating[0].Address, says)
		}
		return nil
	}
}

// heardGuest waits until the virtual machine prints on its console who it is.
func (s *site) heardGuest(ctx context.Context, name string, start int) (line string, err error) {
	err = s.Eventually(ctx, func() error {
		log, err := s.openstackText(ctx, "console", "log", "show", name)
		if err != nil {
			return err
		}
		_, line, _ = strings.Cut(log, "guest: I am ")
		line, _, _ = strings.Cut(line, "\n")
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, name+" at 192.168.7.") ||
			!strings.HasSuffix(line, fmt.Sprintf(", start %d", start)) {
			return fmt.Errorf("it does not print who it is; the end of its console is %q", log[max(0, len(log)-2000):])
		}
		return nil
	})
	return line, err
}

func (s *site) seeScreen(ctx context.Context) error {
	var console struct{ URL string }
	if err := s.openstack(ctx, &console, "console", "url", "show", "--novnc", "first"); err != nil {
		return err
	}
	cmd, err := s.Controller.Command(ctx, "python3", "-c", e2e.ScreenVisit, console.URL, e2e.ClientDir+"/ca.crt")
	if err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("no screen at %s: %w: %s", console.URL, err, out)
	}
	return nil
}

// seeVolume demands that what the virtual machine wrote to its disk is at the head of an image in Ceph: how often it
// started.
func (s *site) seeVolume(ctx context.Context) error {
	out, err := s.Exec(ctx, s.Controller,
		`for v in $(rbd ls cinder); do rbd export --no-progress cinder/$v - | head -c 8 | od -An -tu8 --endian=big; done`)
	if err == nil && out != "1" {
		err = fmt.Errorf("volumes in Ceph begin with %q, want one with the first start", out)
	}
	return err
}

// restartCloud pulls the plug and demands all back: the virtual machine with its disk, which counts its starts.
func (s *site) restartCloud(name string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.Controller.PowerOff(); err != nil {
			return err
		}
		start, err := s.PowerOnComponents(ctx, cloudComponents()...)
		if err != nil {
			return err
		}
		s.Figure("power on to control plane and virtual machines ready again ("+apisBackTarget+")", e2e.Since(start))
		if err := os.RemoveAll(s.Path("cloud")); err != nil { // what the container had of it is gone
			return err
		}
		return s.reachGuest(name, 2)(ctx)
	}
}
