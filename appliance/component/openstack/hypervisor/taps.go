package hypervisor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/component/openstack/deployment"
)

// connectTaps connects the taps of a VM to the switch as os-vif does. It replaces an existing port, because the
// userspace datapath would not read from a new device.
func (r *reconciler) connectTaps(ctx context.Context, d *definition, kernelDatapath bool) error {
	for _, i := range d.Interfaces {
		tap := i.Target.Device
		port := d.port(i)
		if port == "" {
			continue
		}
		add := []string{"add-port", "br-int", tap, "--", "set", "interface", tap, "external_ids:iface-id=" + port,
			"external_ids:iface-status=active", `external_ids:attached-mac="` + i.MAC.Address + `"`,
			"external_ids:vm-uuid=" + d.ID}
		if i.MTU.Size != "" {
			add = append(add, "mtu_request="+i.MTU.Size)
		}
		// ovn-controller creates the same bridge, but may have only just started.
		bridge := []string{"--may-exist", "add-br", "br-int", "--", "set", "bridge", "br-int", "fail_mode=secure",
			"other_config:disable-in-band=true", "datapath_type=" + datapath(kernelDatapath),
			"--", "--if-exists", "del-port", tap}
		for _, command := range [][]string{bridge, add} {
			if _, err := r.vsctl(ctx, command...); err != nil {
				return fmt.Errorf("cannot connect its network: %w", err)
			}
		}
	}
	return nil
}

// reconnectTaps gives a VM new ports before it starts on the userspace datapath. For a rescue and its end, nova
// recreates the taps but not their ports.
func (a *Agent) reconnectTaps(ctx context.Context, d *definition) error {
	r := &reconciler{Reconciler: deployment.Reconciler{Part: &a.Part}, agent: a}
	if !r.exists("sys/class/net/ovs-netdev") { // the device of that datapath
		return nil
	}
	return r.connectTaps(ctx, d, false)
}

// ensureTapsUp sets the ports of VMs up. The userspace datapath writes all flags of a new port back when it makes that
// promiscuous, and so can undo libvirt's change.
func (r *reconciler) ensureTapsUp(ctx context.Context) error {
	files, _ := filepath.Glob(r.Path("sys/class/net/tap*/flags")) // the pattern is well-formed
	for _, file := range files {
		text, _ := os.ReadFile(file) // it is gone if its VM has stopped
		flags, err := strconv.ParseUint(strings.TrimSpace(string(text)), 0, 32)
		if port := filepath.Base(filepath.Dir(file)); err == nil && flags&1 == 0 { // IFF_UP
			_, _ = r.Machine.Run(ctx, nil, "ip", "link", "set", "dev", port, "up") // likewise
		}
	}
	return nil
}

// removeStalePorts deletes the ports whose device has vanished, as after a live migration that lost its source. The
// userspace datapath never reads from the next device of that name, so the VM would arrive here without a network.
func (r *reconciler) removeStalePorts(ctx context.Context) error {
	// A port whose VM is about to start has no number yet. Other steps report a switch that does not respond.
	fields, _ := r.vsctl(ctx, "--bare", "--columns=_uuid,name", "find", "interface", "ofport>0",
		`external_ids:vm-uuid!=""`, "type!=dpdkvhostuserclient") // those never have a device
	for port := range slices.Chunk(fields, 2) {
		if len(port) == 2 && !r.exists("sys/class/net/"+port[1]) { // the get fails if nova has replaced it since
			_, _ = r.vsctl(ctx, "get", "interface", port[0], "name", "--", "del-port", port[1])
		}
	}
	return nil
}
