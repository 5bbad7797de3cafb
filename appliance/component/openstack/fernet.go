package openstack

import (
	"fmt"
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
	tokenKeys   = "fernet-keys/"
	tokenDay    = time.DateOnly
	tokenPeriod = 30 * 24 * time.Hour // between rotations; services accept a token for two days
	tokenSkew   = 24 * time.Hour      // hosts wait this much longer, because their clocks may differ from the site's
)

// credentialKeys returns the names of the keys that encrypt credentials in keystone's database.
func credentialKeys() []string { return []string{"credential-keys/0", "credential-keys/1"} }

// fernetFiles returns the files of keystone's key repositories. Token key 0 is staged, and the highest is primary.
func fernetFiles() []string {
	return append(credentialKeys(), tokenKeys+"0", tokenKeys+"1", tokenKeys+"2")
}

// tokenNames returns the names of the token keys among secrets, oldest first.
func tokenNames[V any](secrets map[string]V) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		if strings.HasPrefix(name, tokenKeys) {
			list = append(list, name)
		}
	}
	return list
}

// keyDate returns the creation date of a key, or the zero time if its name has none.
func keyDate(name string) time.Time {
	day, err := time.Parse(tokenDay, path.Base(name))
	if err != nil {
		return time.Time{}
	}
	return day
}

// rotateTokenKeys calls add for a new key if a rotation is due, and removes all but the three newest keys.
func rotateTokenKeys(secrets map[string][]byte, now time.Time, add func(name string)) {
	names := tokenNames(secrets)
	days := []time.Duration{0}
	if len(names) == 0 {
		days = []time.Duration{2, 1, 0} // as if two rotations had happened
	} else if now.Before(keyDate(names[len(names)-1]).Add(tokenPeriod)) {
		return
	}
	for _, periods := range days {
		add(tokenKeys + now.Add(-periods*tokenPeriod).UTC().Format(tokenDay))
	}
	names = tokenNames(secrets)
	for _, old := range names[:max(0, len(names)-3)] {
		delete(secrets, old)
	}
}

// checkTokenKeys returns nil if the newest token key is recent.
func checkTokenKeys(p *plan, now time.Time) error {
	names := tokenNames(p.secrets)
	if len(names) < 3 {
		return fmt.Errorf("this host has only %d token keys", len(names))
	}
	if created := keyDate(names[len(names)-1]); now.After(created.Add(tokenPeriod + tokenSkew)) {
		return fmt.Errorf("the newest token key is from %s and has to be rotated", created.Format(tokenDay))
	}
	return nil
}

// fernetKey returns the content of one of keystone's key files.
func fernetKey(p *plan, file string) string {
	names := tokenNames(p.secrets)
	if !strings.HasPrefix(file, tokenKeys) || len(names) < 3 {
		return p.secrets[file]
	}
	last := len(names) - 1
	return p.secrets[map[string]string{tokenKeys + "0": names[last], tokenKeys + "1": names[last-2],
		tokenKeys + "2": names[last-1]}[file]]
}
