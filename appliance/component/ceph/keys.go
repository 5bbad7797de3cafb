package ceph

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/images/durable"
)

// diskKeyring has the keys of this host's encrypted disks, which are held in memory only. Its zero value has none.
type diskKeyring struct {
	mu          sync.Mutex // guards the fields below
	current     []byte
	generations [][]byte // the keys of all generations, after a rotation
}

// issuedKeys has the keys that the site has issued to this host, as a plan selects them.
type issuedKeys struct {
	plan
	Files    component.Files // the directory var/lib/roost/ceph
	Join     func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	diskKeys *diskKeyring
}

// keysFile stores the keys that the site issued to this host.
const keysFile = "keys.json"

// keys returns the credentials that the site issued to this host: the keys of Ceph users by name, and the cluster ID.
func (k *issuedKeys) keys() (map[string]string, error) {
	return k.keysOf(component.CephGeneration(k.placement.Secrets))
}

func (k *issuedKeys) keysOf(generation int) (map[string]string, error) {
	keys := map[string]string{}
	found, err := durable.ReadJSON(k.Files.Read, keysFile, &keys)
	if err != nil {
		return nil, fmt.Errorf("cannot read keys of Ceph: %w", err)
	}
	if !found {
		return nil, errors.New("the site has not issued keys of Ceph to this host yet")
	}
	if k.lastGeneration() > 0 {
		selectKeys(k.plan, keys, generation)
	}
	if k.placement.Accounts.IsRetired() {
		useReplacements(keys)
	}
	return keys, nil
}

func (k *issuedKeys) fsid() string {
	keys, err := k.keys()
	if err != nil {
		return "" // an earlier step fetches them
	}
	return keys[secretFSID]
}

// hasKeys returns nil if this host has all keys that it needs from the site.
func (r *reconciler) hasKeys(context.Context) error {
	keys, err := r.issued.keys()
	if err != nil {
		return err
	}
	need := append(r.roles.userNames(r.node), secretFSID, userBootstrap, osdKeys)
	if r.manages && r.spec.Objects {
		need = append(need, secretAccess, secretSecret)
	}
	if r.administers() && slices.Contains(r.spec.Pools, spec.ServicePool) {
		need = append(need, userServices)
	}
	if r.manages && r.placement.Accounts != nil {
		need = append(need, accountKeys)
	}
	for _, name := range need {
		if keys[name] == "" {
			return fmt.Errorf("the site has not issued the key of %s yet", name)
		}
	}
	records, err := r.records.all()
	if err != nil {
		return err
	}
	encrypted := slices.ContainsFunc(r.spec.On(r.node), r.inventory.encrypts)
	for _, o := range records {
		encrypted = encrypted || o.Encrypted // even if the configuration no longer sets encrypt
	}
	if encrypted && !r.issued.hasDiskKey() {
		return errors.New("the site has not issued the key of encrypted disks yet")
	}
	return nil
}

// fetchKeys requests the keys from the site. The disk encryption key is held in memory only, so that neither the OSD
// disks nor the system disk reveal data after disposal.
func (k *issuedKeys) fetchKeys(ctx context.Context) error {
	material, err := k.Join(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	keys := map[string]string{}
	for name, secret := range material.Secrets {
		keys[name] = string(secret)
	}
	k.diskKeys.mu.Lock()
	k.diskKeys.current, k.diskKeys.generations = material.Secrets[diskKey], nil
	for i := 0; keys[inGeneration(i, diskKey)] != ""; i++ {
		k.diskKeys.generations = append(k.diskKeys.generations, material.Secrets[inGeneration(i, diskKey)])
		delete(keys, inGeneration(i, diskKey))
	}
	k.diskKeys.mu.Unlock()
	delete(keys, diskKey)
	if have, err := k.keys(); err == nil && have[secretFSID] != keys[secretFSID] {
		return fmt.Errorf("the site has Ceph cluster %s, but this host belongs to cluster %s",
			keys[secretFSID], have[secretFSID])
	}
	text, err := json.MarshalIndent(keys, "", "  ")
	if err != nil {
		return err
	}
	return k.Files.Write(keysFile, append(text, '\n'))
}

// hasDiskKey reports whether the site has issued this host's disk encryption key since the daemon started.
func (k *issuedKeys) hasDiskKey() bool {
	k.diskKeys.mu.Lock()
	defer k.diskKeys.mu.Unlock()
	return k.diskKeys.current != nil
}

func (k *issuedKeys) read(name string) []byte {
	content, err := k.Files.Read(name)
	if err != nil {
		return nil // treated as missing
	}
	return content
}

// withDiskKeys calls use with this host's current key of encrypted disks, which may be nil, and after a rotation with
// those of all generations. One such call runs at a time.
func (k *issuedKeys) withDiskKeys(use func(current []byte, all [][]byte) error) error {
	k.diskKeys.mu.Lock()
	defer k.diskKeys.mu.Unlock()
	current, all := k.diskKeys.current, k.diskKeys.generations
	if generation := k.daemonGeneration(k.node); generation < len(all) {
		current = all[generation]
	}
	return use(current, all)
}
