package cephx

import (
	"encoding/base64"
	"encoding/hex"
	"strings"

	"roost/appliance/api"
)

// Each operator has a personal Ceph user, and a personal key of the gateway's first user. The site and the hosts of
// managers derive them from one master key, which is not stored in Ceph.
const (
	AccountKeys         = "accounts"         // the master key
	AccountPrefix       = "client.operator." // prefix of the users
	AccountAccessPrefix = "ROOST"            // prefix of the S3 access keys; the shared one is hexadecimal

	// RetiredSuffix follows the name of a shared secret in the name of its replacement, which only hosts get.
	RetiredSuffix = " after retirement"
	// RetiredFile exists once this host has seen the cluster accept the replacements.
	RetiredFile = "shared.retired"
	OtherFile   = "other.keyring"
)

// SharedSecrets returns the names of the secrets that all operators of a role got from earlier releases.
func SharedSecrets() []string {
	return []string{UserAdmin, UserVolumes, UserFiles, UserReader, SecretAccess, SecretSecret}
}

// AccountCaps returns the capabilities of a personal user.
func AccountCaps(role string, pools []string) [][2]string {
	switch role {
	case "admin":
		return CapsOf(UserAdmin, nil)
	case "operator":
		list := operatorRBDCaps(pools)
		files := CapsOf(UserFiles, nil)
		list[1][1] += ", " + files[1][1]
		list[2][1] += ", " + files[2][1]
		return append(list, files[0])
	}
	return CapsOf(UserReader, nil)
}

// UsesObjects reports whether the operators of a role get S3 keys.
func UsesObjects(role string) bool { return role == "admin" || role == "operator" }

// ObjectKeys returns the S3 access key and secret key for a purpose.
func ObjectKeys(seed []byte, purpose string) (access, secret string) {
	return strings.ToUpper(hex.EncodeToString(Derive(seed, SecretAccess+purpose)[:10])),
		base64.RawURLEncoding.EncodeToString(Derive(seed, SecretSecret+purpose)[:30])
}

// AccountSecrets returns the Ceph key and the S3 keys of an account.
func AccountSecrets(master string, a api.Account) (key, access, secret string) {
	access, secret = ObjectKeys([]byte(master), " of "+a.User)
	return KeyOf([]byte(master), AccountPrefix+a.User), AccountAccessPrefix + access[len(AccountAccessPrefix):], secret
}

// UseReplacements exchanges the shared secrets with their replacements.
func UseReplacements(keys map[string]string) {
	for _, name := range SharedSecrets() {
		keys[name], keys[name+RetiredSuffix] = keys[name+RetiredSuffix], keys[name]
	}
}

// IsAccount reports whether a user is a personal one, and not one that an admin has created with the same prefix.
func IsAccount(user string) bool {
	suffix := user[strings.LastIndex(user, "-")+1:]
	_, err := hex.DecodeString(suffix)
	return strings.HasPrefix(user, AccountPrefix) && len(suffix) == 8 && err == nil
}
