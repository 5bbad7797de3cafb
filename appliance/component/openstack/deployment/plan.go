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
	Spec     spec.OpenStack // with defaults
	NodeName string         // name of this host
	Address  string         // advertised address of this host
	DNS      []string       // name servers in its configuration
	MTUs     MTUs           // of the links in its configuration
	Secrets  map[string]string
	Ceph     *CephAccess // nil: images are files, and there are no volumes

	Accounts *api.Accounts // of operators; may be nil

	Generation, CephGeneration int // of the secrets, and of the keys of Ceph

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

func (p Plan) URL(port int, path string) string { return session.URL(p.Endpoint(), port, path) }

func (p Plan) Keystone() string { return session.KeystoneURL(p.Endpoint()) }

// Password returns the password of a user that Roost manages.
func (p Plan) Password(user string) string { return openstack.PasswordOf(p.Secrets, user) }

const VhostDir = "/run/openstack-vhost" // see recipes/parts/openstack-dpdk.yaml

// FullPlan returns a plan with all optional parts.
func FullPlan() *Plan {
	return &Plan{Spec: spec.OpenStack{SRIOV: true}, Ceph: &CephAccess{}, Cloud: &api.Cloud{}}
}

// ReadOnlyFlag exists while the TLS proxy refuses changes.
const ReadOnlyFlag = RunDir + "/read-only"

const (
	VolumeDir = "/var/lib/openstack"
	ImagesDir = "/var/lib/glance/images"
)

func OnVolume(dir string) string { return VolumeDir + "/" + filepath.Base(dir) }
