package deployment

import (
	"cmp"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/session"
	"roost/appliance/spec"
)

// Plan has all inputs for rendering this host's files.
type Plan struct {
	Spec     spec.OpenStack // settings, with their defaults
	NodeName string         // name of this host
	Address  string         // advertised address of this host
	DNS      []string       // name servers in its configuration
	MTUs     MTUs           // MTUs of the links in its configuration
	Secrets  map[string]string
	Ceph     *CephAccess // nil: images are files, and there are no volumes

	Accounts *api.Accounts // accounts of operators; may be nil

	Generation, CephGeneration int // generations of the secrets, and of the keys of Ceph

	Cloud  *api.Cloud // nil: all of OpenStack is on this host
	Owner  string     // address of the control plane's host; empty if that is this one
	Volume bool       // the control plane runs in its service group
}

// Paths on the machine, relative to its root.
const (
	UnitDir    = component.UnitDir
	RunDir     = "run/roost/openstack"     // configuration; volatile
	KeyDir     = "var/lib/roost/openstack" // secrets, key and certificates of this host
	NeutronIni = RunDir + "/neutron-uwsgi.ini"
	CAFile     = RunDir + "/ca.crt" // the site's root certificate
)

// Endpoint returns the address of the APIs. It changes with the move to the volume, which restarts them anyway.
func (p Plan) Endpoint() string {
	if (p.Volume || p.Cloud.FailsOver()) && p.Cloud.Address != "" {
		return p.Cloud.Address
	}
	return cmp.Or(p.Owner, p.Address)
}

// URL returns the URL of a path at a public port of the APIs.
func (p Plan) URL(port int, path string) string { return session.URL(p.Endpoint(), port, path) }

// Keystone returns the URL at which clients log in.
func (p Plan) Keystone() string { return session.KeystoneURL(p.Endpoint()) }

// Password returns the password of a user that Roost manages.
func (p Plan) Password(user string) string { return openstack.PasswordOf(p.Secrets, user) }

// VhostDir has the sockets of VMs with DPDK; see recipes/parts/openstack-dpdk.yaml.
const VhostDir = "/run/openstack-vhost"

// FullPlan returns a plan with all optional parts.
func FullPlan() *Plan {
	return &Plan{Spec: spec.OpenStack{SRIOV: true}, Ceph: &CephAccess{}, Cloud: &api.Cloud{}}
}

// ReadOnlyFlag exists while the TLS proxy refuses changes.
const ReadOnlyFlag = RunDir + "/read-only"

const (
	VolumeDir = "/var/lib/openstack"     // mount point of the control plane's volume
	ImagesDir = "/var/lib/glance/images" // glance's file store
)

// OnVolume returns the place of a state directory on the control plane's volume.
func OnVolume(dir string) string { return VolumeDir + "/" + filepath.Base(dir) }
