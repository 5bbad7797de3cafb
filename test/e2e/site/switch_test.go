package site

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/vishvananda/netlink"

	"roost/appliance/lab"
	"roost/test/e2e"
	"roost/test/scenario"
)

// managementBridge has the containers' second NICs. It is an access port of the management VLAN.
const managementBridge = "vlan10"

// switchScript starts Open vSwitch in user space. The lab's bridge is its native VLAN, and this computer has the first
// address in VLANs 10 and 20.
const switchScript = `
ovsdb-tool create conf.db "$TREE/usr/share/openvswitch/vswitch.ovsschema"
ovsdb-server conf.db --remote=punix:db.sock --pidfile --detach --no-chdir >/dev/null 2>&1
ovs-vsctl --no-wait init
ovs-vswitchd --disable-system --pidfile --detach --log-file >/dev/null 2>&1
ovs-vsctl add-br tor -- set bridge tor datapath_type=netdev
for vlan in 1 10 20; do
	ovs-vsctl add-port tor access$vlan tag=$vlan -- set interface access$vlan type=internal
	ip link set access$vlan up
done
ip link set roost0 address 02:00:00:00:00:01
ip link set access1 master roost0
ip link add vlan10 address 02:00:00:00:00:10 up type bridge
ip link set access10 master vlan10
ip address add 10.77.10.1/24 dev vlan10
ip address add 10.77.20.1/24 dev access20
echo 0 >/proc/sys/net/ipv4/ip_forward`

// portsScript connects a VM as the manual says: its first two NICs to an LACP group that falls back to one port, and
// the others to two plain trunks.
const portsScript = `
for port in tap-VM tap-VM-1 tap-VM-2 tap-VM-3; do
	ip link set $port nomaster arp off mtu 9000
	echo 1 >/proc/sys/net/ipv6/conf/$port/disable_ipv6
	echo 1 >/proc/sys/net/ipv4/conf/$port/rp_filter
done
ovs-vsctl add-bond tor VM tap-VM tap-VM-1 lacp=active bond_mode=balance-tcp vlan_mode=native-untagged tag=1 \
	trunks=1,10,20 other_config:lacp-fallback-ab=true other_config:lacp-time=fast other_config:bond-primary=tap-VM
for port in tap-VM-2 tap-VM-3; do
	ovs-vsctl add-port tor $port trunks=30,40 -- set interface $port lldp:enable=true
done`

// makeSwitchedLab makes the lab, and starts its switch.
func (s *site) makeSwitchedLab(ctx context.Context) error {
	if err := s.MakeLab(ctx); err != nil {
		return err
	}
	s.T.Cleanup(func() {
		if err := s.onSwitch(context.Background(), "kill $(cat *.pid)"); err != nil {
			s.T.Error(err)
		}
	})
	return s.onSwitch(ctx, switchScript)
}

// addToSwitch adds a VM with four NICs, or a container, whose second NIC is an access port.
func (s *site) addToSwitch(ctx context.Context, m e2e.Machine) (*lab.Machine, error) {
	m.ExtraNICs = max(m.ExtraNICs, 1)
	m.ExtraBridge = managementBridge
	added, err := s.Add(ctx, m)
	if err != nil || m.Kind == lab.Container {
		return added, err
	}
	return added, s.onSwitch(ctx, strings.ReplaceAll(portsScript, "VM", m.Name))
}

// onSwitch runs a script in the lab's network, with the programs of Open vSwitch.
func (s *site) onSwitch(ctx context.Context, script string) error {
	tree, err := scenario.FindPrograms("openvswitch")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.Path("ovs"), 0o700); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "sh", "-ec", `export OVS_RUNDIR="$PWD" OVS_LOGDIR="$PWD" OVS_DBDIR="$PWD"
PATH="$PATH:$TREE/usr/bin:$TREE/usr/sbin:$TREE/usr/lib/openvswitch-switch"
export LD_LIBRARY_PATH="$(echo "$TREE"/usr/lib/*-linux-gnu)"
`+script)
	cmd.Dir = s.Path("ovs")
	cmd.Env = append(os.Environ(), "TREE="+tree)
	return s.Lab.Do(func() error {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("on the switch: %w: %s", err, out)
		}
		return nil
	})
}

// setPort connects or pulls the cable of a VM's n-th NIC. Both ends notice it at once.
func (s *site) setPort(ctx context.Context, m *lab.Machine, n int, up bool) error {
	return s.Lab.Do(func() error {
		port, err := netlink.LinkByName(strings.TrimSuffix(fmt.Sprintf("tap-%s-%d", m.Name, n), "-0"))
		if err != nil {
			return err
		}
		if err := m.SetCarrier(ctx, n, up); err != nil {
			return err
		}
		if up {
			return netlink.LinkSetUp(port)
		}
		return netlink.LinkSetDown(port)
	})
}
