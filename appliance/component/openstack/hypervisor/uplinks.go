package hypervisor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// uplinkPrefix is the prefix of the bridges of physical networks. Other bridges with it are deleted.
const uplinkPrefix = "phy-"

// nic is a network interface of the host in the output of ip(8).
type nic struct {
	Name      string `json:"ifname"`
	MAC       string `json:"address"`
	Permanent string `json:"permaddr"` // set if it differs from MAC
	Master    string // the bridge or bond of which it is a member
	MTU       int
	Flags     []string
	Addresses []struct{ Local, Scope string } `json:"addr_info"`
	Info      struct {
		Kind string `json:"info_kind"`
	} `json:"linkinfo"`
}

func (c *nic) isBridge() bool { return c.Info.Kind == spec.KindBridge }

// hasUplinks returns nil if the physical networks are connected.
func (r *reconciler) hasUplinks(ctx context.Context) error {
	commands, err := r.uplinks(ctx)
	if err == nil && len(commands) > 0 {
		err = fmt.Errorf("physical networks are not connected yet; next command: %s", strings.Join(commands[0], " "))
	}
	return err
}

func (r *reconciler) ensureUplinks(ctx context.Context) error {
	if len(r.functionsFor(spec.ForSwitch)) > 0 {
		if err := r.Machine.RunUnit(ctx, unitSwitchDevices); err != nil {
			return err
		}
	}
	commands, err := r.uplinks(ctx)
	for _, command := range commands {
		if _, err := r.Machine.Run(ctx, nil, command[0], command[1:]...); err != nil {
			return err
		}
	}
	return err
}

// uplinks returns the remaining commands until each configured physical network has a bridge, with its interface as a
// port, and OVN uses it.
func (r *reconciler) uplinks(ctx context.Context) ([][]string, error) {
	if err := r.checkPhysicalNetworks(); err != nil {
		return nil, err
	}
	bridges, err := r.vsctl(ctx, "list-br")
	if err != nil {
		return nil, err
	}
	w := &wiring{}
	w.nics, err = r.nics(ctx)
	if err != nil {
		return nil, err
	}
	r.removeVeths(w)
	for _, bridge := range bridges {
		name, ours := strings.CutPrefix(bridge, uplinkPrefix)
		if _, wanted := r.Spec.Physical[name]; ours && !wanted {
			w.removals = append(w.removals, "--", "del-br", bridge)
		}
	}
	var mappings []string
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Physical)) {
		mappings = append(mappings, name+":"+uplinkPrefix+name)
		if err := r.uplink(ctx, w, name, slices.Contains(bridges, uplinkPrefix+name)); err != nil {
			return nil, err
		}
	}
	current, err := r.vsctl(ctx, "--if-exists", "get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings")
	if err != nil {
		return nil, err
	}
	if want := strings.Join(mappings, ","); strings.Trim(strings.Join(current, ""), `"`) != want {
		w.additions = append(w.additions, "--", "remove", "Open_vSwitch", ".", "external_ids", "ovn-bridge-mappings")
		if want != "" {
			w.additions = append(w.additions, "--", "set", "Open_vSwitch", ".",
				`external_ids:ovn-bridge-mappings="`+want+`"`)
		}
	}
	if changes := append(w.removals, w.additions...); len(changes) > 0 {
		w.commands = append(w.commands, append([]string{"ovs-vsctl", "--timeout=20"}, changes...))
	}
	return append(w.commands, r.tunnelCommands(w.nics)...), nil
}

// tunnelCommands returns the remaining commands until the bridge of the tunnels has their address.
func (r *reconciler) tunnelCommands(all []nic) [][]string {
	t := r.Spec.Tunnel
	if t == nil {
		return nil
	}
	bridge := uplinkPrefix + t.Physical
	address := netip.MustParsePrefix(t.Address).Addr().String() // the prefix was validated
	for _, c := range all {
		for _, a := range c.Addresses {
			if c.Name == bridge && a.Local == address && slices.Contains(c.Flags, "UP") {
				return nil
			}
		}
	}
	return [][]string{{"ip", "-4", "address", "flush", "dev", bridge},
		{"ip", "address", "add", t.Address, "dev", bridge}, {"ip", "link", "set", "dev", bridge, "up"}}
}

func (r *reconciler) nics(ctx context.Context) (all []nic, err error) {
	out, err := r.Machine.Run(ctx, nil, "ip", "-details", "-json", "address")
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(out, &all); err != nil {
		return nil, errors.Join(errors.New("cannot read the host's network interfaces"), err)
	}
	return all, nil
}

// wiring collects the remaining commands, and the parts of one transaction of Open vSwitch.
type wiring struct {
	nics                []nic // NICs of the host, before any command
	commands            [][]string
	removals, additions []string
}

func (w *wiring) run(command ...string) { w.commands = append(w.commands, command) }

// uplink adds the missing changes for one physical network. exists is whether its bridge exists.
func (r *reconciler) uplink(ctx context.Context, w *wiring, name string, exists bool) error {
	bridge := uplinkPrefix + name
	port := ""
	shared := false
	var options []string
	if d := r.devices.Uplink(name); d != nil {
		if r.dpdk == nil && exists {
			return nil // the bridge keeps its port until the next boot
		}
		port, options = r.dpdkPort(*d)
	} else if mac := r.Spec.Physical[name]; mac != "" {
		c, err := r.findNIC(w.nics, name, mac)
		if err != nil {
			return err
		}
		port = c.Name
		shared = c.isBridge()
		if shared {
			port = r.shareBridge(w, name, c)
		} else if !slices.Contains(c.Flags, "UP") {
			w.run("ip", "link", "set", "dev", port, "up")
		}
	}
	var ports []string
	if exists {
		list, err := r.vsctl(ctx, "list-ports", bridge)
		if err != nil {
			return err
		}
		ports = list
	} else {
		w.additions = append(w.additions, "--", "add-br", bridge, "--", "set", "Bridge", bridge,
			"datapath_type="+datapath(r.hasKernelDatapath()))
	}
	for _, other := range ports {
		if other != port && !strings.HasPrefix(other, "patch-") { // OVN owns patch ports
			w.removals = append(w.removals, "--", "del-port", bridge, other)
		}
	}
	if port != "" && !slices.Contains(ports, port) {
		w.additions = slices.Concat(w.additions, []string{"--", "add-port", bridge, port}, options)
	}
	if shared {
		return r.filterVLANs(ctx, w, name, port, slices.Contains(ports, port))
	}
	return nil
}

// checkPhysicalNetworks rejects declared networks on unknown physical networks.
func (r *reconciler) checkPhysicalNetworks() error {
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Networks)) {
		on := r.Spec.Networks[name].Physical
		if _, ok := r.Spec.Physical[on]; on != "" && !ok {
			return fmt.Errorf(
				"cannot create network %s: the configuration names no interface for physical network %s; add it to openstack.physical", name, on)
		}
	}
	return nil
}

// vsctl queries a list from Open vSwitch.
func (r *reconciler) vsctl(ctx context.Context, args ...string) ([]string, error) {
	out, err := r.Machine.Run(ctx, nil, "ovs-vsctl", append([]string{"--timeout=20"}, args...)...)
	return strings.Fields(string(out)), err
}

// findNIC returns the NIC or the bridge of a physical network. It rejects a NIC that the host uses, because the switch
// would take its packets and the host would become unreachable.
func (r *reconciler) findNIC(all []nic, network, mac string) (*nic, error) {
	for _, c := range all {
		// Virtual interfaces on top of a NIC, such as our bridge, have the same MAC address. In a container, all NICs
		// are of kind veth.
		if c.Name != mac &&
			(!strings.EqualFold(mac, cmp.Or(c.Permanent, c.MAC)) || c.Info.Kind != "" && c.Info.Kind != "veth") {
			continue
		}
		if c.Master != "" && c.Master != "ovs-system" {
			return nil, fmt.Errorf("cannot connect interface %s to physical network %s: it is a member of %s; "+
				"name that in openstack.physical", c.Name, network, c.Master)
		}
		for _, a := range c.Addresses {
			if a.Scope == "global" && !c.isBridge() {
				return nil, fmt.Errorf("cannot connect interface %s (%s) to physical network %s: it has address %s of the host, which would become unreachable. "+
					"Use another interface or a bridge on this one, or list the host's own interfaces in its configuration, so that this one gets no address by DHCP", c.Name, mac, network, a.Local)
			}
		}
		return &c, nil
	}
	return nil, fmt.Errorf("this host has no interface %s, which the configuration names for physical network %s; "+
		"add that bridge, or set its own interface in openstack.physical, with roost host config %s --edit", mac, network, r.NodeName)
}
