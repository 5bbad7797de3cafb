package api

import (
	"slices"

	"roost/images"
)

// Cloud is the part of a [Placement] for an OpenStack that runs on several hosts.
type Cloud struct {
	// The root disks of VMs are in Ceph, so VMs can move.
	Ceph bool `json:"ceph,omitempty"`
	// Whether the control plane's databases are on the volume of its service group; absent while they are local files.
	Volume State `json:"volume,omitempty" enum:"moving,moved"`
	// Virtual IP in the service catalog; absent if the catalog names the host of the control plane.
	Address string `json:"address,omitempty"`

	// Sorted names of the controllers that can run the control plane. They have its secrets, and keep a standby.
	Controllers []string `json:"controllers,omitempty"`

	Evacuations []Evacuation `json:"evacuations,omitempty"` // hypervisors whose VMs start elsewhere
	// Names of the hypervisors that are offline, if only one other is online. It takes over their routers' gateways.
	Absent []string `json:"absent,omitempty"`
	// A hypervisor has KVM, so those without it get no further VMs.
	KVM bool `json:"kvm,omitempty"`
	// The hosts that may connect to libvirt, RabbitMQ and OVN; absent after release 0.4 has led the site.
	Peers []CloudPeer `json:"peers,omitzero"`
}

// CloudPeer is a host of the site whose personality runs VMs.
type CloudPeer struct {
	Name string        `json:"name"` // host name
	Key  images.Digest `json:"key"`  // fingerprint of its node key
	// It runs release 0.4, and may have certificates that show only its name.
	Earlier bool `json:"earlier,omitempty"`
	Reused  bool `json:"reused,omitempty"` // a forgotten host had the same name
}

// States of the control plane's databases.
const (
	Moving State = "moving" // only the host with the local files may mount the volume
	Moved  State = "moved"
)

// HasVolume reports whether the control plane has a service group. c may be nil.
func (c *Cloud) HasVolume() bool { return c != nil && c.Volume != "" }

// FailsOver reports whether another controller can take the control plane over. c may be nil.
func (c *Cloud) FailsOver() bool { return c != nil && c.Volume == Moved }

// MayTakeOver reports whether the host with a name has the control plane's secrets for a failover. c may be nil.
func (c *Cloud) MayTakeOver(name string) bool {
	return c != nil && slices.Contains(c.Controllers, name)
}

// HasCeph reports whether VMs can move between hosts. c may be nil.
func (c *Cloud) HasCeph() bool { return c != nil && c.Ceph }

// MayRunCloud reports whether a host can take over OpenStack's control plane, apart from the series of its release.
func (p *Placement) MayRunCloud(h *Host) bool {
	return h.Personality.RunsControlPlane() && h.Cloud().Ceph && p.Departure(h.ID) == nil
}

// CloudAddress returns the address of OpenStack's APIs, or "" if no host runs them.
func (p *Placement) CloudAddress() string {
	switch {
	case len(p.OpenStack) == 0:
		return ""
	case p.Cloud.FailsOver() && p.Cloud.Address != "":
		return p.Cloud.Address
	}
	return p.OpenStack[0].Address
}

// Evacuation is the restart of a lost hypervisor's VMs on other hosts. No hypervisor of that name starts while it
// exists.
type Evacuation struct {
	ID   string `json:"id"`   // ID of the fence, or of the forgotten host
	Name string `json:"name"` // host name
	// Stage of the evacuation: evicting after a fence, removing after the host was forgotten, and lifting once the
	// host or its successor is back.
	State State `json:"state" enum:"evicting,removing,lifting"`
}

// Evacuation returns the evacuation of the host with a name, or nil. c may be nil.
func (c *Cloud) Evacuation(name string) *Evacuation {
	if c == nil {
		return nil
	}
	if i := slices.IndexFunc(c.Evacuations, func(e Evacuation) bool { return e.Name == name }); i >= 0 {
		return &c.Evacuations[i]
	}
	return nil
}

// OpenStackStatus is the state of OpenStack on a host.
type OpenStackStatus struct {
	Hypervisor bool `json:"hypervisor,omitempty"` // its release and personality let it run VMs
	Ceph       bool `json:"ceph,omitempty"`       // its release has the control plane with Ceph's drivers
	Guests     bool `json:"guests,omitempty"`     // VMs are running
	Migrates   bool `json:"migrates,omitempty"`   // a drain needs the control plane for VMs that can move
	Standby    bool `json:"standby,omitempty"`    // the control plane's services are loaded, and wait for a failover

	ChecksPeers bool `json:"checksPeers,omitempty"` // its release follows the peers of the placement

	KVM       bool     `json:"kvm,omitempty"`       // its VMs use KVM, and are not emulated
	CPUModels []string `json:"cpuModels,omitempty"` // sorted CPU models that its VMs can have; absent if unknown
	// Its VMs; only while a reserve of memory waits for room, and absent until it has listed them.
	Load *HypervisorLoad `json:"load,omitempty"`
	// Disks of VMs that are on its system disk, although the cloud has its disks in Ceph.
	LocalDisks LocalDisks `json:"localDisks,omitzero"`

	// The host has the control plane's local files, and they fit the volume.
	Movable  bool         `json:"movable,omitempty"`
	Moved    bool         `json:"moved,omitempty"`    // the host has copied them to the volume
	Finished []Evacuation `json:"finished,omitempty"` // stages that its control plane has finished

	// Databases as its control plane has them: their series, their last restore, and the restore that has failed.
	Databases CloudDatabases `json:"databases,omitzero"`
}

// Cloud returns the state of OpenStack on the host, which is empty if it has none. h may be nil.
func (h *Host) Cloud() OpenStackStatus {
	if h == nil || h.OpenStack == nil {
		return OpenStackStatus{}
	}
	return *h.OpenStack
}

// HypervisorLoad is what the VMs of a host have allocated, including those that are stopped.
type HypervisorLoad struct {
	Memory []int `json:"memory,omitempty"` // memory of each VM in MiB, the largest first
}
