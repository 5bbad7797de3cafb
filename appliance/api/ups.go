package api

import (
	"fmt"
	"strings"
	"time"
)

// UPSActor requests the shutdown of a site whose battery is low.
const UPSActor = "manager/ups"

// PowerSource is the source from which a UPS supplies its load.
type PowerSource string

// The sources of power.
const (
	OnMains      PowerSource = "mains"
	OnBattery    PowerSource = "battery"
	PowerUnknown PowerSource = "unknown" // the UPS does not respond
)

// UPSStatus is the state of the site's UPS. Values that the UPS does not report are absent.
type UPSStatus struct {
	// Source of the power. It is unknown without contact, and mains during a calibration of the battery.
	Source PowerSource `json:"source" enum:"mains,battery,unknown"`
	Model  string      `json:"model,omitempty"` // manufacturer and model
	Host   string      `json:"host,omitempty"`  // name of the controller that has read the state
	Error  string      `json:"error,omitempty"` // reason that there is no contact

	ChargePercent  *int `json:"chargePercent,omitempty"`  // charge of the battery
	RuntimeSeconds *int `json:"runtimeSeconds,omitempty"` // time for which the battery would supply the load
	LoadPercent    *int `json:"loadPercent,omitempty"`    // load, relative to the capacity

	Low    bool `json:"low,omitempty"`    // the UPS reports a low battery
	Worn   bool `json:"worn,omitempty"`   // the UPS asks for a new battery
	Forced bool `json:"forced,omitempty"` // the NUT server demands a shutdown (FSD)
	// The UPS has a command that switches its output off and on again, and the site may use it.
	CanCycle bool `json:"canCycle,omitempty"`
	Cycling  bool `json:"cycling,omitempty"` // the UPS has accepted that command
}

// String describes the state in a phrase, such as "on battery, 80 % charged, runtime 12m0s, load 35 %".
func (u *UPSStatus) String() string {
	if u.Source == PowerUnknown {
		return "no contact: " + u.Error
	}
	parts := []string{"on " + string(u.Source)}
	if u.ChargePercent != nil {
		parts = append(parts, fmt.Sprintf("%d %% charged", *u.ChargePercent))
	}
	if u.RuntimeSeconds != nil {
		parts = append(parts, "runtime "+(time.Duration(*u.RuntimeSeconds)*time.Second).String())
	}
	if u.LoadPercent != nil {
		parts = append(parts, fmt.Sprintf("load %d %%", *u.LoadPercent))
	}
	if u.Low {
		parts = append(parts, "battery low")
	}
	if u.Worn {
		parts = append(parts, "battery worn")
	}
	return strings.Join(parts, ", ")
}
