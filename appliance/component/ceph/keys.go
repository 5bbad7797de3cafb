package ceph

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/images/durable"
)

// keysFile stores the keys that the site issued to this host.
const keysFile = "keys.json"

// keys returns the credentials that the site issued to this host: the keys of Ceph users by name, and the cluster ID.
func (b *reconciler) keys() (map[string]string, error) {
	return b.keysOf(component.CephGeneration(b.placement.Secrets))
}

func (b *reconciler) keysOf(generation int) (map[string]string, error) {
	keys := map[string]string{}
	found, err := durable.ReadJSON(b.Keys.Read, keysFile, &keys)
	if err != nil {
		return nil, fmt.Errorf("cannot read keys of Ceph: %w", err)
	}
	if !found {
		return nil, errors.New("the site has not issued keys of Ceph to this host yet")
	}
	if b.lastGeneration() > 0 {
		b.selectKeys(keys, generation)
	}
	if b.placement.Accounts.IsRetired() {
		useReplacements(keys)
	}
	return keys, nil
}

func (b *reconciler) fsid() string {
	keys, err := b.keys()
	if err != nil {
		return "" // an earlier step fetches them
	}
	return keys[secretFSID]
}

// hasKeys returns nil if this host has all keys that it needs from the site.
func (b *reconciler) hasKeys(context.Context) error {
	keys, err := b.keys()
	if err != nil {
		return err
	}
	need := append(b.roles.users(b.node), secretFSID, userBootstrap, osdKeys)
	if b.manages && b.spec.Objects {
		need = append(need, secretAccess, secretSecret)
	}
	if b.administers() && slices.Contains(b.spec.Pools, spec.ServicePool) {
		need = append(need, userServices)
	}
	if b.manages && b.placement.Accounts != nil {
		need = append(need, accountKeys)
	}
	for _, name := range need {
		if keys[name] == "" {
			return fmt.Errorf("the site has not issued the key of %s yet", name)
		}
	}
	records, err := b.records()
	if err != nil {
		return err
	}
	encrypted := slices.ContainsFunc(b.spec.On(b.node), b.encrypts)
	for _, o := range records {
		encrypted = encrypted || o.Encrypted // even if the configuration no longer sets encrypt
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if encrypted && b.diskKey == nil {
		return errors.New("the site has not issued the key of encrypted disks yet")
	}
	return nil
}

// fetchKeys requests the keys from the site. The disk encryption key is held in memory only, so that neither the OSD
// disks nor the system disk reveal data after disposal.
func (b *reconciler) fetchKeys(ctx context.Context) error {
	material, err := b.Join(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	keys := map[string]string{}
	for name, secret := range material.Secrets {
		keys[name] = string(secret)
	}
	b.mu.Lock()
	b.diskKey, b.diskKeys = material.Secrets[diskKey], nil
	for i := 0; keys[inGeneration(i, diskKey)] != ""; i++ {
		b.diskKeys = append(b.diskKeys, material.Secrets[inGeneration(i, diskKey)])
		delete(keys, inGeneration(i, diskKey))
	}
	b.mu.Unlock()
	delete(keys, diskKey)
	if have, err := b.keys(); err == nil && have[secretFSID] != keys[secretFSID] {
		return fmt.Errorf("the site has Ceph cluster %s, but this host belongs to cluster %s",
			keys[secretFSID], have[secretFSID])
	}
	text, err := json.MarshalIndent(keys, "", "  ")
	if err != nil {
		return err
	}
	return b.Keys.Write(keysFile, append(text, '\n'))
}
