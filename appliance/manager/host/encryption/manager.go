package encryption

import (
	"context"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// Sealed is a connection to a host that waits for its recovery key.
type Sealed interface {
	Sealed(context.Context) (*api.SealedHost, error)
	Unseal(ctx context.Context, keys []string) error
	Close()
}

// Manager keeps the recovery keys of a site's hosts, and raises the alarms of their encryption.
type Manager struct {
	Store *store.Store
	// Dial connects to a sealed host at an IP address. It fails unless the host proves the identity.
	Dial func(ctx context.Context, address, identity string) (Sealed, error)
}

type storedKeys struct {
	Host string `json:"host"`
	api.RecoveryKeys
}

func keyRecords() store.Table[storedKeys] { return store.TableOf[storedKeys]("recovery-keys") }

// StoreKeys stores the recovery keys of a host.
func (m *Manager) StoreKeys(ctx context.Context, by store.Actor, id string, keys *api.RecoveryKeys) error {
	_, invalid := trust.ReadKey(keys.Identity)
	malformed := func(key string) bool { return key == "" || api.Sanitize(key, 128) != key }
	if invalid != nil || len(keys.Keys) == 0 || len(keys.Keys) > 2 || slices.ContainsFunc(keys.Keys, malformed) {
		return api.Invalid.Errorf("cannot store recovery keys: want one or two, and a public key as the identity")
	}
	_, err := m.Store.Update(ctx, func(tx *store.Tx) error {
		if next := (&storedKeys{id, *keys}); !reflect.DeepEqual(keyRecords().Get(tx, id), next) {
			keyRecords().PutAs(tx, id, next)
			tx.Audit(by, "store recovery key of host", "host/"+id, "")
		}
		return nil
	})
	return err
}

func findKeys(tx *store.Tx, ref string) (*api.Host, *api.RecoveryKeys, error) {
	h, err := store.FindHost(tx, ref)
	if err != nil {
		return nil, nil, err
	}
	stored := keyRecords().Get(tx, h.ID)
	if stored == nil && (h.Encryption == nil || h.Encryption.State == api.Unencrypted) {
		return nil, nil, &api.Problem{
			Kind: api.Conflict, Detail: "cannot find a recovery key of host " + h.Name + ": it is not encrypted",
			Hint: "if the site was restored from an earlier backup, use roost host recover with --root-key FILE",
		}
	}
	if stored == nil {
		return nil, nil, &api.Problem{
			Kind: api.Conflict, Detail: "cannot find a recovery key of host " + h.Name + ": it has not stored one",
			Hint: "a new host needs a minute; if it is sealed, run roost host recover " + h.Name + " --root-key FILE",
		}
	}
	return h, &stored.RecoveryKeys, nil
}

// Keys returns the recovery keys of a host, and audits that.
func (m *Manager) Keys(ctx context.Context, by store.Actor, ref string) (keys *api.RecoveryKeys, err error) {
	_, err = m.Store.Update(ctx, func(tx *store.Tx) (err error) {
		var h *api.Host
		h, keys, err = findKeys(tx, ref)
		if err == nil {
			tx.Audit(by, "read recovery key of host", "host/"+h.ID, "name "+h.Name)
		}
		return err
	})
	return keys, err
}

// Recover sends a sealed host its recovery key.
func (m *Manager) Recover(
	ctx context.Context, by store.Actor, ref string, want *api.RecoverRequest,
) (*api.SealedHost, error) {
	var h *api.Host
	var keys *api.RecoveryKeys
	err := m.Store.View(ctx, func(tx *store.Tx) (err error) { h, keys, err = findKeys(tx, ref); return err })
	if err != nil {
		return nil, err
	}
	addresses := h.Addresses
	if want.Address != "" {
		if _, err := netip.ParseAddr(want.Address); err != nil {
			return nil, api.Invalid.Errorf("cannot use address %.60q: want an IP address", want.Address)
		}
		addresses = []string{want.Address}
	}
	if h.Availability != api.Offline { // a copy of its disk may be waiting
		return nil, api.Conflict.Errorf("cannot recover host %s: it is %s, so its state partition is open",
			h.Name, h.Availability)
	}
	conn, out, err := m.find(ctx, addresses, keys.Identity)
	if err != nil {
		return nil, &api.Problem{
			Kind: api.Conflict, Detail: "cannot recover host " + h.Name + ": " + err.Error(),
			Hint: "check that it is on; if its screen shows another address, add --address",
		}
	}
	defer conn.Close()
	if want.DryRun {
		return out, nil
	}
	_, err = m.Store.Update(ctx, func(tx *store.Tx) error {
		tx.Audit(by, "recover host", "host/"+h.ID, "name "+h.Name+", address "+out.Address+", because "+out.Reason)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := conn.Unseal(ctx, keys.Keys); err != nil {
		return nil, api.Conflict.Errorf("cannot recover host %s: %s", h.Name, api.Sanitize(err.Error(), 500))
	}
	return out, nil
}

const dialTimeout = 5 * time.Second

// find returns the first of the addresses at which a sealed host responds.
func (m *Manager) find(ctx context.Context, addresses []string, identity string) (Sealed, *api.SealedHost, error) {
	var first error
	for _, address := range addresses[:min(len(addresses), 8)] {
		attempt, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := m.Dial(attempt, address, identity)
		if err == nil {
			var out *api.SealedHost
			out, err = conn.Sealed(attempt)
			if err == nil {
				out.Address = address
				out.Escrow = nil
				return conn, out, nil
			}
			conn.Close()
		}
		if first == nil {
			first = err
		}
	}
	if first == nil {
		first = errors.New("it has reported no address")
	}
	return nil, nil, first
}
