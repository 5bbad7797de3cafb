package server

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/rest"
	"roost/appliance/store"
)

func (s *Server) metricRoutes() []route {
	return []route{
		onStream(http.MethodGet, "/metrics", reader, "readMetrics", s.metrics).producing(rest.Metrics).allowStale(),
	}
}

// metric declares a gauge, or a counter if its name ends in _total. Its name and labels are part of the API.
type metric struct {
	name   string
	labels string // separated by spaces
	help   string
}

func siteMetrics() []metric {
	all := []metric{
		{"roost_alarms", "kind severity", "Number of active alarms, without shelved ones and consequences of others."},
		{"roost_backup_timestamp_seconds", "place",
			"Unix time of the newest backup; place is controller, or outside for a copy that left the site."},
		{"roost_bmc_power_on", "host", "Whether the BMC reports a host as powered on."},
		{"roost_bmc_sensor_healthy", "host sensor kind",
			"Whether the BMC rates a sensor as ok; on the active controller."},
		{"roost_bmc_sensor_value", "host sensor kind unit", "Last reading of a sensor; on the active controller."},
		{"roost_bmc_up", "host", "Whether the last check of a host's BMC succeeded."},
		{"roost_ceph_full_timestamp_seconds", "", "Unix time at which Ceph will be full; absent without a trend."},
		{"roost_data_backup_timestamp_seconds", "",
			"Unix time of the last complete backup of data, or 0; absent without the setting backup.data."},
		{"roost_firewall_denied_packets", "host",
			"Packets that a host's firewall denied since its daemon started; on the active controller."},
		{"roost_firewall_enforced", "host", "Whether a host's firewall drops packets; on the active controller."},
		{"roost_host_release_info", "host release version", "Release that a host in service runs; always 1."},
		{"roost_host_up", "host", "Whether a host in service sends heartbeats."},
		{"roost_hosts", "phase availability", "Number of hosts."},
		{"roost_receiver_failing", "receiver type", "Whether the last notification to a receiver failed."},
		{"roost_receiver_last_delivery_timestamp_seconds", "receiver type",
			"Unix time of the last notification that a receiver accepted."},
		{"roost_service_group_instances", "group host state", "Number of instances of a service group."},
		{"roost_service_group_standby_hosts", "group", "Number of hosts that are on standby for a service group."},
		{"roost_service_group_state", "group state", "Whether a service group is up, degraded, down or stopped."},
		{"roost_service_redundant", "service", "Whether a service works, and would survive the loss of any one host."},
		{"roost_service_state", "service state", "Whether a service is in the state up, degraded, down or unknown."},
		{"roost_service_stops_without", "service host", "Host whose loss would stop a service now; always 1."},
		{"roost_store_fragile", "", "Whether the loss of one more voter would cost the site its quorum."},
		{"roost_store_members", "state answers",
			"Number of members of the store; answers is true for those that are reachable."},
		{"roost_store_stale", "",
			"Whether this controller has no quorum and responds from its local copy of the store."},
		{"roost_updates", "state", "Whether an update is running or paused."},
	}
	all = append(all, upsMetrics()...)
	all = slices.AppendSeq(all, maps.Values(usageMetrics()))
	all = append(all, workloadMetrics()...)
	slices.SortFunc(all, func(a, b metric) int { return strings.Compare(a.name, b.name) })
	return all
}

// MetricsReference returns a Markdown table of the metrics at /metrics.
func MetricsReference() []byte {
	out := bytes.NewBufferString("| Metric | Labels | Description |\n| --- | --- | --- |\n")
	for _, m := range siteMetrics() {
		var labels []string
		for label := range strings.FieldsSeq(m.labels) {
			labels = append(labels, "`"+label+"`")
		}
		fmt.Fprintf(out, "| `%s` | %s | %s |\n", m.name, strings.Join(labels, ", "), m.help)
	}
	return out.Bytes()
}

// gauges holds the metrics of one scrape by name. They are computed from the store for each request.
type gauges map[string]func(value float64, labels []string)

func (g gauges) add(name string, value float64, labels ...string) { g[name](value, labels) }

// register returns the function that adds to a series of the metric. A counter takes no negative value.
func (m metric) register(registry *prometheus.Registry) func(value float64, labels []string) {
	if strings.HasSuffix(m.name, "_total") {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: m.name, Help: m.help}, strings.Fields(m.labels))
		registry.MustRegister(v)
		return func(value float64, labels []string) { v.WithLabelValues(labels...).Add(value) }
	}
	v := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: m.name, Help: m.help}, strings.Fields(m.labels))
	registry.MustRegister(v)
	return func(value float64, labels []string) { v.WithLabelValues(labels...).Add(value) }
}

// metrics serves a Prometheus scrape.
func (s *Server) metrics(c *call, w http.ResponseWriter) error {
	registry := prometheus.NewRegistry()
	g := gauges{}
	for _, m := range siteMetrics() {
		g[m.name] = m.register(registry)
	}
	err := s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		s.collectBMCs(g, tx)
		s.collectRecords(g, tx)
		s.collectFirewalls(g, tx)
		s.collectWorkloads(g, tx)
		s.collectUPS(g, tx)
		collectGroups(g, tx)
		return nil
	})
	if err != nil {
		return err
	}
	if err := s.collectUsage(c, g); err != nil {
		return err
	}
	receivers, err := s.config.Messages.List(c.ctx)
	if err != nil {
		return err
	}
	for _, r := range receivers.Items {
		g.add("roost_receiver_failing", boolValue(r.Problem != ""), r.Name, r.Type)
		if !r.Delivered.IsZero() {
			g.add("roost_receiver_last_delivery_timestamp_seconds", float64(r.Delivered.Unix()), r.Name, r.Type)
		}
	}
	if s.config.Controller != nil {
		if err := s.collectStore(c, g); err != nil {
			return err
		}
	}
	g.add("roost_store_stale", boolValue(s.config.Store.Stale(c.ctx)))
	w.Header().Set("Cache-Control", "no-store")
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, c.request)
	return nil
}

// collectRecords adds the metrics of alarms, hosts and updates.
func (s *Server) collectRecords(g gauges, tx *store.Tx) {
	for _, a := range s.withUnstored(tx, fault.List{}, fault.List{}.Stored(tx)) {
		g.add("roost_alarms", 1, a.Kind, string(a.Severity))
	}
	for _, h := range store.Hosts().Scan(tx) {
		g.add("roost_hosts", 1, string(h.Phase), string(h.Availability))
		if h.Phase != api.InService {
			continue
		}
		g.add("roost_host_up", boolValue(h.Availability != api.Offline), h.Name)
		if r := h.Software.Running; r != nil {
			g.add("roost_host_release_info", 1, h.Name, r.Name, string(r.Version))
		}
	}
	u := store.Updates().Last(tx)
	for _, state := range []api.State{api.Running, api.Paused} {
		g.add("roost_updates", boolValue(u != nil && u.State == state), string(state))
	}
}

// collectStore adds the metrics of the store's members, the services and the backups.
func (s *Server) collectStore(c *call, g gauges) error {
	status, err := s.config.Controller.Quorum.Status(c.ctx)
	if err != nil {
		return err
	}
	for _, m := range status.Members {
		g.add("roost_store_members", 1, string(m.State), strconv.FormatBool(m.UnreachableSince.IsZero()))
	}
	g.add("roost_store_fragile", boolValue(status.Fragile))
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		collectServices(g, modelOf(tx, status).Services())
		return nil
	})
	if err != nil {
		return err
	}
	backups, err := s.config.Controller.Backups.Status(c.ctx)
	if err != nil {
		return err
	}
	if newest := backups.Backup.Newest; !newest.IsZero() {
		g.add("roost_backup_timestamp_seconds", float64(newest.Unix()), "controller")
	}
	if outside := backups.Backup.Offsite; outside != nil {
		g.add("roost_backup_timestamp_seconds", float64(outside.Time.Unix()), "outside")
	}
	if data := backups.Backup.Data; data != nil {
		g.add("roost_data_backup_timestamp_seconds", float64(max(data.Complete.Unix(), 0)))
	}
	return nil
}

func collectServices(g gauges, services []api.Service) {
	for _, s := range services {
		works := s.State == api.Up || s.State == api.Degraded
		g.add("roost_service_redundant", boolValue(works && len(s.StopsWithout) == 0), s.Name)
		for _, state := range []api.State{api.Up, api.Degraded, api.Down, api.Unknown} {
			g.add("roost_service_state", boolValue(s.State == state), s.Name, string(state))
		}
		for _, host := range s.StopsWithout {
			g.add("roost_service_stops_without", 1, s.Name, host)
		}
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
