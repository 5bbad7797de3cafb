package ceph

import (
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/component/ceph/cephx"
)

// Combine returns the cluster ID, which never changes, the seed that clients use, and those of all generations.
func (Authority) Combine(generations []component.Secrets, state api.Secrets) (component.Secrets, error) {
	current := component.CephGeneration(state)
	out := component.Secrets{
		cephx.SecretFSID: generations[0][cephx.SecretFSID], cephx.SecretSeed: generations[current][cephx.SecretSeed],
		access.CephUserSuffix: []byte(component.CephUser("", current)),
	}
	for i, have := range generations {
		out[cephx.InGeneration(i, cephx.SecretSeed)] = have[cephx.SecretSeed]
	}
	return out, nil
}

// Issue returns the keys of their Ceph users to Ceph hosts and operators, and the object gateway's certificate to the
// hosts of managers. After a rotation, hosts with daemons also get their keys of each generation.
func (a Authority) Issue(
	have component.Secrets, by component.Requester, join *api.CredentialRequest, now time.Time,
) (*api.Credentials, error) {
	out, err := a.issue(have, by, join, now)
	last := by.Placement.Secrets.Generations[api.Ceph]
	if err != nil || by.Host == nil || last == 0 {
		return out, err
	}
	out.Secrets[access.CephUserSuffix] = have[access.CephUserSuffix]
	for i := 0; i <= last && runsDaemons(by); i++ {
		seed := have[cephx.InGeneration(i, cephx.SecretSeed)]
		one, err := a.issue(component.Secrets{cephx.SecretSeed: seed}, by, &api.CredentialRequest{}, now)
		if err != nil {
			return nil, err
		}
		if manages(by) {
			one.Secrets[cephx.UserBackup] = []byte(cephx.KeyOf(seed, cephx.UserBackup))
		}
		for secret, value := range one.Secrets {
			out.Secrets[cephx.InGeneration(i, secret)] = value
		}
	}
	return out, nil
}
