package openstack

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// activeTarget is a figure of an idle computer; it is reported, not asserted.
const activeTarget = "target 180 s"

// guestSteps start the virtual machine "stored" from a volume in Ceph, and connect it to the lab's network.
func (s *site) guestSteps() {
	s.T.Helper()
	s.Step("a virtual machine starts from a volume", s.startGuest("stored", "--boot-from-volume", "1"))
	s.Step("it has an address and its name, and responds", s.reachGuest("stored", 1))
	s.Step("its volume is in Ceph", s.checkBootVolume)
	s.Step("its VNC console responds", s.checkVNC)
	s.Step("another one gets a lease on the host's LAN, and responds there", s.useLAN)
	s.Step("the configuration adds a physical network on the second NIC, and a router", s.openOutside("stored"))
	s.Step("the virtual machine responds at a floating IP", s.reachOutside("stored", 1))
}

// checkEarlyStart checks that the virtual machine has started before nova-compute in this boot.
func (s *site) checkEarlyStart(ctx context.Context) error {
	lead, err := s.Number(ctx, `compute=$(systemctl show --value -p ExecMainStartTimestamp openstack-nova-compute)
		echo $(($(date +%s -d "$compute") - $(stat -c %Y /run/libvirt/qemu/instance-*.pid)))`)
	if err == nil && lead < 0 {
		err = errors.New("the virtual machine has waited for nova-compute")
	}
	s.Figure("start of the virtual machine before that of nova-compute", fmt.Sprint(lead, " s"))
	return err
}

func cloudComponents() []string { return []string{"openstack-controller", "openstack-compute"} }

// prepareGuest creates the image, the network and the security group of a virtual machine.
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
		return s.checkActive(ctx, name)
	}
}

// checkActive checks that a virtual machine is active, and records when it started.
func (s *site) checkActive(ctx context.Context, name string) error {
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

// reachGuest returns the step that compares the identity on the guest's console with its HTTP response. The request
// comes from the namespace of the metadata service, which needs no physical network.
func (s *site) reachGuest(name string, start int) func(context.Context) error {
	return func(ctx context.Context) error {
		begin := time.Now()
		identity, err := s.awaitIdentity(ctx, name, start)
		if err != nil {
			return err
		}
		s.Figure(fmt.Sprintf("until it prints its identity, start %d", start), e2e.Since(begin))
		var network struct{ ID string }
		if err := s.openstack(ctx, &network, "network", "show", "inner"); err != nil {
			return err
		}
		_, address, _ := strings.Cut(identity, " at ")
		address, _, _ = strings.Cut(address, ",")
		const get = `import sys, urllib.request; print(urllib.request.urlopen("http://" + sys.argv[1] + "/", timeout=30).read().decode().strip())`
		out, err := s.Exec(ctx, s.Controller, fmt.Sprintf("ip netns exec ovnmeta-%s python3 -c '%s' %s",
			network.ID, get, address))
		if err == nil && out != identity {
			err = fmt.Errorf("over the network it responds with %q, on its console %q", out, identity)
		}
		return err
	}
}

// declareOutside declares an external network on the second NIC, and the network yard with a router to it.
func (s *site) declareOutside(ctx context.Context) error {
	return s.declareOutsideRange(ctx, "10.77.0.100-10.77.0.119")
}

// declareOutsideRange takes the addresses for the router and for floating IPs.
func (s *site) declareOutsideRange(ctx context.Context, addresses string) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { // both NICs are on one switch
		c.Sysctl = map[string]string{"net.ipv4.conf.all.arp_ignore": "1"}
	}); err != nil {
		return err
	}
	desired := fmt.Sprintf(`{
		"physical": {"plant": %q, "lan": "br-lan"},
		"networks": {
			"outside": {"subnet": %q, "gateway": %q, "range": %q, "physical": "plant", "external": true},
			"lan":     {"physical": "lan", "dhcp": "external"},
			"yard":    {"subnet": "192.168.9.0/24"}
		},
		"routers":  {"edge": {"external": "outside", "networks": ["yard"]}}
	}`, s.Controller.ExtraMAC(1), lab.Subnet, lab.Gateway, addresses)
	if err := s.configureOpenStack(ctx, desired); err != nil {
		return err
	}
	hasRouter := func() error { return s.openstack(ctx, nil, "router", "show", "edge") }
	if err := s.Eventually(ctx, hasRouter); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(time.Time{}, cloudComponents()...))
	return err
}

// openOutside returns the step that gives the virtual machine a floating IP in a new external network.
func (s *site) openOutside(name string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.declareOutside(ctx); err != nil {
			return err
		}
		var floating struct {
			Address string `json:"floating_ip_address"`
		}
		if err := s.openstack(ctx, &floating, "floating", "ip", "create", "outside"); err != nil {
			return err
		}
		if err := s.openstack(ctx, nil, "router", "add", "subnet", "edge", "inner"); err != nil {
			return err
		}
		return s.openstack(ctx, nil, "server", "add", "floating", "ip", name, floating.Address)
	}
}

// reachOutside returns the step that requests the guest's identity at its floating IP, from the lab's network.
func (s *site) reachOutside(name string, start int) func(context.Context) error {
	return func(ctx context.Context) error {
		var floating []struct {
			Address string `json:"Floating IP Address"`
		}
		if err := s.openstack(ctx, &floating, "floating", "ip", "list"); err != nil || len(floating) != 1 {
			return fmt.Errorf("floating addresses are %v: %w", floating, err)
		}
		begin := time.Now()
		identity, err := s.Client(ctx, "curl --silent --show-error --fail --max-time 5 --retry 60 --retry-delay 1 --retry-all-errors http://"+floating[0].Address+"/")
		if err != nil {
			return err
		}
		s.Figure("until it responds at "+floating[0].Address, e2e.Since(begin))
		if !strings.HasPrefix(identity, name+" at 192.168.7.") ||
			!strings.HasSuffix(identity, fmt.Sprintf(", start %d", start)) {
			return fmt.Errorf("at %s it responds with %q", floating[0].Address, identity)
		}
		return nil
	}
}

// awaitIdentity waits until the virtual machine prints its name, address and boot count on its console.
func (s *site) awaitIdentity(ctx context.Context, name string, start int) (line string, err error) {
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
			return fmt.Errorf("it has printed no identity; its console ends with %q", log[max(0, len(log)-2000):])
		}
		return nil
	})
	return line, err
}

func (s *site) checkVNC(ctx context.Context) error {
	var console struct{ URL string }
	if err := s.openstack(ctx, &console, "console", "url", "show", "--novnc", "stored"); err != nil {
		return err
	}
	cmd, err := s.Controller.Command(ctx, "python3", "-c", e2e.ScreenVisit, console.URL, e2e.ClientDir+"/ca.crt")
	if err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("no VNC server at %s: %w: %s", console.URL, err, out)
	}
	return nil
}

// checkBootVolume checks that the only volume in Ceph begins with the guest's boot count.
func (s *site) checkBootVolume(ctx context.Context) error {
	out, err := s.Exec(ctx, s.Controller,
		`for v in $(rbd ls cinder); do rbd export --no-progress cinder/$v - | head -c 8 | od -An -tu8 --endian=big; done`)
	if err == nil && out != "1" {
		err = fmt.Errorf("volumes in Ceph begin with %q, want one with the first start", out)
	}
	return err
}
