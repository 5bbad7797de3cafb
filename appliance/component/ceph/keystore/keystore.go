// Package keystore stores the keys of Ceph that the site has issued to this host, and selects those of the current
// generation. The keys of encrypted disks are held in memory only.
package keystore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/plan"
	"roost/images/durable"
)

// DiskKeyring has the keys of this host's encrypted disks, which are held in memory only. Its zero value has none.
type DiskKeyring struct {
	mu          sync.Mutex // guards the fields below
	current     []byte
	generations [][]byte // the keys of all generations, after a rotation
}

// Keys has the keys that the site has issued to this host, as a plan selects them.
type Keys struct {
	plan.Plan
	Files    component.Files // the directory var/lib/roost/ceph
	Join     func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	DiskKeys *DiskKeyring
}

// KeysFile stores the keys that the site issued to this host.
const KeysFile = "keys.json"

// All returns the credentials that the site issued to this host: the keys of Ceph users by name, and the cluster ID.
func (k *Keys) All() (map[string]string, error) {
	return k.OfGeneration(component.CephGeneration(k.Placement.Secrets))
}

// OfGeneration is like [Keys.All], with the keys that clients have in a generation.
func (k *Keys) OfGeneration(generation int) (map[string]string, error) {
	keys := map[string]string{}
	found, err := durable.ReadJSON(k.Files.Read, KeysFile, &keys)
	if err != nil {
		return nil, fmt.Errorf("cannot read keys of Ceph: %w", err)
	}
	if !found {
		return nil, errors.New("the site has not issued keys of Ceph to this host yet")
	}
	if k.LastGeneration() > 0 {
		selectKeys(k.Plan, keys, generation)
	}
	if k.Placement.Accounts.IsRetired() {
		cephx.UseReplacements(keys)
	}
	return keys, nil
}

// selectKeys sets the plain names among a host's keys to the values of a generation, or to those of its daemons.
func selectKeys(p plan.Plan, keys map[string]string, generation int) {
	daemons := []string{cephx.OSDKeys, cephx.ManagerUser(p.Node), cephx.MetadataUser(p.Node), cephx.GatewayUser(p.Node)}
	for secret := range keys {
		from := generation
		if slices.Contains(daemons, secret) {
			from = p.DaemonGeneration(p.Node)
		}
		if value := keys[cephx.InGeneration(from, secret)]; value != "" {
			keys[secret] = value
		}
	}
	keys[access.CephUserSuffix] = component.CephUser("", generation)
}

// FSID returns the cluster ID, or "" if the site has not issued the keys yet.
func (k *Keys) FSID() string {
	keys, err := k.All()
	if err != nil {
		return "" // an earlier step fetches them
	}
	return keys[cephx.SecretFSID]
}

// Fetch requests the keys from the site. The disk encryption key is held in memory only, so that neither the OSD
// disks nor the system disk reveal data after disposal.
func (k *Keys) Fetch(ctx context.Context) error {
	material, err := k.Join(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	keys := map[string]string{}
	for name, secret := range material.Secrets {
		keys[name] = string(secret)
	}
	k.DiskKeys.mu.Lock()
	k.DiskKeys.current = material.Secrets[cephx.DiskKey]
	k.DiskKeys.generations = nil
	for i := 0; keys[cephx.InGeneration(i, cephx.DiskKey)] != ""; i++ {
		k.DiskKeys.generations = append(k.DiskKeys.generations, material.Secrets[cephx.InGeneration(i, cephx.DiskKey)])
		delete(keys, cephx.InGeneration(i, cephx.DiskKey))
	}
	k.DiskKeys.mu.Unlock()
	delete(keys, cephx.DiskKey)
	if have, err := k.All(); err == nil && have[cephx.SecretFSID] != keys[cephx.SecretFSID] {
		return fmt.Errorf("the site has Ceph cluster %s, but this host belongs to cluster %s",
			keys[cephx.SecretFSID], have[cephx.SecretFSID])
	}
	text, err := json.MarshalIndent(keys, "", "  ")
	if err != nil {
		return err
	}
	return k.Files.Write(KeysFile, append(text, '\n'))
}

// HasDiskKey reports whether the site has issued this host's disk encryption key since the daemon started.
func (k *Keys) HasDiskKey() bool {
	k.DiskKeys.mu.Lock()
	defer k.DiskKeys.mu.Unlock()
	return k.DiskKeys.current != nil
}

// WithDiskKeys calls use with this host's current key of encrypted disks, which may be nil, and after a rotation with
// those of all generations. One such call runs at a time.
func (k *Keys) WithDiskKeys(use func(current []byte, all [][]byte) error) error {
	k.DiskKeys.mu.Lock()
	defer k.DiskKeys.mu.Unlock()
	current := k.DiskKeys.current
	all := k.DiskKeys.generations
	if generation := k.DaemonGeneration(k.Node); generation < len(all) {
		current = all[generation]
	}
	return use(current, all)
}

// Read returns a file in the directory of the keys, or nil if it cannot be read.
func (k *Keys) Read(name string) []byte {
	content, err := k.Files.Read(name)
	if err != nil {
		return nil // treated as missing
	}
	return content
}
