package hypervisor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
)

// Open vSwitch on DPDK uses the userspace datapath, and neutron then binds the ports of VMs as vhost-user sockets. The
// choice holds for an entire boot: running VMs cannot change their kind of port, and each boot has an empty database.

const (
	dpdkProgram = "usr/lib/openvswitch-switch-dpdk/ovs-vswitchd-dpdk"
	dpdkState   = deployment.RunDir + "/dpdk.json"
)

// dpdk has the settings with which the switch runs. Its methods accept nil, except file and apply.
type dpdk struct {
	CPUs     spec.CPUs // CPUs that poll; empty: those of the platform
	Platform spec.CPUs
	Pages    []int // by NUMA node: the size in KiB of the pages that the switch takes; 0 if it has too few
}

// dpdkOfBoot returns the settings of this boot; nil if the switch does not use DPDK.
func (r *reconciler) dpdkOfBoot(c *spec.Config) (*dpdk, error) {
	d := &dpdk{Platform: c.CPU.Platform}
	text, err := os.ReadFile(r.Path(dpdkState))
	switch {
	case err == nil:
		return d, json.Unmarshal(text, d)
	case !os.IsNotExist(err):
		return nil, err
	case r.Spec.DPDK == nil || r.exists(switchDir+"/conf.db"):
		return nil, nil
	case !r.exists(dpdkProgram):
		return nil, errors.New("cannot use DPDK: the release does not have it; add roost:parts/openstack-dpdk.yaml " +
			"to its recipe, or remove openstack.dpdk")
	}
	d.CPUs = r.Spec.DPDK.CPUs
	d.Pages = r.switchPages()
	if len(d.Pages) == 0 {
		return nil, fmt.Errorf("cannot use DPDK: no NUMA node has 1 GiB of huge pages; reserve them in hugePages, "+
			"and run roost host restart %s", r.NodeName)
	}
	return d, nil
}

// switchPages returns the page size that DPDK chooses on each NUMA node, which is the largest. It is empty if no node
// has enough pages.
func (r *reconciler) switchPages() (sizes []int) {
	const pattern = "sys/devices/system/node/node%v/hugepages/hugepages-%vkB/nr_hugepages"
	files, _ := filepath.Glob(r.Path(fmt.Sprintf(pattern, "*", "*"))) // the pattern is well-formed
	for _, file := range files {
		var node, size int
		text, _ := os.ReadFile(file) // it then has no pages
		count, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		_, err := fmt.Sscanf(strings.TrimPrefix(file, r.Path("sys")), strings.TrimPrefix(pattern, "sys"), &node, &size)
		if err == nil && count*size >= spec.SwitchMemory>>10 {
			sizes = append(sizes, make([]int, max(node+1-len(sizes), 0))...)
			sizes[node] = max(sizes[node], size)
		}
	}
	return sizes
}

// file returns the record of the settings, which stays until the next boot.
func (d *dpdk) file() component.File {
	text, _ := json.Marshal(d) // only strings and numbers
	return component.File{Path: dpdkState, Mode: 0o644, Text: string(text) + "\n"}
}

// cpus returns the CPUs that only the switch uses.
func (d *dpdk) cpus() spec.CPUs {
	if d == nil {
		return ""
	}
	return d.CPUs
}

// apply makes the unit of the switch use DPDK.
func (d *dpdk) apply(u deployment.Service) deployment.Service {
	u.Exec = append([]string{"@/" + dpdkProgram}, u.Exec...) // ovs-appctl finds it by its usual name
	u.Lines = append(slices.Clone(u.Lines), "DeviceAllow=/dev/vfio/vfio rw", "DeviceAllow=char-vfio rw")
	if d.CPUs != "" { // system.slice has only the platform's CPUs; the polling threads move to their own
		u.Lines = append(u.Lines, "Slice=dpdk.slice", "CPUAffinity="+string(d.Platform))
	}
	return u
}

// switchSettings returns the settings in the switch's database.
func (d *dpdk) switchSettings() (list []string) {
	if d == nil {
		return nil
	}
	set := func(key, value string) { list = append(list, `other_config:`+key+`=\"`+value+`\"`) }
	var memory, limits []string
	for _, size := range d.Pages {
		limits = append(limits, strconv.Itoa(spec.SwitchMemory>>20))
		memory = append(memory, strconv.Itoa(min(size, 1)*spec.SwitchMemory>>20))
	}
	set("dpdk-init", "true")
	set("dpdk-socket-mem", strings.Join(memory, ","))
	set("dpdk-socket-limit", strings.Join(limits, ","))
	set("dpdk-extra", "--allow=0000:00:00.0") // no NIC; otherwise it would probe those of VMs and pods
	if d.CPUs == "" {
		set("pmd-sleep-max", "1000") // microseconds
		return list
	}
	numbers, _ := d.CPUs.Numbers() // already validated
	mask := new(big.Int)
	for _, n := range numbers {
		mask.SetBit(mask, n, 1)
	}
	set("pmd-cpu-mask", "0x"+mask.Text(16))
	return list
}

// reservedPages returns the settings that keep nova from giving the switch's huge pages to VMs.
func (d *dpdk) reservedPages() (values []string) {
	for node := 0; d != nil && node < len(d.Pages); node++ {
		if size := d.Pages[node]; size > 0 {
			values = append(values, "reserved_huge_pages",
				fmt.Sprintf("node:%d,size:%d,count:%d", node, size, spec.SwitchMemory>>10/size))
		}
	}
	return values
}

// switchDevicesUnit returns the unit that lets the switch open its functions, and no others.
func switchDevicesUnit(functions []deployment.Function) deployment.Service {
	command := []string{"-/usr/bin/chown", switchUser} // the port of a missing one has an error
	for _, f := range functions {
		command = append(command, "/dev/vfio/"+f.Group)
	}
	return deployment.Service{Name: unitSwitchDevices, Description: "Open vSwitch, access to its devices", User: "root",
		Oneshot: true, Exec: command, Lines: append(deployment.Capabilities(false, "CAP_CHOWN"), "PrivateDevices=no")}
}

// dpdkPort returns the port of a device, and the arguments of ovs-vsctl that follow its creation. The port is empty
// while the switch cannot use the device.
func (s *deviceSet) dpdkPort(d spec.Device) (port string, options []string) {
	i := slices.IndexFunc(s.functions, func(f deployment.Function) bool { return f.Device == d })
	if i < 0 || s.dpdk == nil {
		return "", nil
	}
	address := s.functions[i].Address
	port = "dpdk-" + address
	return port, []string{"--", "set", "Interface", port, "type=dpdk", `options:dpdk-devargs="` + address + `"`}
}

// dpdkLink returns why the switch has no link through a device; "" if it has one. The switch reports the error of a
// port only in its database.
func (a *Agent) dpdkLink(ctx context.Context, c *spec.Config, d spec.Device) string {
	functions, _ := a.Functions(c, spec.ForSwitch) // it then has no port
	set := deviceSet{functions: functions, dpdk: &dpdk{}}
	port, _ := set.dpdkPort(d)
	if _, err := os.Stat(filepath.Join("/", a.Root, dpdkState)); err != nil {
		return "needs DPDK, which starts with the next boot"
	}
	if port == "" {
		return "is not bound"
	}
	out, err := a.Machine.Run(ctx, nil, "ovs-vsctl", "--timeout=20", "get", "Interface", port, "link_state", "error")
	switch state, cause, _ := strings.Cut(strings.TrimSpace(string(out)), "\n"); {
	case err != nil:
		return "is not a port of the switch"
	case cause != "[]":
		return "has failed: " + cause
	case state != "up":
		return "has no carrier"
	}
	return ""
}
