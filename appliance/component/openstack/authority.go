package openstack

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
)

// Name is the name of the site-wide component. Its controller and compute parts on hosts are separate components.
const Name = "openstack"

// The secrets of a site.
const (
	SecretQueue    = "queue"    // password of the services in RabbitMQ
	SecretCookie   = "cookie"   // Erlang cookie
	SecretMetadata = "metadata" // secret between neutron's and nova's metadata services
	SecretSession  = "session"  // signs horizon's cookies
	SecretCache    = "cache"    // encrypts tokens in memcached
)

// UserSecret returns the name of the secret with a keystone user's password.
func UserSecret(user string) string { return access.KeystoneUser + user }

// OperatorUsers maps each role of operators to its keystone role. The role is also the name of its shared user.
func OperatorUsers() map[string]string {
	return map[string]string{"admin": "admin", "operator": "member", "reader": "reader"}
}

// ServiceUsers returns the keystone users of the services.
func ServiceUsers() []string { return []string{"cinder", "glance", "neutron", "nova", "placement"} }

// Passwords returns the names of all secrets that are random strings.
func Passwords() []string {
	list := []string{SecretQueue, SecretCookie, SecretMetadata, SecretSession, SecretCache}
	for user := range OperatorUsers() {
		list = append(list, UserSecret(user))
	}
	for _, user := range ServiceUsers() {
		list = append(list, UserSecret(user))
	}
	return list
}

// Authority issues the secrets and the certificate of the site's OpenStack.
type Authority struct {
	Signer component.Signer
}

// Name returns the name of the component.
func (Authority) Name() string { return Name }

// EnsureSecrets generates the passwords and keys of a site, and rotates the token keys when due.
func (Authority) EnsureSecrets(have component.Secrets, site *api.Site, now time.Time) (added bool, err error) {
	generate := func(name string, encode func([]byte) string) {
		if len(have[name]) > 0 {
			return
		}
		b := make([]byte, 32)
		rand.Read(b) // never fails
		have[name] = []byte(encode(b))
		added = true
	}
	for _, name := range Passwords() {
		generate(name, hex.EncodeToString)
	}
	// the format of keystone-manage (Fernet specification)
	key := func(name string) { generate(name, base64.URLEncoding.EncodeToString) }
	for _, name := range CredentialKeys() {
		key(name)
	}
	rotateTokenKeys(have, now, key)
	for _, name := range HypervisorCertificates() {
		if len(have[caSecret(name)]) == 0 && err == nil {
			have[caSecret(name)], err = newCA(name, site.Name, now)
			added = true
		}
	}
	return added, err
}

// CertServer is the certificate of the APIs.
const CertServer = "server"

// Issue returns all passwords to the controllers that run OpenStack or its standby, those of nova to hypervisors, and
// their own to operators. Hosts also get certificates.
func (a Authority) Issue(
	have component.Secrets, by component.Requester, join *api.CredentialRequest, now time.Time,
) (*api.Credentials, error) {
	address, err := addressOf(by.Placement)
	if err != nil {
		return nil, err
	}
	out := &api.Credentials{Schema: 1, Address: address, Authorities: map[string]string{"site": a.Signer.RootPEM()},
		Secrets: map[string][]byte{}}
	if by.Host == nil {
		if len(join.Requests) > 0 {
			return nil, api.Denied.Errorf("cannot issue certificates for OpenStack: operators log in with passwords")
		}
		if OperatorUsers()[by.Role] == "" {
			return nil, api.Denied.Errorf("cannot issue credentials of OpenStack: role %q has no access", by.Role)
		}
		password := derivedPassword(string(have[CredentialKeys()[0]]), by.Account.User)
		out.Personal = true
		out.Secrets[UserSecret(by.Account.User)] = []byte(password)
		return out, nil
	}
	return out, a.issueToHost(out, have, by, join, now)
}

func (a Authority) issueToHost(
	out *api.Credentials, have component.Secrets, by component.Requester, join *api.CredentialRequest, now time.Time,
) (err error) {
	owner := by.RunsCloud()
	spread := by.Placement.Cloud != nil
	hypervisor := spread && by.Host.Personality.RunsWorkloads()
	if by.Config.OpenStack == nil || !owner && !hypervisor {
		return api.Denied.Errorf("cannot issue secrets of OpenStack: host %s does not run its control plane or VMs",
			by.Host.Name)
	}
	for name, secret := range have {
		if owner && !strings.HasPrefix(name, caSecret("")) || slices.Contains(HostSecrets(), name) {
			out.Secrets[name] = secret
		}
	}
	out.Certificates = map[string]string{}
	for name, request := range join.Requests {
		switch {
		case name == CertServer && owner:
			out.Certificates[name], err = a.Signer.Service(request, by.Host.Name, by.Served(), now)
		case name == Admission:
			err = admit(by, request)
		case hypervisor && slices.Contains(HypervisorCertificates(), name),
			spread && slices.Contains(ControllerCertificates(), name):
			err = signPeer(out, have[caSecret(name)], name, request, by, now)
		default:
			err = api.Denied.Errorf("cannot issue certificate %q of OpenStack: this host has no such certificate", name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addressOf returns the address of OpenStack's APIs.
func addressOf(p *api.Placement) (string, error) {
	if len(p.OpenStack) == 0 {
		return "", api.Conflict.Errorf("cannot reach OpenStack: no host runs its control plane; see roost site status")
	}
	return p.CloudAddress(), nil
}

// HostSecrets returns the names of the secrets that a compute host needs.
func HostSecrets() []string { return []string{SecretQueue, SecretMetadata, UserSecret("nova")} }
