// Package pool names the pools that Roost creates in Ceph, and derives them from a configuration.
//
// Each client component has its own pool: pod volumes, Cinder volumes and Glance images. RADOS namespaces in one pool
// would need fewer placement groups, but OpenStack's drivers do not support them. The pools of CephFS and of the
// gateway start with few placement groups, because with Ceph's default a site with one disk per replica would exceed
// the limit per OSD.
package pool

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/spec"
)

// Spec is the desired state of a pool.
type Spec struct {
	Name        string
	Application string // rbd, cephfs or rgw
	Groups      int    // minimum number of placement groups; Ceph's default when 0
}

// The pools of other components.
const (
	Kubernetes = "kubernetes" // pod volumes
	Cinder     = "cinder"     // Cinder volumes
	Glance     = "glance"     // Glance images
)

// The file system and its pools. The names cannot collide with configured pools, whose names have no dot.
const (
	FileSystem = "cephfs"
	Metadata   = "cephfs.meta"
	Files      = "cephfs.data"

	// Shared pod volumes are subvolumes in their own subvolume group.
	SharedGroup = "kubernetes"
	SharedPath  = "/volumes/" + SharedGroup
)

// RecoveryKey is set in the application metadata of the metadata pool until then.
const RecoveryKey = "recovering" // frozen: stored in the cluster

// Zones is the pool with the configuration of the gateways.
const Zones = ".rgw.root"

// GatewayUsers is the pool with the users of the gateways.
const GatewayUsers = "default.rgw.meta"

// Desired returns the pools that settings with their defaults call for.
func Desired(c spec.Ceph) (list []Spec) {
	for _, name := range c.Pools {
		list = append(list, Spec{Name: name, Application: "rbd"})
	}
	if c.Files {
		list = append(list, filePools()...)
	}
	if c.Objects {
		list = append(list, objectPools()...)
	}
	return list
}

// filePools returns the pools of the file system. They start with few placement groups; Ceph adds more as they fill.
func filePools() []Spec {
	return []Spec{{Metadata, FileSystem, 16}, {Files, FileSystem, 16}}
}

// objectPools returns the pools of the gateway's only zone. The gateway would create them itself, but with as many
// placement groups as large pools.
func objectPools() (list []Spec) {
	for _, name := range []string{Zones, "default.rgw.log", "default.rgw.control", GatewayUsers,
		"default.rgw.buckets.index", "default.rgw.buckets.non-ec"} {
		list = append(list, Spec{name, "rgw", 8})
	}
	return append(list, Spec{"default.rgw.buckets.data", "rgw", 16})
}

// ImagePools returns the configured pools, and those of other components of the site that use Ceph.
func ImagePools(c *spec.Config, cloud *api.Cloud) []string {
	list := slices.Clone(c.Ceph.Defaults().Pools)
	add := func(pool string) {
		if !slices.Contains(list, pool) {
			list = append(list, pool)
		}
	}
	for _, pool := range OfComponents(c) {
		add(pool)
	}
	if cloud.HasVolume() {
		add(spec.ServicePool)
	}
	return list
}

// Images returns the pools of images. A site without Ceph has none.
func Images(c *spec.Config, cloud *api.Cloud) []string {
	if c.Ceph == nil {
		return nil
	}
	return ImagePools(c, cloud)
}

// OfComponents returns the pools whose images belong to Kubernetes or OpenStack.
func OfComponents(c *spec.Config) (list []string) {
	if c.Kubernetes != nil {
		list = append(list, Kubernetes)
	}
	if c.OpenStack != nil {
		list = append(list, Cinder, Glance)
	}
	return list
}

// Check returns nil if the pools exist with their applications.
func Check(c *client.Status, specs []Spec) error {
	for _, w := range specs {
		i := slices.IndexFunc(c.Pools, func(p client.Pool) bool { return p.Name == w.Name })
		if i < 0 {
			return fmt.Errorf("pool %s does not exist yet", w.Name)
		}
		if _, ok := c.Pools[i].Applications[w.Application]; !ok {
			return fmt.Errorf("application %[2]s is not enabled on pool %[1]s yet", w.Name, w.Application)
		}
	}
	return nil
}

// HadFileSystem reports whether a file system was created in the pools.
func HadFileSystem(pools []client.Pool) bool {
	return slices.ContainsFunc(pools, func(p client.Pool) bool {
		return p.Name == Metadata && p.Applications[FileSystem]["metadata"] != nil
	})
}
