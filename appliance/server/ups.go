package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
)

func (s *Server) upsRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/node/ups", node, "readUPS", s.readUPS).onController().allowStale().forAllHosts(),
	}
}

func (s *Server) readUPS(*call, *nothing) (*api.UPSStatus, error) {
	return s.config.Controller.UPS.Reading(), nil
}

func upsMetrics() []metric {
	return []metric{
		{"roost_ups_up", "", "Whether a controller can read the UPS; absent without the setting ups."},
		{"roost_ups_on_battery", "", "Whether the UPS supplies the hosts from its battery."},
		{"roost_ups_battery_worn", "", "Whether the UPS asks for a new battery."},
		{"roost_ups_charge_ratio", "", "Charge of the battery, from 0 to 1."},
		{"roost_ups_load_ratio", "", "Load of the UPS, relative to its capacity."},
		{"roost_ups_runtime_seconds", "", "Time for which the battery would supply the load."},
	}
}

func (s *Server) collectUPS(g gauges, tx *store.Tx) {
	if s.config.Controller == nil {
		return
	}
	u := s.config.Controller.UPS.Status(tx)
	if u == nil {
		return
	}
	g.add("roost_ups_up", boolValue(u.Source != api.PowerUnknown))
	if u.Source == api.PowerUnknown {
		return
	}
	g.add("roost_ups_on_battery", boolValue(u.Source == api.OnBattery))
	g.add("roost_ups_battery_worn", boolValue(u.Worn))
	if u.ChargePercent != nil {
		g.add("roost_ups_charge_ratio", float64(*u.ChargePercent)/100)
	}
	if u.LoadPercent != nil {
		g.add("roost_ups_load_ratio", float64(*u.LoadPercent)/100)
	}
	if u.RuntimeSeconds != nil {
		g.add("roost_ups_runtime_seconds", float64(*u.RuntimeSeconds))
	}
}
