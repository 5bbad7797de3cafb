package ups

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
)

const maxText = 200 // bytes of a text from a device

// unknown returns the reading of a failed attempt.
func unknown(reason string) api.UPSStatus {
	return api.UPSStatus{Source: api.PowerUnknown, Error: api.Sanitize(reason, maxText)}
}

// statusOf interprets the variables of a UPS, as NUT's docs/nut-names.txt defines them.
func statusOf(variables map[string]string) api.UPSStatus {
	flags := strings.Fields(variables["ups.status"])
	has := func(flag string) bool { return slices.Contains(flags, flag) }
	model := cmp.Or(variables["device.mfr"], variables["ups.mfr"]) + " " +
		cmp.Or(variables["device.model"], variables["ups.model"])
	u := api.UPSStatus{
		Source:         api.OnMains,
		Model:          api.Sanitize(strings.Join(strings.Fields(model), " "), maxText),
		ChargePercent:  number(variables["battery.charge"], 100),
		RuntimeSeconds: number(variables["battery.runtime"], 30*24*3600),
		LoadPercent:    number(variables["ups.load"], 1000),
		Low:            has("LB"),
		Worn:           has("RB"),
		Forced:         has("FSD"),
	}
	switch {
	case has("CAL"): // the UPS drains its battery on purpose, and returns to the mains by itself
	case has("OB"):
		u.Source = api.OnBattery
	case !has("OL") && !has("BYPASS") && !u.Forced:
		return unknown(fmt.Sprintf("the driver reports the status %q", variables["ups.status"]))
	}
	return u
}

// number returns a value from 0 to most, or nil.
func number(text string, most float64) *int {
	value, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil || !(value >= 0 && value <= most) {
		return nil
	}
	return new(int(value))
}

// merge returns the first reading with contact, or else the first one. The UPS cycles if any controller has made it.
func merge(readings []api.UPSStatus) api.UPSStatus {
	if len(readings) == 0 {
		return unknown("no controller responds")
	}
	out := readings[max(slices.IndexFunc(readings, hasContact), 0)]
	out.Cycling = slices.ContainsFunc(readings, func(u api.UPSStatus) bool { return u.Cycling })
	return out
}

func hasContact(u api.UPSStatus) bool { return u.Source == api.OnMains || u.Source == api.OnBattery }
