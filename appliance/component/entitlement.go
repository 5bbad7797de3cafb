package component

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// Every host inherits the sections of the site's configuration, so these alone entitle it to no key. Its personality
// and placement do. control/testdata/secrets.txt shows the result.

// HostRequester describes a host as a requester. Its Config is nil if the host has none.
func HostRequester(tx *store.Tx, h *api.Host) Requester {
	return Requester{
		Host: h, Config: store.Configs().Get(tx, h.ID), Placement: store.Placement(tx),
		Groups: store.ServiceGroups().Scan(tx), EarlierWitness: isEarlierWitness(tx, h),
	}
}

// isEarlierWitness reports whether a host is a witness with release 0.4, which needs the key of the volumes of pods. A
// host can report any release, so that counts only while a controller has such a release, too.
func isEarlierWitness(tx *store.Tx, h *api.Host) bool {
	isEarlier := func(r *api.Release) bool { return r != nil && r.BuiltBy() < images.CurrentLevel }
	if h.Personality != "witness" || !isEarlier(h.Software.Running) {
		return false
	}
	return slices.ContainsFunc(store.Hosts().Scan(tx), func(other *api.Host) bool {
		slots := other.Software
		return other.Personality.RunsControlPlane() && (isEarlier(slots.Running) || isEarlier(slots.Fallback))
	})
}

// MountsPodVolumes reports whether a host runs the driver for the volumes of pods on Ceph. A witness does so only with
// ceph.monitor, which entrusts it with all keys.
func MountsPodVolumes(c *spec.Config, isWitness bool) bool {
	return c.Ceph != nil && c.Kubernetes != nil && (!isWitness || c.Ceph.Monitor)
}

// MountsPodVolumes is the function of that name for the requesting host.
func (r Requester) MountsPodVolumes() bool {
	return MountsPodVolumes(r.Config, r.Host.Personality == "witness" && !r.EarlierWitness)
}

// RunsCloud reports whether the requesting host runs OpenStack's control plane, or a standby of it.
func (r Requester) RunsCloud() bool {
	isStandby := r.Host.Personality.RunsControlPlane() && r.Placement.Cloud.MayTakeOver(r.Host.Name)
	return isStandby || r.Placement.OpenStack.Has(r.Host.ID)
}

// MountsGroupVolumes reports whether the requesting host may get the volume of a service group. Their pool also has
// OpenStack's databases.
func (r Requester) MountsGroupVolumes() bool {
	if r.Config.Ceph == nil {
		return false
	}
	hasPool := slices.Contains(r.Config.Ceph.Pools, spec.ServicePool)
	if r.Host.Personality.RunsControlPlane() {
		return hasPool || r.Placement.Cloud.HasVolume()
	}
	return hasPool && slices.ContainsFunc(r.Groups, r.mayMount)
}

// mayMount reports whether a host other than a controller has an instance of a group with a volume, or can get one.
func (r Requester) mayMount(g *api.ServiceGroup) bool {
	hasInstance := slices.ContainsFunc(g.Instances, func(in api.ServiceInstance) bool { return in.Host == r.Host.ID })
	switch {
	case g.Name == spec.CloudGroup:
		return false
	case g.Spec == nil: // it was removed
		return hasInstance
	case g.Spec.Volume == "":
		return false
	case len(g.Spec.Hosts) > 0:
		return hasInstance || slices.Contains(g.Spec.Hosts, r.Host.Name)
	}
	return hasInstance || r.Host.Personality != "witness"
}
