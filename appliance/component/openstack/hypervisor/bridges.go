package hypervisor

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/spec"
)

// A physical network can share a link with the host, through a Linux bridge that has the host's addresses:
//
//	NIC or bond - bridge - vmb-NAME = vms-NAME - phy-NAME - br-int - VMs
//
// The host does not depend on Open vSwitch, whose crash would otherwise get it fenced. Macvtap was rejected because VMs
// could not reach their own host.

// switchPortPrefix begins the name of the end of a veth pair that is in Open vSwitch. See [spec.GuestPortPrefix].
const switchPortPrefix = "vms-"

// shareBridge adds the missing commands for the veth pair between a bridge and a physical network. It returns the end
// for the switch.
func (r *reconciler) shareBridge(w *wiring, network string, bridge *nic) (port string) {
	hostEnd := spec.GuestPortPrefix + network
	port = switchPortPrefix + network
	mtu := 0 // the bridge's own may be that of the pair, because it follows its smallest port
	for _, c := range w.nics {
		if c.Master == bridge.Name && c.Name != hostEnd {
			mtu = min(cmp.Or(mtu, c.MTU), c.MTU)
		}
	}
	mtu = cmp.Or(mtu, bridge.MTU)
	find := func(name string) nic {
		i := slices.IndexFunc(w.nics, func(c nic) bool { return c.Name == name })
		return append([]nic{{}}, w.nics...)[i+1]
	}
	ready := func(c nic) bool { return c.MTU == mtu && slices.Contains(c.Flags, "UP") }
	switch end := find(hostEnd); {
	case end.Name == "":
		w.run("ip", "link", "add", "name", hostEnd, "type", "veth", "peer", "name", port)
	case ready(end) && ready(find(port)) && end.Master == bridge.Name:
		return port
	}
	if !r.hasKernelDatapath() {
		// The userspace datapath neither segments packets nor completes their checksums. And it only copies the frames
		// of its end, so the kernel would respond to ARP and accept router advertisements there.
		w.run("ethtool", "--offload", hostEnd, "tx", "off")
		w.run("nft", "add table netdev roost_switch; add chain netdev roost_switch "+port+
			` { type filter hook ingress device "`+port+`" priority 0; policy drop; }`)
	}
	w.run("ip", "link", "set", "dev", port, "mtu", strconv.Itoa(mtu), "up")
	w.run("ip", "link", "set", "dev", hostEnd, "mtu", strconv.Itoa(mtu), "master", bridge.Name, "up")
	return port
}

// filterVLANs limits the port of a shared bridge to the VLANs of the declared networks, because the host's own VLANs
// are on that bridge too. exists is whether the switch has the port; a new one gets its filter in the same transaction.
func (r *reconciler) filterVLANs(ctx context.Context, w *wiring, network, port string, exists bool) error {
	var ids []int // 0 is untagged
	for _, n := range r.Spec.Networks {
		if n.Physical == network {
			ids = append(ids, n.VLAN)
		}
	}
	if t := r.Spec.Tunnel; t != nil && t.Physical == network {
		ids = append(ids, 0)
	}
	slices.Sort(ids)
	if len(ids) == 0 {
		ids = []int{4095} // reserved; an empty list would allow all
	}
	var list []string
	for _, id := range slices.Compact(ids) {
		list = append(list, strconv.Itoa(id))
	}
	want := "[" + strings.Join(list, ",") + "]"
	if exists {
		have, err := r.vsctl(ctx, "get", "Port", port, "trunks")
		if err != nil || strings.Join(have, "") == want {
			return err
		}
	}
	w.additions = append(w.additions, "--", "set", "Port", port, "trunks="+want)
	return nil
}

// removeVeths adds the commands that delete the veth pairs of physical networks that no longer share a bridge.
func (r *reconciler) removeVeths(w *wiring) {
	for _, c := range w.nics {
		network, ours := strings.CutPrefix(c.Name, spec.GuestPortPrefix)
		isBridge := func(c nic) bool { return c.Name == r.Spec.Physical[network] && c.isBridge() }
		if ours && c.Info.Kind == spec.KindVeth && !slices.ContainsFunc(w.nics, isBridge) {
			w.run("ip", "link", "delete", "dev", c.Name)
		}
	}
}

// bridgeCarrier reports whether a port other than that of VMs has a carrier. Theirs always gives the bridge one.
func bridgeCarrier(bridge string, links []link) bool {
	return slices.ContainsFunc(links, func(l link) bool {
		return l.master == bridge && l.carrier && !strings.HasPrefix(l.name, spec.GuestPortPrefix)
	})
}
