package encryption

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Ensure raises the alarms of all hosts, and deletes the keys of those that were forgotten.
func (m *Manager) Ensure(ctx context.Context) error {
	sealed, err := m.probe(ctx)
	if err != nil {
		return err
	}
	changed := false
	reconcile := func(tx *store.Tx) error {
		for _, stored := range keyRecords().Scan(tx) {
			if store.Hosts().Peek(tx, stored.Host) == nil {
				keyRecords().Delete(tx, stored.Host)
				changed = true
			}
		}
		raised := map[string]bool{}
		for _, a := range store.Alarms().Scan(tx) {
			if a.Entity == a.Root() { // not on a part of a host
				raised[a.Entity] = true
			}
		}
		for _, h := range store.Hosts().Scan(tx) {
			list := conditions(h, store.Configs().Peek(tx, h.ID), sealed[h.ID])
			if (len(list) > 0 || raised["host/"+h.ID]) && tx.Reconcile("disk encryption", "host/"+h.ID, list) {
				changed = true
			}
		}
		return nil
	}
	if err := m.Store.LeaseView(ctx, reconcile); err != nil || !changed {
		return err
	}
	_, err = m.Store.Update(ctx, reconcile)
	return err
}

// probe returns the reasons of the offline hosts that wait for their keys, by host ID.
func (m *Manager) probe(ctx context.Context) (map[string]string, error) {
	identities := map[*api.Host]string{}
	err := m.Store.LeaseView(ctx, func(tx *store.Tx) error {
		for _, stored := range keyRecords().Scan(tx) {
			if h := store.Hosts().Peek(tx, stored.Host); h != nil && h.Availability == api.Offline {
				identities[h] = stored.Identity
			}
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(ctx, 45*time.Second)
	defer cancel()
	var probes errgroup.Group
	var mu sync.Mutex // guards reasons
	reasons := map[string]string{}
	probes.SetLimit(256)
	for h, identity := range identities {
		probes.Go(func() error {
			if conn, sealed, err := m.find(ctx, h.Addresses, identity); err == nil {
				conn.Close()
				mu.Lock()
				defer mu.Unlock()
				reasons[h.ID] = cmp.Or(sealed.Reason, "the TPM has refused")
			}
			return nil
		})
	}
	return reasons, cmp.Or(probes.Wait(), err)
}

// conditions returns the faults of a host. A machine that cannot be encrypted has none, unless its site requires that.
func conditions(h *api.Host, c *spec.Config, sealed string) []api.Condition {
	if c == nil || h.Phase != api.InService {
		return nil
	}
	e := cmp.Or(h.Encryption, &api.Encryption{State: api.Unencrypted, Blocker: "it does not support encryption"})
	faults := &component.Faults{Node: h.Name, Alarms: c.Alarms}
	add := func(kind, text string) { faults.Add(kind, "host/"+h.ID, nil, h.Name+": "+text) }
	switch setting := cmp.Or(c.DiskEncryption, spec.EncryptionAuto); {
	case sealed != "":
		add("state-sealed", "it waits for its recovery key, because "+sealed)
	case e.Error != "":
		add("encryption-degraded", e.Error)
	case e.State == api.Encrypted && e.Blocker != "":
		add("encryption-degraded", "it cannot seal its key to the TPM, because "+e.Blocker)
	case e.State == api.EncryptionPending:
		add("state-unencrypted", "its state partition will be encrypted after the next restart")
	case e.State != api.Unencrypted || setting == spec.EncryptionOff:
	case e.Blocker == "":
		add("state-unencrypted", "its state partition is not encrypted, and diskEncryption is "+setting)
	case setting == spec.EncryptionRequired:
		add("state-unencrypted", "diskEncryption is required, but "+e.Blocker)
	}
	if e.Bridge != "" {
		add("encryption-bridge-open", "a key slot accepts any firmware settings, for "+e.Bridge)
	}
	if e.Credentials == api.CredentialsUndecided {
		add("encryption-credentials-undecided", "while sealed, it has no credentials for 802.1X or the proxy")
	}
	return faults.Conditions()
}
