package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/rest"
)

func (s *Server) usageRoutes() []route {
	get := http.MethodGet
	return []route{
		on(get, "/v1/usage", reader, "showUsage", list(s.config.Usage.Current)).activeOnly(),
		on(get, "/v1/hosts/{host}/graphs", reader, "showGraphsOfHost", s.hostGraphs).reads("period"),
		on(get, "/v1/ceph/graphs", reader, "showGraphsOfCeph", s.cephGraphs).reads("period"),
		onStream(get, usage.Route, node, "replicateGraphs", s.exportGraphs).reads("after").producing(rest.TSV),
	}
}

func (s *Server) hostGraphs(c *call, _ *nothing) (*api.Graphs, error) {
	return s.config.Usage.HostGraphs(c.ctx, c.path("host"), c.request.URL.Query().Get("period"))
}

func (s *Server) cephGraphs(c *call, _ *nothing) (*api.Graphs, error) {
	return s.config.Usage.CephGraphs(c.ctx, c.request.URL.Query().Get("period"))
}

// exportGraphs sends the history to another controller.
func (s *Server) exportGraphs(c *call, w http.ResponseWriter) error {
	w.Header().Set("Content-Type", rest.TSV)
	s.config.Usage.Export(w, c.request.URL.Query().Get("after")) // fails only if the caller has disconnected
	return nil
}

// usageMetrics returns the metric of each gauge, by the gauge's name.
func usageMetrics() map[string]metric {
	host := func(name, help string) metric { return metric{name, "host", help + "; on the active controller."} }
	return map[string]metric{
		api.GaugeCPU:       host("roost_host_cpu_usage_ratio", "Share of the time of all CPUs that is in use"),
		api.GaugeMemory:    host("roost_host_memory_usage_ratio", "Share of the memory that is not available"),
		api.GaugeDisk:      host("roost_host_disk_usage_ratio", "Share of the state partition that is in use"),
		api.GaugeDiskRead:  host("roost_host_disk_read_bytes_per_second", "Rate of reads from all disks"),
		api.GaugeDiskWrite: host("roost_host_disk_write_bytes_per_second", "Rate of writes to all disks"),
		api.GaugeReceive:   host("roost_host_network_receive_bytes_per_second", "Incoming traffic of all NICs"),
		api.GaugeTransmit:  host("roost_host_network_transmit_bytes_per_second", "Outgoing traffic of all NICs"),

		api.GaugeTemperature: host("roost_host_temperature_celsius", "Temperature of the hottest CPU package"),

		api.GaugeIOWait:   host("roost_host_cpu_iowait_ratio", "Share of the time of all CPUs that waits for I/O"),
		api.GaugeLoad1:    host("roost_host_load1", "Load average over 1 minute"),
		api.GaugeLoad5:    host("roost_host_load5", "Load average over 5 minutes"),
		api.GaugeLoad15:   host("roost_host_load15", "Load average over 15 minutes"),
		api.GaugeUptime:   host("roost_host_uptime_seconds", "Time since the host booted"),
		api.GaugeDiskSize: host("roost_host_disk_size_bytes", "Usable size of the state partition"),

		api.GaugeStored:   {"roost_ceph_stored_bytes", "", "Size of one replica of the data in Ceph, rounded up."},
		api.GaugeCapacity: {"roost_ceph_capacity_bytes", "", "Size of the data that fits into Ceph with all replicas."},
	}
}

// collectUsage adds the metrics of the current usage.
func (s *Server) collectUsage(c *call, g gauges) error {
	current, err := s.config.Usage.Current(c.ctx)
	if err != nil {
		return err
	}
	metrics := usageMetrics()
	for _, h := range current.Hosts {
		for gauge, value := range h.Usage {
			g.add(metrics[gauge].name, value, h.Name)
		}
	}
	for gauge, value := range current.Ceph {
		g.add(metrics[gauge].name, value)
	}
	if !current.CephFull.IsZero() {
		g.add("roost_ceph_full_timestamp_seconds", float64(current.CephFull.Unix()))
	}
	return nil
}
