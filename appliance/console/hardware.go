package console

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"

	"roost/appliance/api"
	"roost/appliance/api/topology"
)

// hardwareView is a host's hardware, arranged for the picture.
type hardwareView struct {
	*topology.Topology
	Inventory *api.Inventory
	Nodes     []nodeView // the NUMA nodes, then the devices without one
	Stacked   []api.Link // bonds, VLANs and bridges
	Assigned  []assignedDevice

	systemDisk string
}

// nodeView is a NUMA node with the devices that are attached to it.
type nodeView struct {
	topology.Node
	Interfaces   []topology.Interface
	Disks        []topology.Disk
	Accelerators []topology.Device
}

// Hardware returns the hardware of the page's host, or nil if it has not reported any.
func (p *page) Hardware() (*hardwareView, error) { return once(p, "hardware", p.arrangeHardware) }

func (p *page) arrangeHardware() (*hardwareView, error) {
	r, err := p.hardwareRecords()
	if err != nil || r.Inventory == nil {
		return nil, err
	}
	t := topology.Of(r)
	out := &hardwareView{Topology: t, Inventory: r.Inventory, Assigned: assignedDevices(r, t), systemDisk: r.Host.Disk}
	out.Stacked = only(r.Inventory.Links, func(l api.Link) bool { return len(l.Lower) > 0 })
	for i, n := range append(slices.Clone(t.Nodes), topology.Node{ID: topology.NoNode}) {
		if slices.ContainsFunc(out.Nodes, func(other nodeView) bool { return other.ID == n.ID }) {
			continue // a machine could otherwise multiply the size of the page
		}
		v := nodeView{
			Node:       n,
			Interfaces: only(t.Interfaces, func(i topology.Interface) bool { return i.NUMA == n.ID }),
			Disks:      only(t.Disks, func(d topology.Disk) bool { return d.NUMA == n.ID }),
			Accelerators: only(t.Devices, func(d topology.Device) bool {
				assigned := d.Owner != "" && d.Parent == "" && len(d.UsedBy) == 0 // not shown as a NIC or disk
				return d.NUMA == n.ID && (d.IsAccelerator() || assigned)
			}),
		}
		if i < len(t.Nodes) || len(v.Interfaces)+len(v.Disks)+len(v.Accelerators) > 0 {
			out.Nodes = append(out.Nodes, v)
		}
	}
	return out, nil
}

func (p *page) hardwareRecords() (r topology.Records, err error) {
	r.Host, err = get[api.Host](p, p.pathFor("/v1/hosts/%s", "host"))
	if err != nil {
		return r, err
	}
	r.Inventory, err = p.Inventory()
	if err != nil {
		return r, err
	}
	r.Config, err = p.hostConfig()
	if err != nil && !api.NotFound.In(err) { // none before its approval
		return r, err
	}
	r.Alarms, err = list[api.Alarm](p, "/v1/alarms?all=true&entity="+url.QueryEscape("host/"+r.Host.ID))
	return r, err
}

func only[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}

// cpuCell is one logical CPU in the picture.
type cpuCell struct {
	Number int
	Use    topology.Use
}

// CPUs returns the node's CPUs in ascending order.
func (n nodeView) CPUs() (cells []cpuCell) {
	for _, set := range n.CPUSets {
		for _, number := range set.CPUs {
			cells = append(cells, cpuCell{number, set.Use})
		}
	}
	slices.SortFunc(cells, func(a, b cpuCell) int { return cmp.Compare(a.Number, b.Number) })
	return cells
}

// segment is a part of the bar that shows a node's memory.
type segment struct {
	Class, Title string
	Bytes        int64
	X, Width     float64 // percent
}

// Segments returns the node's huge pages by size, and then its regular memory.
func (n nodeView) Segments() (out []segment) {
	x := 0.0
	add := func(class, title string, bytes int64) {
		width := 100 * float64(bytes) / float64(max(n.Memory, 1))
		out = append(out, segment{class, title, bytes, x, width})
		x += width
	}
	for _, pages := range n.HugePages {
		class := "huge"
		if pages.Size >= 1<<30 {
			class = "gigantic"
		}
		add(class, "in huge pages ("+pages.String()+")", pages.Bytes())
	}
	add("shared", "regular", n.Regular)
	return out
}

// linkBadge returns the badge for the state of a link. A missing carrier is a fault only if the link is in use.
func linkBadge(state string, speed int, used bool) badge {
	switch {
	case state == api.LinkDown && used:
		return severe(api.Major, "no carrier")
	case state == api.LinkDown:
		return quiet("no carrier")
	case state == api.LinkUnaggregated:
		return severe(api.Minor, "not aggregated")
	case state != api.LinkUp:
		return quiet(state)
	case speed >= 1000:
		return good(fmt.Sprintf("%g Gbit/s", float64(speed)/1000))
	case speed > 0:
		return good(fmt.Sprintf("%d Mbit/s", speed))
	}
	return good("up")
}

// sensorBadge returns the badge for the health of a sensor.
func sensorBadge(health string) badge {
	switch health {
	case "ok":
		return good(health)
	case "critical":
		return severe(api.Critical, health)
	}
	return severe(api.Minor, health)
}
