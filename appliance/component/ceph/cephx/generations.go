package cephx

import (
	"slices"
	"strconv"
	"strings"

	"roost/appliance/component/access"
)

// Each generation of keys has its own seed. Ceph accepts one key for a user: a pending key replaces the current one at
// its first use. A running client keeps its key in memory, and needs it for each new session with a monitor. So a
// rotation treats three kinds of user differently:
//
//   - The users of workloads get a new name, and the former ones remain until all hosts have restarted.
//   - A daemon gets its key while it is the turn of its host to restart.
//   - All other keys change at once, because only short commands and the monitors use them.

// WorkloadUsers returns the users whose names change.
func WorkloadUsers() []string { return []string{UserKubernetes, UserCinder, UserGlance, UserServices} }

// InGeneration returns the name of a secret of one generation.
func InGeneration(generation int, secret string) string {
	return strconv.Itoa(generation) + "/" + secret
}

// ClientEntry returns the entry of a keyring that imports a user of pools.
func ClientEntry(user string, keys map[string]string, pools []string) string {
	entity := user
	if slices.Contains(WorkloadUsers(), user) {
		entity += keys[access.CephUserSuffix]
	}
	return Keyring(entity, keys[user], CapsOf(user, pools))
}

// IsSharedAccessKey reports whether an S3 access key is that of the gateway's first user in any generation.
func IsSharedAccessKey(keys map[string]string, key string) bool {
	for secret, value := range keys {
		if value == key && strings.Contains(secret, SecretAccess) {
			return true
		}
	}
	return false
}
