package hypervisor

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// guestsDir holds libvirt's state of each running VM.
const guestsDir = "run/libvirt/qemu"

// guest is a VM that runs on this host.
type guest struct {
	id, name string
	pinned   string // why it cannot leave this host; empty if it can

	pinnedByDevice bool // that reason is a PCI device
	pinnedByDisk   bool // that reason is a local disk

	paused   bool
	job      string // long operation of libvirt that is in progress, if any
	firmware firmware
	disks    []disk
}

// Jobs of a start and of a live migration.
const (
	jobStart    = "start"
	jobOutgoing = "migration out"
	jobIncoming = "migration in"
)

const (
	hasDevice    = "it has a PCI device"
	hasLocalDisk = "it has a local disk"
)

// guests lists the running VMs, sorted by their display names.
func (a *Agent) guests() (list []guest, err error) {
	files, _ := filepath.Glob(filepath.Join("/", a.Root, guestsDir, "*.xml")) // the pattern is well-formed
	for _, file := range files {
		text, err := os.ReadFile(file)
		if os.IsNotExist(err) {
			continue // it has just stopped
		}
		if err != nil {
			return nil, fmt.Errorf("cannot list running virtual machines: %w", err)
		}
		if g := parseGuest(text); g.name != "" {
			list = append(list, g)
		}
	}
	slices.SortFunc(list, func(x, y guest) int { return cmp.Compare(x.name, y.name) })
	return list, nil
}

// hasGuests reports whether VMs may be running.
func (a *Agent) hasGuests() bool {
	running, err := a.guests()
	return err != nil || len(running) > 0
}

// parseGuest reads the state of a domain. The name is nova's, otherwise libvirt's, and empty without either.
func parseGuest(text []byte) guest {
	type device struct {
		Type string `xml:"type,attr"`
	}
	var status struct {
		State string `xml:"state,attr"`
		Job   struct {
			Async string `xml:"async,attr"`
		} `xml:"job"`
		Domain struct {
			firmware
			Nova       string   `xml:"metadata>instance>name"`
			Disks      []disk   `xml:"devices>disk"`
			Devices    []device `xml:"devices>hostdev"`
			Interfaces []device `xml:"devices>interface"`
		} `xml:"domain"`
	}
	if xml.Unmarshal(text, &status) != nil {
		return guest{}
	}
	d := status.Domain
	g := guest{id: d.ID, name: cmp.Or(d.Nova, d.Name), paused: status.State == "paused", firmware: d.firmware}
	g.disks = d.Disks
	if status.Job.Async != "none" {
		g.job = status.Job.Async
	}
	switch {
	case len(d.Devices) > 0 || slices.Contains(d.Interfaces, device{"hostdev"}):
		g.pinned = hasDevice
		g.pinnedByDevice = true
	case slices.ContainsFunc(d.Disks, func(d disk) bool { return d.Type != "network" }):
		g.pinned = hasLocalDisk
		g.pinnedByDisk = true
	}
	return g
}
