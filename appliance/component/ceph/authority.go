package ceph

import (
	"crypto/rand"
	"net"
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/spec"
)

// Authority issues the keys and certificates of the site's Ceph cluster.
type Authority struct {
	Signer component.Signer
}

// Name returns the name of the component.
func (Authority) Name() string { return name }

// EnsureSecrets generates the cluster ID and the seed from which its keys are derived.
func (Authority) EnsureSecrets(have component.Secrets, _ *api.Site, _ time.Time) (added bool, err error) {
	if have[cephx.SecretFSID] == nil {
		added = true
		have[cephx.SecretFSID] = []byte(disk.NewUUID())
	}
	if have[cephx.SecretSeed] == nil {
		added = true
		have[cephx.SecretSeed] = make([]byte, 32)
		rand.Read(have[cephx.SecretSeed]) // never fails
	}
	return added, nil
}

// issue returns the credentials that derive from one seed.
func (a Authority) issue(
	have component.Secrets, by component.Requester, join *api.CredentialRequest, now time.Time,
) (*api.Credentials, error) {
	out := &api.Credentials{Schema: 1, Address: by.Placement.MonHost(),
		Secrets: map[string][]byte{cephx.SecretFSID: have[cephx.SecretFSID]}}
	if out.Address == "" && by.Host == nil {
		return nil, &api.Problem{Kind: api.Conflict, Detail: "cannot access Ceph: the site has no monitor",
			Hint: "restore the monitors with roost ceph rebuild"}
	}
	master := cephx.KeyOf(have[cephx.SecretSeed], cephx.AccountKeys)
	objects := by.Config.Ceph != nil &&
		by.Config.Ceph.Objects
	objects = objects && (manages(by) || cephx.UsesObjects(by.Role))
	if objects {
		out.Authorities = map[string]string{"site": a.Signer.RootPEM()}
		out.Secrets[cephx.SecretEndpoint] = []byte(endpointOf(by))
	}
	if by.Host == nil {
		key, access, secret := cephx.AccountSecrets(master, *by.Account)
		out.Personal = true
		out.Secrets[cephx.AccountPrefix+by.Account.User] = []byte(key)
		if objects {
			out.Secrets[cephx.SecretAccess] = []byte(access)
			out.Secrets[cephx.SecretSecret] = []byte(secret)
		}
		return out, a.certify(out, by, join, now)
	}
	if by.Config.Ceph == nil {
		return nil, api.Denied.Errorf("cannot issue keys of Ceph: Ceph is not configured for host %s", by.Host.Name)
	}
	for _, user := range usersOfHost(by) {
		out.Secrets[user] = []byte(cephx.KeyOf(have[cephx.SecretSeed], user))
		if slices.Contains(cephx.SharedSecrets(), user) {
			out.Secrets[user+cephx.RetiredSuffix] = []byte(cephx.KeyOf(have[cephx.SecretSeed],
				user+cephx.RetiredSuffix))
		}
	}
	if manages(by) {
		out.Secrets[cephx.AccountKeys] = []byte(master)
	}
	// A successor must not have the keys of a forgotten host. The first controller keeps those that it has stored.
	if manages(by) && by.Host.Later {
		for _, user := range []string{cephx.ManagerUser(by.Host.Name), cephx.MetadataUser(by.Host.Name),
			cephx.GatewayUser(by.Host.Name)} {
			out.Secrets[user] = []byte(cephx.KeyOf(have[cephx.SecretSeed], user+" of "+by.Host.ID))
		}
	}
	if runsDaemons(by) {
		out.Secrets[cephx.DiskKey] = cephx.Derive(have[cephx.SecretSeed], cephx.DiskKey+" of "+by.Host.Name)
		out.Secrets[cephx.OSDKeys] = []byte(cephx.KeyOf(have[cephx.SecretSeed], cephx.OSDKeys))
	}
	for _, suffix := range []string{"", cephx.RetiredSuffix} {
		if access, secret := cephx.ObjectKeys(have[cephx.SecretSeed], suffix); objects {
			out.Secrets[cephx.SecretAccess+suffix] = []byte(access)
			out.Secrets[cephx.SecretSecret+suffix] = []byte(secret)
		}
	}
	if err := a.certify(out, by, join, now); err != nil {
		return nil, err
	}
	return out, nil
}

// Cinder returns the user with which the active controller writes the disks of imported VMs, and its key.
func Cinder(have component.Secrets) (user, key string) {
	return cephx.UserCinder + string(have[access.CephUserSuffix]), cephx.KeyOf(have[cephx.SecretSeed], cephx.UserCinder)
}

// certify signs the object gateway's certificate for a manager's host. Ceph has no other certificate.
func (a Authority) certify(
	out *api.Credentials, by component.Requester, join *api.CredentialRequest, now time.Time,
) (err error) {
	out.Certificates = map[string]string{}
	for name, request := range join.Requests {
		if name != certGateway || !manages(by) || !by.Config.Ceph.Objects {
			return api.Denied.Errorf("cannot issue certificate %q of Ceph: the requester is not authorized", name)
		}
		out.Certificates[name], err = a.Signer.Service(request, by.Host.Name, by.Served(), now)
		if err != nil {
			return err
		}
	}
	return nil
}

// runsDaemons reports whether the requesting host runs Ceph daemons. Hosts that are only clients must not get OSD
// keys.
func runsDaemons(by component.Requester) bool {
	return manages(by) || by.Placement.Monitors.Has(by.Host.ID) || len(by.Config.Ceph.On(by.Host.Name)) > 0
}

func manages(by component.Requester) bool {
	return by.Host != nil && by.Placement.Managers.Has(by.Host.ID)
}

// endpointOf returns the URL for S3: the site's address, which is proxied to the gateways, or else the oldest gateway.
func endpointOf(by component.Requester) string {
	addresses := append(component.SiteAddresses(by.Config), by.Placement.Managers.Addresses()...)
	if len(addresses) == 0 {
		return ""
	}
	return "https://" + net.JoinHostPort(addresses[0], strconv.Itoa(gatewayPort))
}

// usersOfHost returns the users that the personality and the placement of a host call for.
func usersOfHost(by component.Requester) []string {
	roles := plan.RolesOf(by.Placement, by.Host.ID)
	personality := by.Host.Personality
	list := roles.UserNames(by.Host.Name)
	if runsDaemons(by) {
		list = append(list, cephx.UserBootstrap)
	}
	if by.MountsGroupVolumes() || roles.Administers() && slices.Contains(by.Config.Ceph.Pools, spec.ServicePool) {
		list = append(list, cephx.UserServices)
	}
	if by.MountsPodVolumes() {
		list = append(list, cephx.UserKubernetes)
	}
	if by.Config.OpenStack == nil {
		return list
	}
	if personality.RunsWorkloads() || personality.RunsControlPlane() {
		list = append(list, cephx.UserCinder)
	}
	if by.RunsCloud() {
		list = append(list, cephx.UserGlance)
	}
	return list
}
