package bmc

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

func (d *redfishDevice) sensors(ctx context.Context) ([]api.Sensor, error) {
	s := d.survey(ctx)
	s.expand = s.get(serviceRoot).ProtocolFeaturesSupported.ExpandQuery.NoLinks
	all := s.chassis(d.shared)
	degraded := s.readHealth(all)
	for _, chassis := range all {
		s.readChassis(chassis)
	}
	s.readParts(degraded)
	return s.sensors, s.err
}

// add appends a sensor, unless its part is absent or it has nothing to report.
func (s *survey) add(kind string, r *resource, value any, unit string) {
	out := api.Sensor{Kind: kind, Name: r.Name, Unit: unit, Health: strings.ToLower(r.Status.Health)}
	if number, ok := value.(float64); ok {
		out.Value = &number
	}
	// AMI rates a disabled power limiter as critical, and OpenBMC the thermometer of an empty port.
	if r.Status.State == "Disabled" && kind != "fan" && kind != "supply" || kind == "temperature" && out.Value == nil {
		out.Health = ""
	}
	if r.Status.State != "Absent" && (out.Health != "" || out.Value != nil) {
		s.sensors = append(s.sensors, out)
	}
}

// readChassis prefers Thermal and Power. They are deprecated, but take two requests instead of one for each sensor.
func (s *survey) readChassis(chassis *resource) {
	thermal := s.get(chassis.Thermal.Path)
	power := s.get(chassis.Power.Path)
	for _, r := range thermal.Temperatures {
		s.add("temperature", r, r.ReadingCelsius, "Cel")
	}
	for i, r := range thermal.Fans {
		r.Name = cmp.Or(r.Name, r.FanName, fmt.Sprint("Fan ", i+1))
		s.add("fan", r, r.Reading, r.ReadingUnits)
	}
	for _, r := range power.Voltages {
		s.add("voltage", r, r.ReadingVolts, "V")
	}
	for _, r := range power.PowerControl {
		s.add("power", r, r.PowerConsumedWatts, "W")
	}
	for _, r := range power.PowerSupplies {
		s.add("supply", r, r.LastPowerOutputWatts, "W")
	}
	if len(thermal.Temperatures) == 0 || power.Path == "" {
		s.readSensors(chassis)
	}
	s.addRedundancy("fan", thermal.Redundancy)
	s.addRedundancy("supply", power.Redundancy)
	// OpenBMC has a chassis with empty subsystems for each chip.
	if chassis.ChassisType != "Component" && chassis.ChassisType != "Module" ||
		slices.ContainsFunc(s.system.Links.Chassis, chassis.same) {
		s.readSubsystems(chassis, len(power.PowerSupplies) == 0)
	}
}

func (s *survey) readSensors(chassis *resource) {
	earlier := s.sensors
	for r := range s.expanded(chassis.Sensors) {
		kind := strings.ToLower(r.ReadingType)
		if kind == "rotational" || kind == "percent" && r.PhysicalContext == "Fan" {
			kind = "fan"
		}
		// A board may repeat the sensors of its enclosure.
		if !slices.ContainsFunc(earlier, func(e api.Sensor) bool {
			return e.Name == r.Name && e.Kind == kind && strings.EqualFold(e.Health, r.Status.Health)
		}) {
			s.add(kind, r, r.Reading, r.ReadingUnits)
		}
	}
}

func (s *survey) readSubsystems(chassis *resource, withSupplies bool) {
	thermal := s.getOptional(chassis.ThermalSubsystem.Path)
	power := s.getOptional(chassis.PowerSubsystem.Path)
	if withSupplies && len(power.PowerSupplies) > 0 { // here it is the link to a collection
		for r := range s.members(power.PowerSupplies[0].link) {
			s.add("supply", r, nil, "")
		}
	}
	s.addRedundancy("fan", thermal.FanRedundancy)
	s.addRedundancy("supply", power.PowerSupplyRedundancy)
	for r := range s.parts(s.getOptional(thermal.LeakDetection.Path).LeakDetectors) {
		s.addFault("Leak detector", r)
	}
}

// addRedundancy reports a loss of redundancy that no faulty member explains, as after the removal of a power supply.
func (s *survey) addRedundancy(kind string, groups list) {
	explains := func(e api.Sensor) bool { return e.Kind == kind && isFaulty(e.Health) }
	for _, g := range groups {
		if isFaulty(g.Status.health()) && g.Status.State != "Disabled" && g.Status.State != "Absent" &&
			!slices.ContainsFunc(s.sensors, explains) {
			s.sensors = append(s.sensors,
				api.Sensor{Kind: kind, Name: cmp.Or(g.Name, kind+" redundancy"), Health: g.Status.health()})
		}
	}
}
