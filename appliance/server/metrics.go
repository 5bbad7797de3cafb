package server

import (
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/store"
)

const exposition = "text/plain; version=0.0.4"

func (s *Server) metricRoutes() []route {
	return []route{{
		method: http.MethodGet, path: "/metrics", access: reader, summary: "read metrics", stream: s.metrics,
		media: exposition, recalls: true,
	}}
}

// gauges are the metrics of one answer. Each is made of the site's records when somebody asks.
type gauges struct{ *prometheus.Registry }

// add returns a function that sets the values of a metric, by its labels.
func (g gauges) add(name, help string, labels ...string) func(value float64, labels ...string) {
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "roost_" + name, Help: help}, labels)
	g.MustRegister(gauge)
	return func(value float64, labels ...string) { gauge.WithLabelValues(labels...).Add(value) }
}

// metrics answers Prometheus, which shows the certificate of an operator who may read.
func (s *Server) metrics(c *call, w http.ResponseWriter) error {
	g := gauges{prometheus.NewRegistry()}
	err := s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		s.count(g, tx)
		return nil
	})
	if err != nil {
		return err
	}
	receivers, err := s.config.Messages.List(c.ctx)
	if err != nil {
		return err
	}
	failing := g.add("receiver_failing", "Whether a receiver of alarms did not take the last message.", "receiver",
		"type")
	delivered := g.add("receiver_last_delivery_timestamp_seconds", "When a receiver of alarms took the last message.",
		"receiver", "type")
	for _, r := range receivers.Items {
		failing(truth(r.Problem != ""), r.Name, r.Type)
		if !r.Delivered.IsZero() {
			delivered(float64(r.Delivered.Unix()), r.Name, r.Type)
		}
	}
	if s.config.Backups != nil && s.config.Quorum != nil {
		if err := s.countControllers(c, g); err != nil {
			return err
		}
	}
	g.add("store_stale", "Whether this controller has no quorum, and answers from its own copy of the site's store.")(
		truth(s.config.Store.Stale(c.ctx)))
	w.Header().Set("Cache-Control", "no-store")
	promhttp.HandlerFor(g, promhttp.HandlerOpts{}).ServeHTTP(w, c.request)
	return nil
}

// count adds what the records show.
func (s *Server) count(g gauges, tx *store.Tx) {
	alarms := g.add("alarms", "Alarms that stand, without those that follow from others or are shelved.", "kind",
		"severity")
	list, _ := fault.List{}.Page(tx, "", 0)
	for _, a := range s.withUnstored(tx, fault.List{}, list) {
		alarms(1, a.Kind, string(a.Severity))
	}
	hosts := g.add("hosts", "Machines that the site knows, by their phase and how well they work.", "phase",
		"availability")
	up := g.add("host_up", "Whether a host in service is heard of.", "host")
	release := g.add("host_release_info", "The release that a host runs.", "host", "release", "version")
	for _, h := range store.Hosts().Scan(tx) {
		hosts(1, string(h.Phase), string(h.Availability))
		if h.Phase != api.InService {
			continue
		}
		up(truth(h.Availability != api.Offline), h.Name)
		if r := h.Software.Running; r != nil {
			release(1, h.Name, r.Name, string(r.Version))
		}
	}
	updates := g.add("updates", "Updates that are under way, by their state.", "state")
	for _, state := range []api.State{api.Running, api.Paused} {
		u := store.Updates().Last(tx)
		updates(truth(u != nil && u.State == state), string(state))
	}
}

// countControllers adds who keeps the store, and the copies of it.
func (s *Server) countControllers(c *call, g gauges) error {
	status, err := s.config.Quorum.Status(c.ctx)
	if err != nil {
		return err
	}
	members := g.add("store_members", "Controllers that keep the site's store.", "state", "answers")
	for _, m := range status.Members {
		members(1, string(m.State), strconv.FormatBool(m.Silent.IsZero()))
	}
	g.add("store_fragile", "Whether the next failure of a controller stops changes of the site.")(truth(status.Fragile))
	backups, err := s.config.Backups.Status(c.ctx)
	if err != nil {
		return err
	}
	newest := g.add("backup_timestamp_seconds", "When the newest backup of the site was made, by where it is.", "place")
	if !backups.Backup.Newest.IsZero() {
		newest(float64(backups.Backup.Newest.Unix()), "controller")
	}
	if outside := backups.Backup.Outside; outside != nil {
		newest(float64(outside.Time.Unix()), "outside")
	}
	return nil
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
