package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/store"
)

func (s *Server) bmcRoutes() []route {
	get := http.MethodGet
	post := http.MethodPost
	put := http.MethodPut
	del := http.MethodDelete
	bmcs := s.config.BMCs
	return []route{
		on(get, "/v1/hosts/{host}/bmc", reader, "showBMC", show("host", bmcs.Show)).watched("bmc"),
		on(put, "/v1/hosts/{host}/bmc", operator, "registerBMC", change("host", bmcs.Register)).audited("register BMC"),
		on(del, "/v1/hosts/{host}/bmc", operator, "removeBMC", act("host", bmcs.Remove)).audited("remove BMC"),
		on(post, "/v1/hosts/{host}/bmc/check", operator, "checkBMC", act("host", bmcs.Check)).audited("check BMC").
			anySession(),
		on(get, "/v1/hosts/{host}/sensors", reader, "showSensors", show("host", bmcs.Sensors)).activeOnly(),
		on(post, "/v1/hosts/{host}/power", operator, "switchPower", change("host", bmcs.Power)).
			audited("switch power of host").withDryRun().
			anySessionUnless(ifBody(func(in *api.PowerRequest) bool { return in.Action != api.PowerOn })),
		on(post, "/v1/hosts/{host}/reinstall", operator, "reinstallHost", s.reinstall).
			audited("reinstall host").orPending("Workloads are still leaving the host; repeat the request.").
			withDryRun(),
		on(post, "/v1/node/bmc", node, "reportBMC", s.reportBMC).
			audited("report BMC").reads("wait").maxBody(inventoryLimit).leniently().forAllHosts(),
	}
}

func (s *Server) reportBMC(c *call, in *api.BMCReport) (*api.BMCOrders, error) {
	return s.config.BMCs.Report(c.ctx, c.caller.ID, in, c.wait())
}

// reinstall locks a host, and resets it into the installer. It returns nil while the host is being drained.
func (s *Server) reinstall(c *call, in *api.ReinstallRequest) (*api.AdminResult, error) {
	out, err := s.precheckReinstall(c)
	if err != nil || in.DryRun {
		return out, err
	}
	h := out.Host
	if err := api.Refusal("reinstall", h.Name, out.Blockers, in.Force); err != nil {
		return nil, err
	}
	force := in.Force || h.Availability == api.Offline
	locked, err := s.config.Host.Lock(c.ctx, c.by, h.ID, &api.AdminRequest{Force: force})
	if err != nil || locked.Host.Administrative != api.Locked {
		return nil, err
	}
	err = s.config.BMCs.BootFromNetwork(c.ctx, bmc.NetworkBoot{
		Host: h.ID, By: c.by, Off: func() { s.config.Enroll.MarkOff(h.ID) },
		Commit: func(tx *store.Tx, h *api.Host) ([]api.Blocker, error) {
			out.Blockers = s.reinstallBlockers(tx, h)
			if err := api.Refusal("reinstall", h.Name, out.Blockers, in.Force); err != nil {
				return nil, err
			}
			return out.Blockers, host.AllowReinstall(tx, c.by, h.ID)
		},
	})
	if err != nil {
		return nil, api.Conflict.Errorf("%v; repeat the command, or cancel it with roost host unlock %s", err, h.Name)
	}
	return out, nil
}

func (s *Server) precheckReinstall(c *call) (*api.AdminResult, error) {
	out := &api.AdminResult{}
	err := s.config.Store.View(c.ctx, func(tx *store.Tx) (err error) {
		out.Host, err = store.FindHost(tx, c.path("host"))
		if err == nil {
			out.Blockers = s.reinstallBlockers(tx, out.Host)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := s.config.Enroll.CheckReinstall(c.ctx, out.Host); err != nil {
		out.Blockers = append(out.Blockers, api.Blocker{Reason: err.Error(), Final: true})
	}
	return out, nil
}

func (s *Server) reinstallBlockers(tx *store.Tx, h *api.Host) []api.Blocker {
	return append(s.config.Enroll.ReinstallBlockers(tx, h), s.config.BMCs.Blockers(tx, h, api.PowerReset)...)
}

// collectBMCs adds the metrics of BMCs and sensors.
func (s *Server) collectBMCs(g gauges, tx *store.Tx) {
	for _, h := range store.Hosts().Scan(tx) {
		if b := bmc.Of(tx, h.ID); b != nil {
			g.add("roost_bmc_up", boolValue(b.State == api.BMCOK), h.Name)
			if b.Power != "" {
				g.add("roost_bmc_power_on", boolValue(b.Power == api.PowerOn), h.Name)
			}
		}
		reading := s.config.BMCs.Reading(tx, h.ID)
		if reading == nil {
			continue
		}
		for _, sensor := range reading.Sensors {
			g.add("roost_bmc_sensor_healthy", boolValue(sensor.Health == "ok"), h.Name, sensor.Name, sensor.Kind)
			if sensor.Value != nil {
				g.add("roost_bmc_sensor_value", *sensor.Value, h.Name, sensor.Name, sensor.Kind, sensor.Unit)
			}
		}
	}
}
