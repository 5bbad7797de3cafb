package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"roost/appliance/api"
	"roost/appliance/linux/ethtool"
	"roost/appliance/spec"
)

// Drivers reads and changes the features of NICs; [ethtool.Kernel] implements it.
type Drivers interface {
	Get(nic string, f ethtool.Feature) (bool, error)
	Set(nic string, f ethtool.Feature, on bool) error
}

// netplan sets these features with .link files. udev applies those only when a NIC appears and never undoes them, so
// they could not be part of a trial. Instead the agent sets each feature, and records its original value.
const driverFile = "config.drivers.json" // the original values of configured features, by "MAC FIELD"

// driverSetting is a field of [spec.NICSettings].
type driverSetting struct {
	field   string
	feature ethtool.Feature
	value   *bool // nil: the driver's
}

// driverSettings lists the settings so that each follows those that it depends on.
func driverSettings(s spec.NICSettings) []driverSetting {
	return []driverSetting{
		{"wakeonlan", ethtool.WakeOnLAN, s.WakeOnLAN},
		{"receive-checksum-offload", ethtool.ReceiveChecksum, s.ReceiveChecksum},
		{"transmit-checksum-offload", ethtool.TransmitChecksum, s.TransmitChecksum},
		{"tcp-segmentation-offload", ethtool.TSO, s.TSO},
		{"tcp6-segmentation-offload", ethtool.TSO6, s.TSO6},
		{"generic-segmentation-offload", ethtool.GSO, s.GSO},
		{"generic-receive-offload", ethtool.GRO, s.GRO},
		{"large-receive-offload", ethtool.LRO, s.LRO},
	}
}

// setDrivers reconciles the features of the NICs with c. It returns the settings that did not take effect, by NIC.
func (a *Agent) setDrivers(c *spec.Config, machine *api.Inventory) (refused map[string][]string) {
	if a.Drivers == nil {
		return map[string][]string{}
	}
	wanted := map[string]spec.NICSettings{}
	for _, l := range c.Links() {
		if nics := machine.Select(l.Match); l.Kind == spec.KindEthernet && len(nics) > 0 {
			wanted[nics[0].Name] = l.NIC
		}
	}
	original := a.recordDrivers(machine.NICs, wanted)
	refused = map[string][]string{}
	recorded := len(original)
	for _, nic := range machine.NICs {
		for _, s := range driverSettings(wanted[nic.Name]) {
			key := nic.MAC + " " + s.field
			if s.value != nil {
				if err := a.setFeature(nic.Name, s.feature, *s.value); err != nil {
					text := fmt.Sprintf("%s is not %t (%v)", s.field, *s.value, err)
					refused[nic.Name] = append(refused[nic.Name], text)
				}
			} else if was, changed := original[key]; changed && a.Drivers.Set(nic.Name, s.feature, was) == nil {
				delete(original, key)
			}
		}
	}
	if len(original) != recorded {
		a.saveDrivers(original)
	}
	return refused
}

// recordDrivers stores and returns the original value of each feature that is configured, or was.
func (a *Agent) recordDrivers(nics []api.NIC, wanted map[string]spec.NICSettings) map[string]bool {
	var stored map[string]bool
	if b, err := a.State.Read(driverFile); err != nil || json.Unmarshal(b, &stored) != nil {
		stored = nil
	}
	original := map[string]bool{}
	for _, nic := range nics {
		for _, s := range driverSettings(wanted[nic.Name]) {
			key := nic.MAC + " " + s.field
			if _, known := stored[key]; known || s.value == nil {
				continue
			}
			if on, err := a.Drivers.Get(nic.Name, s.feature); err == nil {
				original[key] = on
			}
		}
	}
	maps.Copy(original, stored)
	if len(original) != len(stored) {
		a.saveDrivers(original)
	}
	return original
}

// saveDrivers only logs a failure: without the record, a removed setting lasts until the next boot.
func (a *Agent) saveDrivers(original map[string]bool) {
	if err := a.save(driverFile, original); err != nil {
		a.Log.Warn("cannot record the original settings of NICs", "error", err)
	}
}

func (a *Agent) setFeature(nic string, f ethtool.Feature, want bool) error {
	if on, err := a.Drivers.Get(nic, f); err != nil || on == want {
		return err
	}
	if err := a.Drivers.Set(nic, f, want); err != nil {
		return err
	}
	if on, err := a.Drivers.Get(nic, f); err != nil || on == want {
		return err
	}
	return errors.New("the driver does not allow it")
}
