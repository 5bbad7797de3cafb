package ceph

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/spec"
)

// The site's Ceph secrets.
const (
	secretFSID = access.CephFSID // cluster ID; not confidential
	secretSeed = "seed"          // 32 bytes from which all keys are derived
)

// Object gateway credentials that are issued to hosts and operators.
const (
	secretEndpoint = access.S3Endpoint  // URL; not confidential
	secretAccess   = access.S3AccessKey // access key of the first user
	secretSecret   = access.S3SecretKey // secret key of the first user
)

// Ceph users. Those of daemons and OSDs are created on demand.
const (
	userMonitor   = "mon."
	userAdmin     = "client.admin"
	userVolumes   = "client.volumes" // may use the RBD pools, except that of service groups
	userReader    = "client.reader"  // read-only
	userBootstrap = "client.bootstrap-osd"
	// Each of these users may use only its own pool: pod volumes, Cinder volumes, Glance images. Hypervisors
	// authenticate as cinder too, and clone snapshots of VMs into images, so cinder may also use that pool.
	userKubernetes = "client.kubernetes"
	userCinder     = "client.cinder"
	userGlance     = "client.glance"
	// userFiles may use CephFS.
	userFiles = "client.files"
	// userServices may use the volumes of service groups. It exists only on sites with their pool.
	userServices = "client.services"

	poolKubernetes = "kubernetes"
	poolCinder     = "cinder"
	poolGlance     = "glance"

	// These are not users, but master keys from which other keys are derived.
	diskKey = "disks" // for a host's encrypted disks; issued to that host only
	// for OSD keys; shared by all OSD hosts, because each may create OSDs, all OSDs have equal caps, and disks may
	// move
	osdKeys = "osds"
)

func manager(node string) string { return "mgr." + node }

func metadata(node string) string { return "mds." + node }

func gateway(node string) string { return "client.rgw." + node }

// capsOf returns the capabilities of a user by daemon type (ceph-authtool(8)).
func capsOf(user string, pools []string) [][2]string {
	switch {
	case user == userMonitor:
		return [][2]string{{"mon", "allow *"}}
	case user == userAdmin:
		return [][2]string{{"mds", "allow *"}, {"mgr", "allow *"}, {"mon", "allow *"}, {"osd", "allow *"}}
	case user == userReader:
		return [][2]string{{"mgr", "allow r"}, {"mon", "allow r"}}
	case user == userBootstrap:
		return [][2]string{{"mgr", "allow r, allow command 'osd purge'"}, {"mon", "profile bootstrap-osd"}}
	case user == userKubernetes:
		shares := [2]string{"mds", "allow rw fsname=" + fileSystem + " path=" + sharedPath}
		return append(withSubvolumeCaps(rbdCaps(poolKubernetes)), shares)
	case user == userServices:
		return rbdCaps(spec.ServicePool)
	case user == userGlance:
		return rbdCaps(poolGlance)
	case user == userCinder:
		return rbdCaps(poolCinder, poolGlance)
	case user == userVolumes:
		return operatorRBDCaps(pools)
	case user == userFiles:
		return [][2]string{{"mds", "allow rw fsname=" + fileSystem}, {"mon", "allow r fsname=" + fileSystem},
			{"osd", "allow rw tag cephfs data=" + fileSystem}}
	case strings.HasPrefix(user, "osd."):
		return [][2]string{{"mgr", "allow profile osd"}, {"mon", "allow profile osd"}, {"osd", "allow *"}}
	case strings.HasPrefix(user, "mds."):
		return [][2]string{{"mds", "allow"}, {"mgr", "profile mds"}, {"mon", "profile mds"},
			{"osd", "allow rw tag cephfs *=*"}}
	case strings.HasPrefix(user, "client.rgw."):
		return [][2]string{{"mgr", "allow rw"}, {"mon", "allow rw"}, {"osd", "allow rwx tag rgw *=*"}}
	case strings.HasPrefix(user, "mgr."):
		return [][2]string{{"mds", "allow *"}, {"mon", "allow profile mgr"}, {"osd", "allow *"}}
	}
	return nil
}

// rbdCaps returns the capabilities to use pools for block devices.
func rbdCaps(pools ...string) [][2]string {
	var each []string
	for _, pool := range pools {
		each = append(each, "profile rbd pool="+pool)
	}
	all := strings.Join(each, ", ")
	return [][2]string{{"mgr", all}, {"mon", "profile rbd"}, {"osd", all}}
}

// operatorRBDCaps returns the capabilities of the role operator for block devices. They omit the volumes of service
// groups, which have OpenStack's databases and so the credentials of its admins.
func operatorRBDCaps(pools []string) [][2]string {
	pools = slices.DeleteFunc(slices.Clone(pools), func(pool string) bool { return pool == spec.ServicePool })
	if len(pools) == 0 { // Ceph refuses an empty capability; this pool need not exist
		pools = spec.Ceph{}.Defaults().Pools
	}
	return rbdCaps(pools...)
}

// poolUsers returns the users of pools.
func poolUsers() []string {
	return []string{userVolumes, userKubernetes, userCinder, userGlance, userFiles}
}

// Authority issues the keys and certificates of the site's Ceph cluster.
type Authority struct {
	Signer component.Signer
}

// Name returns the name of the component.
func (Authority) Name() string { return name }

// EnsureSecrets generates the cluster ID and the seed from which its keys are derived.
func (Authority) EnsureSecrets(have component.Secrets, _ *api.Site, _ time.Time) (added bool, err error) {
	if have[secretFSID] == nil {
		added = true
		have[secretFSID] = []byte(newUUID())
	}
	if have[secretSeed] == nil {
		added = true
		have[secretSeed] = make([]byte, 32)
		rand.Read(have[secretSeed]) // never fails
	}
	return added, nil
}

// issue returns the credentials that derive from one seed.
func (a Authority) issue(
	have component.Secrets, by component.Requester, join *api.CredentialRequest, now time.Time,
) (*api.Credentials, error) {
	out := &api.Credentials{Schema: 1, Address: by.Placement.MonHost(),
		Secrets: map[string][]byte{secretFSID: have[secretFSID]}}
	if out.Address == "" && by.Host == nil {
		return nil, &api.Problem{Kind: api.Conflict, Detail: "cannot access Ceph: the site has no monitor",
			Hint: "restore the monitors with roost ceph rebuild"}
	}
	master, objects := keyOf(have[secretSeed], accountKeys), by.Config.Ceph != nil && by.Config.Ceph.Objects
	if objects = objects && (manages(by) || usesObjects(by.Role)); objects {
		out.Authorities = map[string]string{"site": a.Signer.RootPEM()}
		out.Secrets[secretEndpoint] = []byte(endpointOf(by))
	}
	if by.Host == nil {
		key, access, secret := accountSecrets(master, *by.Account)
		out.Personal = true
		out.Secrets[accountPrefix+by.Account.User] = []byte(key)
		if objects {
			out.Secrets[secretAccess], out.Secrets[secretSecret] = []byte(access), []byte(secret)
		}
		return out, a.certify(out, by, join, now)
	}
	if by.Config.Ceph == nil {
		return nil, api.Denied.Errorf("cannot issue keys of Ceph: Ceph is not configured for host %s", by.Host.Name)
	}
	for _, user := range usersOfHost(by) {
		out.Secrets[user] = []byte(keyOf(have[secretSeed], user))
		if slices.Contains(sharedSecrets(), user) {
			out.Secrets[user+retiredSuffix] = []byte(keyOf(have[secretSeed], user+retiredSuffix))
		}
	}
	if manages(by) {
		out.Secrets[accountKeys] = []byte(master)
	}
	// A successor must not have the keys of a forgotten host. The first controller keeps those that it has stored.
	if manages(by) && by.Host.Later {
		for _, user := range []string{manager(by.Host.Name), metadata(by.Host.Name), gateway(by.Host.Name)} {
			out.Secrets[user] = []byte(keyOf(have[secretSeed], user+" of "+by.Host.ID))
		}
	}
	if runsDaemons(by) {
		out.Secrets[diskKey] = derive(have[secretSeed], diskKey+" of "+by.Host.Name)
		out.Secrets[osdKeys] = []byte(keyOf(have[secretSeed], osdKeys))
	}
	for _, suffix := range []string{"", retiredSuffix} {
		if access, secret := objectKeys(have[secretSeed], suffix); objects {
			out.Secrets[secretAccess+suffix], out.Secrets[secretSecret+suffix] = []byte(access), []byte(secret)
		}
	}
	if err := a.certify(out, by, join, now); err != nil {
		return nil, err
	}
	return out, nil
}

// Cinder returns the user with which the active controller writes the disks of imported VMs, and its key.
func Cinder(have component.Secrets) (user, key string) {
	return userCinder + string(have[access.CephUserSuffix]), keyOf(have[secretSeed], userCinder)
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
		if out.Certificates[name], err = a.Signer.Service(request, by.Host.Name, by.Served(), now); err != nil {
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
	roles, personality := rolesOf(by.Placement, by.Host.ID), by.Host.Personality
	list := roles.userNames(by.Host.Name)
	if runsDaemons(by) {
		list = append(list, userBootstrap)
	}
	if by.MountsGroupVolumes() || roles.administers() && slices.Contains(by.Config.Ceph.Pools, spec.ServicePool) {
		list = append(list, userServices)
	}
	if by.MountsPodVolumes() {
		list = append(list, userKubernetes)
	}
	if by.Config.OpenStack == nil {
		return list
	}
	if personality.RunsWorkloads() || personality.RunsControlPlane() {
		list = append(list, userCinder)
	}
	if by.Placement.OpenStack.Has(by.Host.ID) {
		list = append(list, userGlance)
	}
	return list
}

// derive returns a 32-byte key for a purpose (HMAC-SHA-256 of a secret). One such key reveals nothing about others.
func derive(secret []byte, purpose string) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("roost ceph " + purpose))
	return mac.Sum(nil)
}

// keyOf returns the key of a user in Ceph's encoding: base64 of type (1: AES), creation time, length and 16 bytes
// (CryptoKey in src/auth/Crypto.cc).
func keyOf(seed []byte, user string) string {
	b := binary.LittleEndian.AppendUint16(nil, 1)
	b = binary.LittleEndian.AppendUint64(b, 0)
	b = binary.LittleEndian.AppendUint16(b, 16)
	return base64.StdEncoding.EncodeToString(append(b, derive(seed, user)[:16]...))
}

// keyring returns an entry of a keyring file, with which a program authenticates or a monitor imports a user.
func keyring(user, key string, caps [][2]string) string {
	text := fmt.Sprintf("[%s]\n\tkey = %s\n", user, key)
	for _, capability := range caps {
		text += fmt.Sprintf("\tcaps %s = %q\n", capability[0], capability[1])
	}
	return text
}

// newUUID returns a random UUID (RFC 9562, version 4).
func newUUID() string {
	b := make([]byte, 16)
	rand.Read(b) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return formatUUID(b)
}

func formatUUID(b []byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}
