package ceph

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
)

// Each generation of keys has its own seed. Ceph accepts one key for a user: a pending key replaces the current one at
// its first use. A running client keeps its key in memory, and needs it for each new session with a monitor. So a
// rotation treats three kinds of user differently:
//
//   - The users of workloads get a new name, and the former ones remain until all hosts have restarted.
//   - A daemon gets its key while it is the turn of its host to restart.
//   - All other keys change at once, because only short commands and the monitors use them.

// workloadUsers returns the users whose names change.
func workloadUsers() []string { return []string{userKubernetes, userCinder, userGlance, userServices} }

// inGeneration returns the name of a secret of one generation.
func inGeneration(generation int, secret string) string {
	return strconv.Itoa(generation) + "/" + secret
}

// Combine returns the cluster ID, which never changes, the seed that clients use, and those of all generations.
func (Authority) Combine(generations []component.Secrets, state api.Secrets) (component.Secrets, error) {
	current := component.CephGeneration(state)
	out := component.Secrets{
		secretFSID: generations[0][secretFSID], secretSeed: generations[current][secretSeed],
		access.CephUserSuffix: []byte(component.CephUser("", current)),
	}
	for i, have := range generations {
		out[inGeneration(i, secretSeed)] = have[secretSeed]
	}
	return out, nil
}

// Issue returns the keys of their Ceph users to Ceph hosts and operators, and the object gateway's certificate to the
// hosts of managers. After a rotation, hosts with daemons also get their keys of each generation.
func (a Authority) Issue(
	have component.Secrets, by component.Requester, join *api.CredentialRequest, now time.Time,
) (*api.Credentials, error) {
	out, err := a.issue(have, by, join, now)
	last := by.Placement.Secrets.Generations[name]
	if err != nil || by.Host == nil || last == 0 {
		return out, err
	}
	out.Secrets[access.CephUserSuffix] = have[access.CephUserSuffix]
	for i := 0; i <= last && runsDaemons(by); i++ {
		seed := have[inGeneration(i, secretSeed)]
		one, err := a.issue(component.Secrets{secretSeed: seed}, by, &api.CredentialRequest{}, now)
		if err != nil {
			return nil, err
		}
		if manages(by) {
			one.Secrets[userBackup] = []byte(keyOf(seed, userBackup))
		}
		for secret, value := range one.Secrets {
			out.Secrets[inGeneration(i, secret)] = value
		}
	}
	return out, nil
}

// lastGeneration returns the newest generation, which is 0 until the first rotation.
func (p plan) lastGeneration() int { return p.placement.Secrets.Generations[name] }

// daemonGeneration returns the generation of the keys of a host's daemons and disks.
func (p plan) daemonGeneration(node string) int {
	if slices.Contains(p.placement.Secrets.Rotation.Restarted, node) {
		return p.lastGeneration()
	}
	return p.placement.Secrets.Generation(name, api.SecretsReissuing)
}

// selectKeys sets the plain names among a host's keys to the values of a generation, or to those of its daemons.
func selectKeys(p plan, keys map[string]string, generation int) {
	daemons := []string{osdKeys, manager(p.node), metadata(p.node), gateway(p.node)}
	for secret := range keys {
		from := generation
		if slices.Contains(daemons, secret) {
			from = p.daemonGeneration(p.node)
		}
		if value := keys[inGeneration(from, secret)]; value != "" {
			keys[secret] = value
		}
	}
	keys[access.CephUserSuffix] = component.CephUser("", generation)
}

// clientEntry returns the entry of a keyring that imports a user of pools.
func clientEntry(user string, keys map[string]string, pools []string) string {
	entity := user
	if slices.Contains(workloadUsers(), user) {
		entity += keys[access.CephUserSuffix]
	}
	return keyring(entity, keys[user], capsOf(user, pools))
}

// isSharedAccessKey reports whether an S3 access key is that of the gateway's first user in any generation.
func isSharedAccessKey(keys map[string]string, key string) bool {
	for secret, value := range keys {
		if value == key && strings.Contains(secret, secretAccess) {
			return true
		}
	}
	return false
}
