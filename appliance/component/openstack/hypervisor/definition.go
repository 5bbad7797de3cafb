package hypervisor

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// definition is the XML of a domain, as nova has written it for libvirt.
type definition struct {
	firmware
	Ports []struct {
		ID string `xml:"uuid,attr"`
	} `xml:"metadata>instance>ports>port"`
	Disks      []disk             `xml:"devices>disk"`
	Interfaces []definedInterface `xml:"devices>interface"`
	Devices    []struct{}         `xml:"devices>hostdev"`
	Channels   []channel          `xml:"devices>channel>target"`
	Console    struct {
		Address string `xml:"listen,attr"`
	} `xml:"devices>graphics"`

	text string // the XML
}

type disk struct {
	Type   string `xml:"type,attr"`
	Source struct {
		Protocol string `xml:"protocol,attr"`
		Name     string `xml:"name,attr"`
		File     string `xml:"file,attr"`
	} `xml:"source"`
	Target struct {
		Device string `xml:"dev,attr"`
	} `xml:"target"`
	ReadOnly  *struct{} `xml:"readonly"`
	Shareable *struct{} `xml:"shareable"`
}

// channel is the guest's end of a channel to the host.
type channel struct {
	Name  string `xml:"name,attr"`
	State string `xml:"state,attr"`
}

type definedInterface struct {
	Type string `xml:"type,attr"`
	MAC  struct {
		Address string `xml:"address,attr"`
	} `xml:"mac"`
	Target struct {
		Device string `xml:"dev,attr"`
	} `xml:"target"`
	Model struct {
		Type string `xml:"type,attr"`
	} `xml:"model"`
	MTU struct {
		Size string `xml:"size,attr"`
	} `xml:"mtu"`
}

func parseDefinition(text string) (*definition, error) {
	d := &definition{text: text}
	if err := xml.Unmarshal([]byte(text), d); err != nil {
		return nil, fmt.Errorf("cannot read its definition: %w", err)
	}
	if d.ID == "" || d.Name == "" {
		return nil, errors.New("its definition has no UUID or no name")
	}
	return d, nil
}

func (a *Agent) definition(ctx context.Context, id string) (*definition, error) {
	text, err := a.virsh(ctx, "", "dumpxml", id)
	if err != nil {
		return nil, err
	}
	return parseDefinition(text)
}

// images returns the disks in Ceph that only this VM may write, as POOL/NAME.
func (d *definition) images() (list []string) {
	for _, disk := range d.Disks {
		if disk.Source.Protocol == "rbd" && disk.ReadOnly == nil && disk.Shareable == nil {
			list = append(list, disk.Source.Name)
		}
	}
	return list
}

// port returns neutron's ID of an interface that is a tap device, or "". The device's name has the start of it.
func (d *definition) port(i definedInterface) string {
	start, isTap := strings.CutPrefix(i.Target.Device, "tap")
	for _, p := range d.Ports {
		if i.Type == "ethernet" && isTap && strings.HasPrefix(p.ID, start) {
			return p.ID
		}
	}
	return ""
}

// needsNova reports whether only nova can prepare a device of the VM after a boot.
func (d *definition) needsNova() bool {
	return len(d.Devices) > 0 ||
		slices.ContainsFunc(d.Interfaces, func(i definedInterface) bool { return d.port(i) == "" })
}

// startDomain starts a VM without nova.
func (r *reconciler) startDomain(ctx context.Context, d *definition) error {
	if _, err := r.agent.virsh(ctx, "", "start", d.ID); err != nil {
		return err
	}
	return r.connectTaps(ctx, d, r.hasKernelDatapath())
}
