package bmc

import (
	"context"
	"fmt"
	"slices"

	"github.com/bougou/go-ipmi/pkg/command/storage"
	"github.com/bougou/go-ipmi/pkg/types"

	"roost/appliance/api"
)

func (d *ipmiDevice) sensors(ctx context.Context) (out []api.Sensor, err error) {
	defer contain(&err)
	all, err := d.client.GetSensors(ctx)
	for _, s := range all {
		if !s.NotPresent && !s.ScanningDisabled && s.ReadingAvailable {
			out = append(out, sensorOf(s))
		}
	}
	return out, err
}

// sensorOf converts a sensor. The result has no kind if its part is absent, or its states are not standardized.
func sensorOf(s *types.Sensor) api.Sensor {
	out := api.Sensor{Name: s.Name}
	switch states := s.DiscreteActiveEvents(); {
	case s.IsThreshold():
		out.Kind = map[types.SensorType]string{
			types.SensorTypeTemperature: "temperature", types.SensorTypeVoltage: "voltage",
			types.SensorTypeCurrent: "current", types.SensorTypeFan: "fan",
		}[s.SensorType]
		if s.HasAnalogReading {
			out.Value = &s.Value
			out.Unit = s.SensorUnit.String()
		}
		if out.Unit == "Watts" {
			out.Kind = "power"
		}
		switch s.Threshold.ThresholdStatus {
		case "lnc", "unc":
			out.Health = warning
		case "lcr", "ucr", "lnr", "unr":
			out.Health = critical
		}
	case s.SensorType == types.SensorTypePowerSupply && s.EventReadingType == types.EventReadingTypeSensorSpecific &&
		len(states) > 0:
		// IPMI 2.0, table 42-3: 1 is a failure, 3 and 4 a lost input; 2, 5 and 6 are lesser faults.
		out.Kind = "supply"
		if slices.ContainsFunc(states, func(n uint8) bool { return n == 1 || n == 3 || n == 4 }) {
			out.Health = critical
		} else if slices.ContainsFunc(states, func(n uint8) bool { return n == 2 || n == 5 || n == 6 }) {
			out.Health = warning
		}
	}
	return out
}

const lastRecord = 0xffff

// events reads the end of the system event log. Its records are linked forward only, and each costs a request.
func (d *ipmiDevice) events(ctx context.Context) (_ []api.BMCEvent, err error) {
	defer contain(&err)
	last, _, err := d.record(ctx, lastRecord)
	if err == nil && last.RecordID > maxEvents { // IDs are usually consecutive
		if out, err := d.eventsFrom(ctx, last.RecordID-maxEvents); err == nil {
			return out, nil
		}
	}
	out, err := d.eventsFrom(ctx, 0)
	if hasCode(err, notPresent, invalidCommand) { // the log is empty, or there is none
		return nil, nil
	}
	return out, err
}

func (d *ipmiDevice) eventsFrom(ctx context.Context, id uint16) (out []api.BMCEvent, err error) {
	for id != lastRecord && len(out) < maxRecords {
		var record *types.SEL
		record, id, err = d.record(ctx, id)
		if err != nil {
			return nil, err
		}
		out = append(out, eventOf(record))
	}
	return out, nil
}

func (d *ipmiDevice) record(ctx context.Context, id uint16) (_ *types.SEL, next uint16, err error) {
	var response storage.GetSELEntryResponse
	if err = d.client.Exchange(ctx, &storage.GetSELEntryRequest{RecordID: id, ReadBytes: 0xff}, &response); err != nil {
		return nil, 0, err
	}
	record, err := types.ParseSEL(response.Data)
	return record, response.NextRecordID, err
}

func eventOf(record *types.SEL) api.BMCEvent {
	out := api.BMCEvent{ID: fmt.Sprint(record.RecordID)}
	e := record.Standard
	if e == nil {
		out.Text = fmt.Sprintf("vendor record of type %#02x", uint8(record.RecordType))
		return out
	}
	out.Time = e.Timestamp
	out.Text = fmt.Sprintf("%s %d: %s", e.SensorType, uint8(e.SensorNumber), e.EventString())
	switch severity := e.EventSeverity(); {
	case bool(e.EventDir):
		out.Text += ", deasserted"
	case severity == types.EventSeverityCritical:
		out.Severity = api.Major
	case severity != types.EventSeverityInfo && severity != types.EventSeverityOK:
		out.Severity = api.Warning
	}
	return out
}
