package bmc

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stmcginnis/gofish/schemas"

	"roost/appliance/api"
)

// resource has the links of any Redfish resource that lead to sensors and logs. gofish keeps them private.
type resource struct {
	schemas.Entity
	Thermal, Power, Sensors, PowerSubsystem, PowerSupplies, LogServices, Entries schemas.Link

	Links        struct{ Chassis, ManagedBy schemas.Links }
	LogEntryType string
}

// powerResource replaces gofish's type, which cannot decode a resource without PowerControl.
type powerResource struct {
	schemas.Entity
	PowerControl  json.RawMessage
	Voltages      []schemas.Voltage
	PowerSupplies []schemas.PowerSupply
}

// follow reads a linked resource. An absent link leads to an empty one.
func follow[T any, P schemas.GenericSchemaObjectPointer[T]](c schemas.Client, link schemas.Link) (*T, error) {
	if link == "" {
		return new(T), nil
	}
	return schemas.GetObject[T, P](c, string(link))
}

func (d *redfishDevice) sensors(ctx context.Context) ([]api.Sensor, error) {
	c := d.client.WithContext(ctx)
	system, err := follow[resource](c, schemas.Link(d.system.ODataID))
	if err != nil {
		return nil, err
	}
	var list sensorList
	for _, link := range system.Links.Chassis {
		chassis, err := follow[resource](c, link)
		if err != nil {
			return nil, err
		}
		read := list.readCollections
		if chassis.Thermal != "" { // deprecated, but two requests instead of one for each sensor
			read = list.readThermalAndPower
		}
		if err := read(c, chassis); err != nil {
			return nil, err
		}
	}
	return list, nil
}

type sensorList []api.Sensor

// add appends a sensor, unless its part is absent or it has nothing to report.
func (l *sensorList) add(status schemas.Status, s api.Sensor) {
	s.Health = strings.ToLower(string(status.Health))
	if status.State != "Absent" && (s.Health != "" || s.Value != nil) && len(*l) < maxSensors {
		*l = append(*l, s)
	}
}

func measured[N int | float32 | float64](kind, name string, value *N, unit string) api.Sensor {
	s := api.Sensor{Kind: kind, Name: name, Unit: unit}
	if value != nil {
		s.Value = new(float64(*value))
	}
	return s
}

func (l *sensorList) readThermalAndPower(c schemas.Client, chassis *resource) error {
	thermal, err := follow[schemas.Thermal](c, chassis.Thermal)
	if err != nil {
		return err
	}
	for _, s := range thermal.Temperatures {
		l.add(s.Status, measured("temperature", s.Name, s.ReadingCelsius, "Cel"))
	}
	for i, s := range thermal.Fans {
		l.add(s.Status, measured("fan", cmp.Or(s.Name, fmt.Sprint("Fan ", i+1)), s.Reading, string(s.ReadingUnits)))
	}
	power, err := follow[powerResource](c, chassis.Power)
	if err != nil {
		return err
	}
	for _, s := range power.Voltages {
		l.add(s.Status, measured("voltage", s.Name, s.ReadingVolts, "V"))
	}
	var meters []schemas.PowerControl
	_ = json.Unmarshal(power.PowerControl, &meters) // optional, and not always a list
	for _, s := range meters {
		l.add(s.Status, measured("power", s.Name, s.PowerConsumedWatts, "W"))
	}
	for _, s := range power.PowerSupplies {
		l.add(s.Status, measured("supply", s.Name, s.LastPowerOutputWatts, "W"))
	}
	return nil
}

func (l *sensorList) readCollections(c schemas.Client, chassis *resource) error {
	for s, err := range members[schemas.Sensor](c, string(chassis.Sensors)) {
		if err != nil {
			return err
		}
		kind := strings.ToLower(string(s.ReadingType))
		if kind == "rotational" || kind == "percent" && s.PhysicalContext == "Fan" {
			kind = "fan"
		}
		l.add(s.Status, measured(kind, s.Name, s.Reading, s.ReadingUnits))
	}
	subsystem, err := follow[resource](c, chassis.PowerSubsystem)
	if err != nil {
		return err
	}
	for s, err := range members[schemas.PowerSupply](c, string(subsystem.PowerSupplies)) {
		if err != nil {
			return err
		}
		l.add(s.Status, api.Sensor{Kind: "supply", Name: s.Name})
	}
	return nil
}

func (d *redfishDevice) events(ctx context.Context) (out []api.BMCEvent, err error) {
	c := d.client.WithContext(ctx)
	link, err := d.findLog(c)
	if err != nil {
		return nil, err
	}
	severities := map[schemas.EventSeverity]api.Severity{"Warning": api.Warning, "Critical": api.Major}
	for e, err := range members[schemas.LogEntry](c, link) {
		if err != nil {
			return nil, err
		}
		created, _ := time.Parse(time.RFC3339, e.Created) // zero if the BMC's clock is not set
		out = append(out, cleanEvent(api.BMCEvent{
			ID: e.ID, Time: created, Severity: severities[e.Severity], Text: cmp.Or(e.Message, e.MessageID),
		}))
	}
	// Vendors list entries in either order. Their IDs count up, even if the clock is set back.
	slices.SortStableFunc(out, func(a, b api.BMCEvent) int {
		x, _, _ := strings.Cut(a.ID, "_") // OpenBMC appends a counter to a time
		y, _, _ := strings.Cut(b.ID, "_")
		return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(a.ID, b.ID))
	})
	return out, nil
}

// findLog returns the link to the entries of the hardware log, or "". Other logs record each login, so each poll.
func (d *redfishDevice) findLog(c schemas.Client) (string, error) {
	system, err := follow[resource](c, schemas.Link(d.system.ODataID))
	if err != nil {
		return "", err
	}
	for i, link := range append(schemas.Links{""}, system.Links.ManagedBy...) {
		owner, names := system, []string{"sel", "iml", "eventlog", "log1"}
		if i > 0 {
			if owner, err = follow[resource](c, link); err != nil {
				return "", err
			}
			names = names[:1]
		}
		for log, err := range members[resource](c, string(owner.LogServices)) {
			if err != nil {
				return "", err
			}
			if log.Entries != "" && (log.LogEntryType == "SEL" || slices.Contains(names, strings.ToLower(log.ID))) {
				return string(log.Entries), nil
			}
		}
	}
	return "", nil
}
