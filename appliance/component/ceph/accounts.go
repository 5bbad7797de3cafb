package ceph

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/component/ceph/units"
)

// sharedKeysStep returns the step that gives the shared users the keys that the placement selects. It must precede
// every other use of client.admin. A restore can take the site back to the former keys.
func (uk *userKeeper) sharedKeysStep() component.Step {
	want := ""
	if uk.Placement.Accounts.IsRetired() {
		want = "yes\n"
	}
	check := func(context.Context) error {
		if string(uk.issued.Read(cephx.RetiredFile)) != want {
			return errors.New("the keys of the shared users are not replaced yet")
		}
		return nil
	}
	return component.Step{Name: "shared keys", Check: check, Serves: component.Always,
		Apply: func(ctx context.Context) error {
			keys, err := uk.issued.All()
			if err != nil {
				return err
			}
			users := uk.ClientsKeyring(keys) +
				cephx.Keyring(cephx.UserReader, keys[cephx.UserReader], cephx.CapsOf(cephx.UserReader, nil)) +
				cephx.Keyring(cephx.UserAdmin, keys[cephx.UserAdmin], cephx.CapsOf(cephx.UserAdmin, nil))
			if err := uk.importAsEither(ctx, keys[cephx.UserAdmin+cephx.RetiredSuffix], users); err != nil {
				return err
			}
			return uk.issued.Files.Write(cephx.RetiredFile, []byte(want))
		}}
}

// importAsEither imports users with the former key of client.admin, or else with its current one.
func (uk *userKeeper) importAsEither(ctx context.Context, former, users string) error {
	if err := uk.issued.Files.Write(cephx.OtherFile, []byte(cephx.Keyring(cephx.UserAdmin, former, nil))); err != nil {
		return err
	}
	err := uk.client.As(client.Identity{Keyring: filepath.Join("/", uk.Root,
		units.KeyDir+"/"+cephx.OtherFile)}).ImportUsers(ctx, users)
	if err != nil { // another host was first
		err = uk.client.ImportUsers(ctx, users)
	}
	return err
}

// accountStep returns a step that runs apply when the accounts or the coordinator change, and after a rebuild of the
// monitors. Other changes of the placement follow failures, during which its requests would time out.
func (uk *userKeeper) accountStep(name string, apply func(context.Context) error) []component.Step {
	if !uk.Coordinates || uk.Placement.Accounts == nil {
		uk.history.accounts.Delete(name)
		return nil
	}
	state := fmt.Sprint(*uk.Placement.Accounts, uk.Placement.Generation, uk.Spec.Pools, uk.Spec.Objects,
		component.CephGeneration(uk.Placement.Secrets))
	check := func(context.Context) error {
		if applied, _ := uk.history.accounts.Load(name); applied != state {
			return errors.New("the operators' keys have not been checked yet")
		}
		return nil
	}
	return []component.Step{{Name: name, Check: check, Serves: component.Always,
		Apply: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, client.RequestTimeout)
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
	keys, err := uk.issued.All()
	if err != nil {
		return err
	}
	have, err := uk.client.Users(ctx)
	if err != nil {
		return err
	}
	missing := map[string]string{} // entries of a keyring, by user
	for _, a := range uk.Placement.Accounts.Users {
		key, _, _ := cephx.AccountSecrets(keys[cephx.AccountKeys], a)
		caps := cephx.AccountCaps(a.Role, uk.Spec.Pools)
		slices.SortFunc(caps, func(a, uk [2]string) int { return strings.Compare(a[0], uk[0]) })
		missing[cephx.AccountPrefix+a.User] = cephx.Keyring(cephx.AccountPrefix+a.User, key, caps)
	}
	for _, u := range have {
		switch entry, wanted := missing[u.Name]; {
		case entry == withKey(u, u.Key):
			delete(missing, u.Name)
		case !wanted && cephx.IsAccount(u.Name):
			if err := uk.client.Do(ctx, client.RemoveUser(u.Name)); err != nil {
				return err
			}
		}
	}
	text := ""
	for _, user := range slices.Sorted(maps.Keys(missing)) {
		text += missing[user]
	}
	if text != "" {
		err = uk.client.ImportUsers(ctx, text)
	}
	return err
}

// objectKey is a key of a user of the gateway.
type objectKey struct {
	User   string `json:"user"`
	Access string `json:"access_key"`
	Secret string `json:"secret_key"`
}

// gatewayKeys returns the keys that Roost gives the gateway's first user, sorted as the gateway lists them.
func (gw *gatewayDaemon) gatewayKeys(keys map[string]string, foreign ...objectKey) []objectKey {
	list := append(foreign, objectKey{gatewayUser, keys[cephx.SecretAccess], keys[cephx.SecretSecret]})
	if gw.Placement.Accounts != nil {
		for _, a := range gw.Placement.Accounts.Users {
			if _, access, secret := cephx.AccountSecrets(keys[cephx.AccountKeys], a); cephx.UsesObjects(a.Role) {
				list = append(list, objectKey{gatewayUser, access, secret})
			}
		}
	}
	slices.SortFunc(list, func(a, gw objectKey) int { return strings.Compare(a.Access, gw.Access) })
	return list
}

// syncGatewayKeys updates Roost's keys of the gateway's first user. It keeps other keys, and the user's settings.
func (gw *gatewayDaemon) syncGatewayKeys(ctx context.Context) error {
	keys, err := gw.issued.All()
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
		return strings.HasPrefix(k.Access, cephx.AccountAccessPrefix) &&
			len(k.Access) == len(keys[cephx.SecretAccess]) ||
			cephx.IsSharedAccessKey(keys, k.Access)
	})...)
	// The gateway writes the user, and then an index entry for each key that is new to it. After an interruption
	// between the two, a key works only once it has been removed and added again.
	index, err := gw.Machine.Run(ctx, nil, "rados", "--pool", pool.GatewayUsers, "--namespace", "users.keys", "ls")
	if err != nil {
		return fmt.Errorf("cannot list the keys of the object gateway: %w", err)
	}
	own := gw.gatewayKeys(keys)
	indexed := strings.Fields(string(index))
	working := slices.DeleteFunc(slices.Clone(have), func(k objectKey) bool {
		return slices.Contains(own, k) && !slices.Contains(indexed, k.Access)
	})
	for _, next := range [][]objectKey{working, want} {
		if slices.Equal(have, next) {
			continue
		}
		user.Data["keys"], err = json.Marshal(next)
		if err != nil {
			return err
		}
		if err := gw.putGatewayUser(ctx, user.Data); err != nil {
			return err
		}
		have = next
	}
	return nil
}
