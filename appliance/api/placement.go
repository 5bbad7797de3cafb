package api

import (
	"cmp"
	"net/url"
	"slices"
	"time"

	"roost/appliance/spec"
	"roost/images"
)

// Placement records which hosts run the control planes of the site's components. The service manager changes it one
// step at a time. Each host stores the last one that it received, so that components start without the site.
type Placement struct {
	Schema int `json:"schema"` // format version, always 1
	// Store revision of the last change; absent if the placement is only derived from the first controller.
	Revision int64 `json:"revision,omitempty"`

	// A component has been placed on another host than the first controller. From then on, the instances of a role
	// elect a leader or follow the active controller. It is never cleared.
	Clustered bool   `json:"clustered,omitempty"`
	Active    string `json:"active,omitempty"` // host ID of the active controller; set only if clustered

	Servers   Instances `json:"servers,omitempty"`   // Kubernetes API servers, controller managers and schedulers
	Monitors  Instances `json:"monitors,omitempty"`  // Ceph monitors
	Managers  Instances `json:"managers,omitempty"`  // Ceph managers, metadata servers and S3 gateways
	OpenStack Instances `json:"openstack,omitempty"` // OpenStack's control plane; at most one
	Cloud     *Cloud    `json:"cloud,omitempty"`     // absent while all of OpenStack is on that host

	Databases CloudDatabases `json:"databases,omitzero"` // state of OpenStack's databases

	// Addresses of the hosts' Ceph daemons on a site with subnets. They follow the storage subnet one host at a time.
	Storage Instances `json:"storage,omitempty"`

	// ID of the only host that may create the Ceph cluster; absent once the cluster exists.
	Founder string `json:"founder,omitempty"`
	// Time before which no monitor is added, because the last one broke the quorum.
	MonitorsAfter time.Time `json:"monitorsAfter,omitzero"`
	Rebuild       *Rebuild  `json:"rebuild,omitempty"` // restoration of the monitors that is in progress
	// ID of the last rebuild. The monitors' key depends on it, so that former monitors cannot reach the new ones.
	Generation int64 `json:"cephGeneration,omitempty"`
	// ID of the last rebuild that has started an empty cluster.
	Emptied int64 `json:"cephEmptied,omitempty"`
	// Request to raise Ceph's full ratio; absent once it has expired.
	FullRatio *RaisedFullRatio `json:"cephFullRatio,omitempty"`
	// Repair of Ceph on a host that is in progress.
	Repair *CephRepair `json:"cephRepair,omitempty"`
	// Name of the server that stops by plan or is locked; only with the setting ceph.singleCopyWrites.
	CephStopping string `json:"cephStopping,omitempty"`
	// An empty ceph.osdMemory is in effect as auto; absent until that fits beside the workloads of an older site.
	AutoOSDMemory bool `json:"autoOSDMemory,omitempty"`
	// An empty openstack.memoryOverhead is in effect as auto; absent until that fits, likewise.
	AutoMemoryOverhead bool `json:"autoMemoryOverhead,omitempty"`
	// An automatic ceph.osdMemory is at most 2 GiB on hosts of up to 32 GiB; absent while an older site can roll back
	// to release 0.4, which gives its OSDs more.
	CapOSDMemory bool `json:"capOSDMemory,omitempty"`
	// No host has a release in a slot that needs unencrypted connections to Ceph, so Ceph may refuse them.
	CephSecure bool `json:"cephSecure,omitempty"`
	// Major version of Ceph; absent for a cluster that has always had version 18.
	Ceph CephVersion `json:"cephVersion,omitzero"`

	// Operators' access to Ceph and OpenStack; absent until a release with personal accounts has led the site.
	Accounts *Accounts `json:"accounts,omitempty"`
	// Rotations of the components' secrets; absent until one begins or a host is lost.
	Secrets Secrets `json:"secrets,omitzero"`

	Departures []Departure `json:"departures,omitempty"` // hosts that are leaving the site, or have left it
	Isolations []Isolation `json:"isolations,omitempty"` // hosts that are fenced, or recently were
}

// AwaitsOSDMemory reports whether a host's Ceph still runs with less memory than its configuration means.
func (p *Placement) AwaitsOSDMemory(c *spec.Config) bool {
	return !p.AutoOSDMemory && c.Ceph != nil && c.Ceph.OSDMemory == ""
}

// AwaitsMemoryOverhead reports whether a host's Nova still withholds less memory than its configuration means.
func (p *Placement) AwaitsMemoryOverhead(c *spec.Config) bool {
	return !p.AutoMemoryOverhead && c.OpenStack != nil && c.OpenStack.MemoryOverhead == ""
}

// Instance is a role of a component on one host.
type Instance struct {
	Host    string `json:"host"`    // host ID
	Name    string `json:"name"`    // host name
	Address string `json:"address"` // IP address or DNS name at which clients reach the host
	// State of the instance.
	State State     `json:"state" enum:"joining,member,leaving"`
	Since time.Time `json:"since,omitzero"` // time of the last state change
}

// States of an instance.
const (
	Joining State = "joining"
	Joined  State = "member"
	Leaving State = "leaving"
)

// Instances are the hosts that have one role, oldest first.
type Instances []Instance

// On returns the instance on a host, or nil.
func (l Instances) On(host string) *Instance {
	if i := slices.IndexFunc(l, func(in Instance) bool { return in.Host == host }); i >= 0 && host != "" {
		return &l[i]
	}
	return nil
}

// Has reports whether a host has an instance in any state.
func (l Instances) Has(host string) bool { return l.On(host) != nil }

// Members returns the instances that are neither joining nor leaving.
func (l Instances) Members() Instances {
	return slices.DeleteFunc(slices.Clone(l), func(in Instance) bool { return in.State != Joined })
}

// Addresses returns the addresses of the instances.
func (l Instances) Addresses() (list []string) {
	for _, in := range l {
		list = append(list, in.Address)
	}
	return list
}

// Coordinates reports whether a host runs the cluster-wide tasks of a role, such as add-ons, pools and alarms. That is
// the active controller if it is a member, otherwise the oldest member that is not fenced. During a failover two hosts
// can believe so, and the tasks must therefore be idempotent.
func (p *Placement) Coordinates(role Instances, host string) bool {
	members := role.Members()
	if members.Has(p.Active) {
		return host == p.Active
	}
	oldest := max(0, slices.IndexFunc(members, func(in Instance) bool { return !p.Isolation(in.Host).InForce() }))
	return len(members) > 0 && members[oldest:oldest+1].Has(host)
}

// Clone returns a copy whose lists can be changed.
func (p *Placement) Clone() *Placement {
	out := *p
	for _, role := range out.Roles() {
		*role = slices.Clone(*role)
	}
	out.Storage = slices.Clone(p.Storage)
	out.Departures = slices.Clone(p.Departures)
	out.Isolations = slices.Clone(p.Isolations)
	if p.Cloud != nil {
		out.Cloud = new(*p.Cloud)
		out.Cloud.Evacuations = slices.Clone(p.Cloud.Evacuations)
		out.Cloud.Controllers = slices.Clone(p.Cloud.Controllers)
		out.Cloud.Absent = slices.Clone(p.Cloud.Absent)
	}
	return &out
}

// Roles returns the instances of each role.
func (p *Placement) Roles() []*Instances {
	return []*Instances{&p.Servers, &p.Monitors, &p.Managers, &p.OpenStack}
}

// FirstController returns the host that has all roles until the site is clustered, or nil if it was forgotten.
func FirstController(hosts []*Host) *Host {
	for _, h := range hosts {
		if h.Phase != Discovered && h.Personality.RunsControlPlane() && !h.Later {
			return h
		}
	}
	return nil
}

// OldestController returns the first controller, or else the one that was discovered first, or nil.
func OldestController(hosts []*Host) (oldest *Host) {
	for _, h := range hosts {
		if h.Phase != Discovered && h.Personality.RunsControlPlane() &&
			(oldest == nil || h.FirstSeen.Before(oldest.FirstSeen)) {
			oldest = h
		}
	}
	return cmp.Or(FirstController(hosts), oldest)
}

// FirstPlacement returns the placement that applies while none is stored, as on a new site or in a backup of release
// 0.2. All roles are on the first controller, whose URL is the first of controllers. Its ID and name may be unknown. No
// host may create Ceph with it.
func FirstPlacement(host, name string, controllers []string) *Placement {
	p := &Placement{Schema: 1}
	if len(controllers) == 0 {
		return p
	}
	u, err := url.Parse(controllers[0])
	if err != nil {
		return p
	}
	for _, role := range p.Roles() {
		*role = Instances{{Host: host, Name: name, Address: u.Hostname(), State: Joined}}
	}
	return p
}

// Departure is the removal of a host from the site's components.
type Departure struct {
	Host      string   `json:"host"`                // host ID
	Name      string   `json:"name"`                // host name
	Addresses []string `json:"addresses,omitempty"` // its own IP addresses, which Ceph blocklists
	// Its OSDs remain in the Ceph cluster, for a host that is installed under the same name.
	KeepDisks bool `json:"keepDisks,omitempty"`
	// The removal is complete and another host has its name, so the node and the OSDs of that name are no longer its.
	Replaced bool `json:"replaced,omitempty"`
	// Stage of the removal.
	State State     `json:"state" enum:"draining,blocklisting,removing,removed"`
	Since time.Time `json:"since,omitzero"` // time of the last state change
}

// Stages of a departure, in order. The host is part of the site only in the first, which a dead host skips.
const (
	Draining     State = "draining"     // its workloads, data and roles move to other hosts
	Blocklisting State = "blocklisting" // Ceph blocklists its addresses, so that its volumes can move
	Removing     State = "removing"     // its node and OSDs are removed
	Removed      State = "removed"      // the host stays blocklisted until another host has its addresses
)

// Departure returns the departure of a host, or nil.
func (p *Placement) Departure(host string) *Departure {
	if i := slices.IndexFunc(p.Departures, func(d Departure) bool { return d.Host == host }); i >= 0 {
		return &p.Departures[i]
	}
	return nil
}

// Removing returns the unfinished removal of a forgotten host with this name, or nil. A successor must not start a
// kubelet or OSDs until then, because they would be removed too.
func (p *Placement) Removing(name string) *Departure {
	for i, d := range p.Departures {
		if d.Name == name && (d.State == Blocklisting || d.State == Removing) {
			return &p.Departures[i]
		}
	}
	return nil
}

// ServiceStatus is the service manager's section of a [Host] and a [Report]. It must not change while the components
// are in a steady state, because each change is written to the store.
type ServiceStatus struct {
	Placement  int64             `json:"placement,omitempty"`  // revision of the placement that the host has stored
	Kubernetes *KubernetesStatus `json:"kubernetes,omitempty"` // state of Kubernetes on the host
	Monitor    *MonitorStatus    `json:"monitor,omitempty"`    // state of the host's Ceph monitor
	Data       *DataStatus       `json:"cephData,omitempty"`   // state of the data in Ceph
	OpenStack  *OpenStackStatus  `json:"openstack,omitempty"`  // state of OpenStack on the host
	Operations []Operation       `json:"operations,omitempty"` // long-running changes that the host is working on
	// Addresses at which the host's components run, by the role of the subnet; absent on a site without subnets.
	Bound map[string]string `json:"bound,omitempty"`
	// Last stage of an upgrade of Ceph that the host has completed; absent unless one is in progress.
	CephStage State `json:"cephStage,omitempty" enum:"monitors,managers,osds,mds,gateways,completing"`
	// Major version of Ceph that wrote the host's data under an earlier Roost; absent once the placement has one.
	CephInherited images.Version `json:"cephInherited,omitempty"`
	// Result of the host's last repair of Ceph since its daemon started.
	CephRepair *CephRepairResult `json:"cephRepair,omitempty"`
	// Number of Kubernetes volumes whose only copy is on the host's system disk.
	LocalVolumes int `json:"localVolumes,omitempty"`
	// Why kubernetes.protectHosts could disturb the host's pods; absent if it would not, or if it is on.
	ProtectionBlocker ProtectionBlocker `json:"protectionBlocker,omitempty" enum:"unchecked,requests,usage,processes,ports,host-port"`
	// NAMESPACE/NAME of the pod, on any node, that causes the blocker host-port.
	ProtectionPod string `json:"protectionPod,omitempty"`
	// Why the default of ceph.osdMemory could disturb the host's pods; absent if it would not, or if it is in effect.
	OSDMemoryBlocker ProtectionBlocker `json:"osdMemoryBlocker,omitempty" enum:"unchecked,requests,usage"`
	// The host accepts no workloads because of a lock or a planned restart, or has yet to resume after one.
	Cordoned bool `json:"cordoned,omitempty"`
	// Last step of a rotation of secrets that all components of the host have completed; absent unless one is active.
	SecretsStep string `json:"secretsStep,omitempty"`
}
