package openstack

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"

	"roost/appliance/api"
)

// OwnUser is roostd's user on a site without shared credentials. Until their retirement it is admin, as
// which a controller of release 0.4 signs in.
const OwnUser = "roost"

// derivedPassword returns the password of roostd's own user, or of a personal one. It derives from a key that only
// keystone has, so that no password is stored.
func derivedPassword(credentialKey, user string) string {
	mac := hmac.New(sha256.New, []byte(credentialKey))
	mac.Write([]byte("password of keystone user " + user))
	return hex.EncodeToString(mac.Sum(nil))
}

// PasswordOf returns the password of a user that Roost manages.
func PasswordOf(secrets map[string]string, user string) string {
	if stored, ok := secrets[UserSecret(user)]; ok {
		return stored
	}
	return derivedPassword(secrets[CredentialKeys()[0]], user)
}

// AdministratorOf returns the user as which roostd manages OpenStack.
func AdministratorOf(accounts *api.Accounts) string {
	if accounts.Personal() {
		return OwnUser
	}
	return "admin"
}
