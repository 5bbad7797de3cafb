package service

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

// planRotation describes a rotation of the secrets of components.
func planRotation(f *facts, components []string) *api.SecretsStatus {
	out := &api.SecretsStatus{}
	replaces := func(texts ...string) { out.Replaces = append(out.Replaces, texts...) }
	causes := func(texts ...string) { out.Effects = append(out.Effects, texts...) }
	leaves := func(name, next string) {
		out.Remaining = append(out.Remaining, api.RemainingSecret{Name: name, Next: next})
	}
	if len(components) > 0 {
		causes(restartEffects(f)...)
	}
	for _, name := range f.components() {
		switch {
		case !slices.Contains(components, name):
			leaves("the secrets of "+name, "run roost site rotate-secrets --component "+name)
		case name == images.Ceph:
			replaces("Ceph: the keys of its daemons, of client.admin, of operators, and of the clients that Roost runs")
			causes("Ceph's monitors restart together, and a backup of data that is running may fail",
				"clients of Ceph outside the site lose access until they have new keys from roost ceph access")
			leaves("Ceph users that Roost did not create", "review ceph auth ls, and replace or remove them")
			if f.Config.Ceph.Objects {
				replaces("Ceph: the S3 keys of operators")
				leaves("S3 keys that Roost did not create", "replace them with radosgw-admin key create and key rm")
			}
			encrypted := func(h *api.Host) bool { return h.Encryption != nil && h.Encryption.State != api.Unencrypted }
			if slices.ContainsFunc(f.Config.Ceph.Disks, func(d spec.CephDisk) bool { return d.Encrypt }) ||
				slices.ContainsFunc(f.Hosts, encrypted) {
				replaces("Ceph: the passphrases of encrypted disks")
			}
		case name == images.Kubernetes:
			replaces("Kubernetes: its CAs and certificates, and the keys that sign tokens and encrypt Secrets")
			causes("the API servers of Kubernetes restart four more times; all kubeconfigs and exported tokens end")
			leaves("the contents of Kubernetes Secrets", "list them with kubectl get secrets -A, and change each")
		case name == images.OpenStack:
			replaces("OpenStack: its passwords, Fernet and credential keys, shared secrets, and CAs of hypervisors")
			causes("OpenStack's APIs stop for a few minutes, and the screen of a VM until its host has restarted",
				"tokens of OpenStack end, and operators need new passwords from roost openstack credentials")
			leaves("Keystone users, application credentials and EC2 credentials that Roost did not create",
				"review openstack user list, and replace or delete them")
			leaves("secrets in the disks, TPMs and user data of VMs", "change them in each VM")
		}
	}
	leaves("data on the host's disks, and data that was read with its secrets", "treat it as disclosed")
	return out
}

// restartEffects describes the restarts of the hosts.
func restartEffects(f *facts) (list []string) {
	var names []string
	for _, h := range f.restartOrder() {
		names = append(names, h.Name)
		if h.Stop != nil {
			for _, text := range slices.Concat(h.Stop.Stops, h.Stop.Lost) {
				list = append(list, "the restart of "+h.Name+" affects: "+text)
			}
		}
	}
	return slices.Concat([]string{"the hosts restart one at a time: " + strings.Join(names, ", ")}, list,
		[]string{"a lost site needs a backup from after the rotation; save one with roost site backup"})
}
