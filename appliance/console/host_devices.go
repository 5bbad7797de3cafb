package console

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/topology"
	"roost/appliance/spec"
)

// assignedDevice is an entry of a host's devices, with its state.
type assignedDevice struct {
	spec.Device
	Model string
	Ready int        // functions that have the configured driver
	Alarm *api.Alarm // an active one, or nil
}

func assignedDevices(r topology.Records, t *topology.Topology) (list []assignedDevice) {
	for _, entry := range cmp.Or(r.Config, &spec.Config{}).Devices {
		d := assignedDevice{Device: entry}
		if cards := only(t.Devices, func(f topology.Device) bool { return f.Address == d.PCI }); len(cards) > 0 {
			d.Model = cards[0].Name()
		}
		d.Ready = len(only(r.Inventory.Functions(entry), func(f api.Device) bool {
			return f.Driver != "" && (f.Driver == "vfio-pci") == entry.VFIO()
		}))
		for _, a := range r.Alarms {
			if a.Entity == "host/"+r.Host.ID+"/device/"+d.Name && a.State == api.Active {
				d.Alarm = &a
			}
		}
		list = append(list, d)
	}
	return list
}

// deviceSetting returns the form that changes or removes the device that the URL names, or else adds one.
func (p *page) deviceSetting() hostSetting {
	name := cmp.Or(p.Query("remove"), p.Query("device"))
	removes := p.Query("remove") != ""
	find := func(c *spec.Config) int {
		return slices.IndexFunc(c.Devices, func(d spec.Device) bool { return d.Name == name })
	}
	s := hostSetting{ID: "devices", title: "Add a device to"}
	if removes {
		s.title = "Remove device " + name + " from"
	} else if name != "" {
		s.title = "Change device " + name + " of"
	}
	s.inputs = func(c *spec.Config) ([]input, error) {
		switch n := find(c); {
		case name == "":
			return p.deviceInputs(c, spec.Device{})
		case n < 0:
			return nil, api.NotFound.Errorf("host %s has no device %q", c.Hostname, name)
		case removes:
			return nil, nil
		default:
			return p.deviceInputs(c, c.Devices[n])
		}
	}
	s.set = func(c *spec.Config, values []string) error {
		n := find(c)
		list := slices.Clone(c.Devices)
		if removes {
			c.Devices = slices.Delete(list, n, n+1)
			return nil
		}
		d, err := parseDevice(values)
		if card := p.cardAt(d.PCI); card != nil {
			d.ID = card.ID() // the user has chosen this card by its name
		}
		if n < 0 {
			c.Devices = append(list, d)
		} else {
			c.Devices = list
			list[n] = d
		}
		return err
	}
	return s
}

func (p *page) cardAt(address string) *api.Device {
	if machine, err := p.Inventory(); err == nil && machine != nil {
		return machine.Function(address)
	}
	return nil
}

func (p *page) deviceInputs(c *spec.Config, d spec.Device) ([]input, error) {
	hardware, err := p.Hardware()
	if err != nil {
		return nil, err
	}
	cards := []option{{"", "Choose a device"}}
	if d.PCI != "" && p.cardAt(d.PCI) == nil {
		cards = append(cards, option{d.PCI, d.PCI + ", missing"})
	}
	for _, f := range cmp.Or(hardware, &hardwareView{Topology: &topology.Topology{}}).Devices {
		if f.Parent == "" && (f.Address == d.PCI || c.Devices.At(f.Address) == nil) {
			label := append([]string{f.Address, f.Name()}, f.UsedBy...)
			if hardware.Inventory.CheckUnused(c, spec.Device{PCI: f.Address}, hardware.systemDisk) != nil {
				label[0] += " (in use by the host)"
			}
			cards = append(cards, option{f.Address, strings.Join(label, ", ")})
		}
	}
	number := func(n int) string { return strings.TrimPrefix(strconv.Itoa(n), "0") }
	functionsHint := "If empty, the owner gets the device itself."
	if d.Name != "" {
		functionsHint += " A change waits until the host is locked."
	}
	return []input{
		{Name: "name", Label: "Name", Example: "fast", Value: d.Name, Hint: "Pods request roost.local/NAME."},
		{
			Name: "pci", Label: "PCI device", Value: d.PCI, Choices: cards,
			Hint: "The host keeps its own disks and NICs.",
		},
		{
			Name: "for", Label: "Owner", Value: string(d.For), Hint: "A device has one owner.",
			Choices: []option{{"pods", "Pods"}, {"vms", "VMs"}, {"switch", "Open vSwitch with DPDK"}},
		},
		{
			Name: "functions", Label: "Virtual functions", Example: "4", Value: number(d.Functions),
			Hint: functionsHint,
		},
		{
			Name: "driver", Label: "Driver", Value: d.Driver, Hint: "vfio needs an IOMMU.",
			Choices: []option{{"", "vfio, for DPDK and VMs"}, {spec.DriverKernel, "The kernel's own, for a GPU"}},
		},
		{
			Name: "physical", Label: "Physical network", Example: "outside", Value: d.Physical,
			Hint: "Only for SR-IOV ports of VMs, and for the switch.",
		},
		{
			Name: "shares", Label: "Shares", Example: "4", Value: number(d.Shares),
			Hint: "Only with the kernel's driver: how many containers may use it at once.",
		},
	}, nil
}

// parseDevice parses values in the order of [page.deviceInputs].
func parseDevice(values []string) (spec.Device, error) {
	var errs []error
	text := func(n int) string { return strings.TrimSpace(values[n]) }
	number := func(n int, field string) int {
		value, err := strconv.Atoi(cmp.Or(text(n), "0"))
		if err != nil {
			errs = append(errs, fmt.Errorf("cannot use %q for %s: want a number", values[n], field))
		}
		return value
	}
	d := spec.Device{
		Name: text(0), PCI: text(1), For: spec.Owner(text(2)), Functions: number(3, "virtual functions"),
		Driver: text(4), Physical: text(5), Shares: number(6, "shares"),
	}
	return d, errors.Join(errs...)
}
