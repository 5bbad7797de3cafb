package server

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// workloadMetrics returns the metrics of Ceph, pods, claims and VMs. They come from the hosts' reports, so a scrape
// queries no component. A series disappears when its source stops reporting.
func workloadMetrics() []metric {
	const vm = "project vm id"
	const workload = "namespace workload"
	claims := fmt.Sprintf(" of a mounted claim, for the fullest %d", api.MaxSampledObjects)
	all := []metric{
		{"roost_ceph_health", "status", "Whether Ceph's health is ok, warn or err"},
		{"roost_ceph_health_check", "check severity", "Health check of Ceph that fails and is not muted, always 1"},
		{"roost_ceph_osds", "", "Number of OSDs"},
		{"roost_ceph_osds_in", "", "Number of OSDs that are in"},
		{"roost_ceph_osds_up", "", "Number of OSDs that are up"},
		{"roost_ceph_placement_groups", "", "Number of placement groups"},
		{"roost_ceph_placement_groups_active", "", "Number of placement groups that serve requests"},
		{"roost_ceph_placement_groups_clean", "", "Number of placement groups with all their replicas in place"},
		{"roost_ceph_raw_size_bytes", "", "Size of all OSDs"},
		{"roost_ceph_raw_used_bytes", "", "Space that all replicas occupy on the OSDs"},

		{"roost_claim_available_bytes", "namespace claim", "Free space" + claims},
		{"roost_claim_used_bytes", "namespace claim", "Used space" + claims},
		{"roost_pod_restarts", workload, "Restarts of the containers in the present pods of a workload"},
		{"roost_pods", workload + " phase", fmt.Sprintf("Number of pods of a Deployment or other workload. Beyond "+
			"%d workloads, the others share empty labels", api.MaxSampledObjects-1)},
		{"roost_pods_ready", workload, "Number of pods of a workload that are ready"},

		{"roost_vm_cpu_seconds_total", vm, "CPU time of a VM, including that of QEMU"},
		{"roost_vm_cpus", vm, "Number of virtual CPUs"},
		{"roost_vm_disk_read_bytes_total", vm + " disk", "Data that a VM has read from a disk"},
		{"roost_vm_disk_size_bytes", vm + " disk", "Size of a disk of a VM"},
		{"roost_vm_disk_written_bytes_total", vm + " disk", "Data that a VM has written to a disk"},
		{"roost_vm_info", vm + " host", "Running VM with the name that it had at its start, always 1"},
		{"roost_vm_memory_size_bytes", vm, "Memory of a VM"},
		{"roost_vm_memory_used_bytes", vm, "Memory that the guest uses or, without its balloon driver, has touched"},
		{"roost_vm_network_receive_bytes_total", vm + " mac", "Data that a NIC has received"},
		{"roost_vm_network_receive_drops_total", vm + " mac", "Packets for a NIC that its host has dropped"},
		{"roost_vm_network_receive_packets_total", vm + " mac", "Packets that a NIC has received"},
		{"roost_vm_network_transmit_bytes_total", vm + " mac", "Data that a NIC has sent"},
		{"roost_vm_network_transmit_drops_total", vm + " mac", "Packets from a NIC that its host has dropped"},
		{"roost_vm_network_transmit_packets_total", vm + " mac", "Packets that a NIC has sent"},
	}
	for i := range all {
		all[i].help += "; on the active controller."
	}
	return all
}

// collectWorkloads adds the metrics of [workloadMetrics].
func (s *Server) collectWorkloads(g gauges, tx *store.Tx) {
	clusters := s.config.Usage.Clusters()
	if clusters.Ceph != nil {
		collectCeph(g, clusters.Ceph)
	}
	for _, w := range clusters.Pods {
		for _, phase := range []string{"Pending", "Running", "Succeeded", "Failed", "Unknown"} {
			g.add("roost_pods", float64(w.Phases[phase]), w.Namespace, w.Workload, phase)
		}
		g.add("roost_pods_ready", float64(w.Ready), w.Namespace, w.Workload)
		g.add("roost_pod_restarts", float64(w.Restarts), w.Namespace, w.Workload)
	}
	for _, claim := range clusters.Claims {
		g.add("roost_claim_used_bytes", claim.Used, claim.Namespace, claim.Name)
		g.add("roost_claim_available_bytes", claim.Available, claim.Namespace, claim.Name)
	}
	for id, vm := range s.config.Usage.VMSamples() {
		if h := store.Hosts().Peek(tx, vm.Host); h != nil {
			collectVM(g, id, h.Name, &vm.VMSample)
		}
	}
}

func collectCeph(g gauges, c *api.CephSample) {
	short := func(status string) string { return strings.ToLower(strings.TrimPrefix(status, "HEALTH_")) }
	for _, status := range []string{"ok", "warn", "err"} {
		g.add("roost_ceph_health", boolValue(short(c.Health) == status), status)
	}
	for check, severity := range c.Checks {
		g.add("roost_ceph_health_check", 1, check, short(severity))
	}
	g.add("roost_ceph_osds", float64(c.OSDs))
	g.add("roost_ceph_osds_in", float64(c.OSDsIn))
	g.add("roost_ceph_osds_up", float64(c.OSDsUp))
	g.add("roost_ceph_placement_groups", float64(c.PGs))
	g.add("roost_ceph_placement_groups_active", float64(c.PGsActive))
	g.add("roost_ceph_placement_groups_clean", float64(c.PGsClean))
	g.add("roost_ceph_raw_size_bytes", c.RawSize)
	g.add("roost_ceph_raw_used_bytes", c.RawUsed)
}

func collectVM(g gauges, id, host string, vm *api.VMSample) {
	add := func(name string, value float64, labels ...string) {
		g.add(name, value, slices.Concat([]string{vm.Project, vm.Name, id}, labels)...)
	}
	add("roost_vm_info", 1, host)
	add("roost_vm_cpus", float64(vm.CPUs))
	add("roost_vm_memory_size_bytes", float64(vm.Memory))
	if vm.CPUSeconds > 0 { // a zero would look like a reset
		add("roost_vm_cpu_seconds_total", vm.CPUSeconds)
	}
	if vm.MemoryUsed > 0 {
		add("roost_vm_memory_used_bytes", float64(vm.MemoryUsed))
	}
	for _, disk := range vm.Disks {
		add("roost_vm_disk_size_bytes", float64(disk.Size), disk.Name)
		add("roost_vm_disk_read_bytes_total", float64(disk.Read), disk.Name)
		add("roost_vm_disk_written_bytes_total", float64(disk.Written), disk.Name)
	}
	for _, nic := range vm.NICs {
		for direction, c := range map[string]api.NICCounters{"receive": nic.Received, "transmit": nic.Sent} {
			add("roost_vm_network_"+direction+"_bytes_total", float64(c.Bytes), nic.MAC)
			add("roost_vm_network_"+direction+"_drops_total", float64(c.Dropped), nic.MAC)
			add("roost_vm_network_"+direction+"_packets_total", float64(c.Packets), nic.MAC)
		}
	}
}
