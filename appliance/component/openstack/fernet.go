package openstack

import (
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// Keystone's Fernet keys are rotated as by keystone-manage fernet_rotate, but for the entire site at once. The store
// has the three newest keys, each named by its creation date. The newest is the staged key, which every controller has
// before it is promoted. The second is the primary key. The third is the secondary key, whose tokens expire long
// before it is removed. Credential keys change only with all other secrets (rotation.go).
const (
	TokenKeys   = "fernet-keys/"
	TokenDay    = time.DateOnly
	TokenPeriod = 30 * 24 * time.Hour // time between rotations; services accept a token for two days
)

// CredentialKeys returns the names of the keys that encrypt credentials in keystone's database.
func CredentialKeys() []string { return []string{"credential-keys/0", "credential-keys/1"} }

// TokenNames returns the names of the token keys among secrets, oldest first.
func TokenNames[V any](secrets map[string]V) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		if strings.HasPrefix(name, TokenKeys) {
			list = append(list, name)
		}
	}
	return list
}

// KeyDate returns the creation date of a key, or the zero time if its name has none.
func KeyDate(name string) time.Time {
	day, err := time.Parse(TokenDay, path.Base(name))
	if err != nil {
		return time.Time{}
	}
	return day
}

// rotateTokenKeys calls add for a new key if a rotation is due, and removes all but the three newest keys.
func rotateTokenKeys(secrets map[string][]byte, now time.Time, add func(name string)) {
	names := TokenNames(secrets)
	days := []time.Duration{0}
	if len(names) == 0 {
		days = []time.Duration{2, 1, 0} // as if two rotations had happened
	} else if now.Before(KeyDate(names[len(names)-1]).Add(TokenPeriod)) {
		return
	}
	for _, periods := range days {
		add(TokenKeys + now.Add(-periods*TokenPeriod).UTC().Format(TokenDay))
	}
	names = TokenNames(secrets)
	for _, old := range names[:max(0, len(names)-3)] {
		delete(secrets, old)
	}
}
