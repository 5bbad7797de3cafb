package ceph

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
)

// Each operator has a personal Ceph user, and a personal key of the gateway's first user. The site and the hosts of
// managers derive them from one master key, which is not stored in Ceph.
const (
	accountKeys         = "accounts"         // the master key
	accountPrefix       = "client.operator." // of the users
	accountAccessPrefix = "ROOST"            // of the S3 access keys; the shared one is hexadecimal

	// retiredSuffix follows the name of a shared secret in the name of its replacement, which only hosts get.
	retiredSuffix = " after retirement"
	// retiredFile exists once this host has seen the cluster accept the replacements.
	retiredFile = "shared.retired"
	otherFile   = "other.keyring"
)

// sharedSecrets returns the names of the secrets that all operators of a role got from earlier releases.
func sharedSecrets() []string {
	return []string{userAdmin, userVolumes, userFiles, userReader, secretAccess, secretSecret}
}

// accountCaps returns the capabilities of a personal user.
func accountCaps(role string, pools []string) [][2]string {
	switch role {
	case "admin":
		return capsOf(userAdmin, nil)
	case "operator":
		list, files := operatorRBDCaps(pools), capsOf(userFiles, nil)
		list[1][1] += ", " + files[1][1]
		list[2][1] += ", " + files[2][1]
		return append(list, files[0])
	}
	return capsOf(userReader, nil)
}

func usesObjects(role string) bool { return role == "admin" || role == "operator" }

// objectKeys returns the S3 access key and secret key for a purpose.
func objectKeys(seed []byte, purpose string) (access, secret string) {
	return strings.ToUpper(hex.EncodeToString(derive(seed, secretAccess+purpose)[:10])),
		base64.RawURLEncoding.EncodeToString(derive(seed, secretSecret+purpose)[:30])
}

// accountSecrets returns the Ceph key and the S3 keys of an account.
func accountSecrets(master string, a api.Account) (key, access, secret string) {
	access, secret = objectKeys([]byte(master), " of "+a.User)
	return keyOf([]byte(master), accountPrefix+a.User), accountAccessPrefix + access[len(accountAccessPrefix):], secret
}

// useReplacements exchanges the shared secrets with their replacements.
func useReplacements(keys map[string]string) {
	for _, name := range sharedSecrets() {
		keys[name], keys[name+retiredSuffix] = keys[name+retiredSuffix], keys[name]
	}
}

// sharedKeysStep returns the step that gives the shared users the keys that the placement selects. It must precede
// every other use of client.admin. A restore can take the site back to the former keys.
func (uk *userKeeper) sharedKeysStep() component.Step {
	want := ""
	if uk.placement.Accounts.IsRetired() {
		want = "yes\n"
	}
	check := func(context.Context) error {
		if string(uk.issued.read(retiredFile)) != want {
			return errors.New("the keys of the shared users are not replaced yet")
		}
		return nil
	}
	return component.Step{Name: "shared keys", Check: check, Serves: component.Always,
		Apply: func(ctx context.Context) error {
			keys, err := uk.issued.keys()
			if err != nil {
				return err
			}
			users := uk.clients(keys) + keyring(userReader, keys[userReader], capsOf(userReader, nil)) +
				keyring(userAdmin, keys[userAdmin], capsOf(userAdmin, nil))
			if err := uk.importAsEither(ctx, keys[userAdmin+retiredSuffix], users); err != nil {
				return err
			}
			return uk.issued.Files.Write(retiredFile, []byte(want))
		}}
}

// importAsEither imports users with the former key of client.admin, or else with its current one.
func (uk *userKeeper) importAsEither(ctx context.Context, former, users string) error {
	if err := uk.issued.Files.Write(otherFile, []byte(keyring(userAdmin, former, nil))); err != nil {
		return err
	}
	err := uk.client.As(identity{Keyring: filepath.Join("/", uk.Root, keyDir+"/"+otherFile)}).ImportUsers(ctx, users)
	if err != nil { // another host was first
		err = uk.client.ImportUsers(ctx, users)
	}
	return err
}

// accountStep returns a step that runs apply when the accounts or the coordinator change, and after a rebuild of the
// monitors. Other changes of the placement follow failures, during which its requests would time out.
func (uk *userKeeper) accountStep(name string, apply func(context.Context) error) []component.Step {
	if !uk.coordinates || uk.placement.Accounts == nil {
		uk.history.accounts.Delete(name)
		return nil
	}
	state := fmt.Sprint(*uk.placement.Accounts, uk.placement.Generation, uk.spec.Pools, uk.spec.Objects,
		component.CephGeneration(uk.placement.Secrets))
	check := func(context.Context) error {
		if applied, _ := uk.history.accounts.Load(name); applied != state {
			return errors.New("the operators' keys have not been checked yet")
		}
		return nil
	}
	return []component.Step{{Name: name, Check: check, Serves: component.Always,
		Apply: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			err := apply(ctx)
			if err == nil {
				uk.history.accounts.Store(name, state)
			}
			return err
		}}}
}

// syncAccounts removes the users of former accounts, and creates or updates those of the current ones.
func (uk *userKeeper) syncAccounts(ctx context.Context) error {
	keys, err := uk.issued.keys()
	if err != nil {
		return err
	}
	have, err := uk.client.Users(ctx)
	if err != nil {
		return err
	}
	missing := map[string]string{} // entries of a keyring, by user
	for _, a := range uk.placement.Accounts.Users {
		key, _, _ := accountSecrets(keys[accountKeys], a)
		caps := accountCaps(a.Role, uk.spec.Pools)
		slices.SortFunc(caps, func(a, uk [2]string) int { return strings.Compare(a[0], uk[0]) })
		missing[accountPrefix+a.User] = keyring(accountPrefix+a.User, key, caps)
	}
	for _, u := range have {
		switch entry, wanted := missing[u.Entity]; {
		case entry == withKey(u, u.Key):
			delete(missing, u.Entity)
		case !wanted && isAccount(u.Entity):
			if err := uk.client.Do(ctx, RemoveUser(u.Entity)); err != nil {
				return err
			}
		}
	}
	text := ""
	for _, user := range sorted(missing) {
		text += missing[user]
	}
	if text != "" {
		err = uk.client.ImportUsers(ctx, text)
	}
	return err
}

// isAccount reports whether a user is a personal one, and not one that an admin has created with the same prefix.
func isAccount(user string) bool {
	suffix := user[strings.LastIndex(user, "-")+1:]
	_, err := hex.DecodeString(suffix)
	return strings.HasPrefix(user, accountPrefix) && len(suffix) == 8 && err == nil
}

// objectKey is a key of a user of the gateway.
type objectKey struct {
	User   string `json:"user"`
	Access string `json:"access_key"`
	Secret string `json:"secret_key"`
}

// gatewayKeys returns the keys that Roost gives the gateway's first user, sorted as the gateway lists them.
func (gw *gatewayDaemon) gatewayKeys(keys map[string]string, foreign ...objectKey) []objectKey {
	list := append(foreign, objectKey{gatewayUser, keys[secretAccess], keys[secretSecret]})
	if gw.placement.Accounts != nil {
		for _, a := range gw.placement.Accounts.Users {
			if _, access, secret := accountSecrets(keys[accountKeys], a); usesObjects(a.Role) {
				list = append(list, objectKey{gatewayUser, access, secret})
			}
		}
	}
	slices.SortFunc(list, func(a, gw objectKey) int { return strings.Compare(a.Access, gw.Access) })
	return list
}

// syncGatewayKeys updates Roost's keys of the gateway's first user. It keeps other keys, and the user's settings.
func (gw *gatewayDaemon) syncGatewayKeys(ctx context.Context) error {
	keys, err := gw.issued.keys()
	if err != nil {
		return err
	}
	var user struct {
		Data map[string]json.RawMessage `json:"data"`
	}
	var have []objectKey
	text, err := gw.Machine.Run(ctx, nil, "radosgw-admin", "metadata", "get", "user:"+gatewayUser)
	if err == nil {
		err = json.Unmarshal(text, &user)
	}
	if err == nil {
		err = json.Unmarshal(user.Data["keys"], &have)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errGatewayUser, err)
	}
	want := gw.gatewayKeys(keys, slices.DeleteFunc(slices.Clone(have), func(k objectKey) bool {
		return strings.HasPrefix(k.Access, accountAccessPrefix) && len(k.Access) == len(keys[secretAccess]) ||
			isSharedAccessKey(keys, k.Access)
	})...)
	// The gateway writes the user, and then an index entry for each key that is new to it. After an interruption
	// between the two, a key works only once it has been removed and added again.
	index, err := gw.Machine.Run(ctx, nil, "rados", "--pool", poolGatewayUsers, "--namespace", "users.keys", "ls")
	if err != nil {
		return fmt.Errorf("cannot list the keys of the object gateway: %w", err)
	}
	own, indexed := gw.gatewayKeys(keys), strings.Fields(string(index))
	working := slices.DeleteFunc(slices.Clone(have), func(k objectKey) bool {
		return slices.Contains(own, k) && !slices.Contains(indexed, k.Access)
	})
	for _, next := range [][]objectKey{working, want} {
		if slices.Equal(have, next) {
			continue
		}
		if user.Data["keys"], err = json.Marshal(next); err != nil {
			return err
		}
		if err := gw.putGatewayUser(ctx, user.Data); err != nil {
			return err
		}
		have = next
	}
	return nil
}
