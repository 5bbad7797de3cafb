package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"roost/appliance/api"
)

// recipients maps the name of each party that may read the site's records to a function that wraps the site key for
// it.
type recipients = map[string]func(key []byte) ([]byte, error)

// encryptionActor starts the encryption in the audit log.
const encryptionActor = "manager/controllers"

// EnableEncryption encrypts all records with a key that only the readers have, so that a witness can store a copy
// without being able to read it. A site does this once, before its first witness joins. Releases without encryption
// cannot read the store afterwards.
//
// When it returns nil, no data that a member would send to a new member contains a plaintext record: not the history,
// the Raft log, or the free pages of the database. It may be interrupted at any point, and must be called until it
// succeeds. Errors of kind busy are transient, because each controller purges its own copy.
func (s *Store) EnableEncryption(ctx context.Context, readers recipients) error {
	if err := s.share(ctx, readers, true); err != nil {
		return err
	}
	l, err := s.vault.read(ctx)
	if err == nil && l.EncryptedAt == 0 {
		l.EncryptedAt, err = s.encryptAll(ctx)
	}
	if err == nil && l.PurgedIndex == 0 {
		err = s.purgeHistory(ctx, l.EncryptedAt)
	}
	if err == nil {
		err = s.clean(ctx)
	}
	if err != nil {
		return fmt.Errorf("cannot encrypt the site's records: %w", err)
	}
	return s.checkClean(ctx)
}

// Share wraps the key of an encrypted store for exactly these readers. It does nothing if the store is not encrypted.
func (s *Store) Share(ctx context.Context, readers recipients) error {
	return s.share(ctx, readers, false)
}

// SiteKey returns the key of the records, or nil if they are not encrypted. An encrypted backup needs it.
func (s *Store) SiteKey(ctx context.Context) ([]byte, error) {
	if err := s.vault.load(ctx); err != nil {
		return nil, err
	}
	if key := s.vault.key.Load(); key != nil {
		return key.secret, nil
	}
	return nil, nil
}

func (s *Store) share(ctx context.Context, readers recipients, create bool) error {
	fresh := make([]byte, 32)
	rand.Read(fresh) // never fails
	_, err := s.Update(ctx, func(tx *Tx) error {
		l, err := s.vault.read(ctx, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
		if err != nil || l == nil && !create {
			return err
		}
		key := fresh
		if l == nil {
			l = &wrappedKeys{Schema: 1}
		} else {
			if err := s.vault.load(ctx); err != nil { // not loaded yet if an earlier commit had an unknown outcome
				return err
			}
			key = s.vault.key.Load().secret
		}
		keys := map[string][]byte{}
		for name, wrap := range readers {
			keys[name] = l.Keys[name]
			if keys[name] != nil {
				continue
			}
			keys[name], err = wrap(key)
			if err != nil {
				return err
			}
		}
		if maps.EqualFunc(keys, l.Keys, bytes.Equal) {
			return nil
		}
		if s.vault.unlock == nil {
			return errNoKey
		}
		if own, err := s.vault.unlock(keys); err != nil || !bytes.Equal(own, key) {
			return fmt.Errorf("this controller could not read them any more: %w", cmp.Or(err, errNoKey))
		}
		if l.Keys == nil {
			tx.Audit(Actor{Name: encryptionActor}, "encrypt records", "site", "for a witness")
		}
		l.Keys = keys
		return tx.putKeys(l)
	})
	if err != nil {
		return fmt.Errorf("cannot share the key of the site's records: %w", err)
	}
	return s.vault.load(ctx)
}

// putKeys writes the wrapped keys and the progress of the encryption.
func (tx *Tx) putKeys(l *wrappedKeys) (err error) {
	tx.writes[wrappedKeysKey], err = json.Marshal(l)
	return err
}

// plainRecord is a record that is not encrypted yet.
type plainRecord struct {
	key      string
	revision int64
}

// plainRecords lists the plaintext records at a revision.
func (s *Store) plainRecords(ctx context.Context, revision int64) (out []plainRecord, err error) {
	const page = 500
	end := clientv3.GetPrefixRangeEnd(prefix)
	for from := prefix; from != ""; {
		response, err := s.vault.kv.Get(
			ctx, from, clientv3.WithRange(end), clientv3.WithRev(revision), clientv3.WithSerializable(),
			clientv3.WithLimit(page),
		)
		if err != nil {
			return nil, err
		}
		for _, record := range response.Kvs {
			if !bytes.HasPrefix(record.Value, []byte(encrypted)) {
				out = append(out, plainRecord{string(record.Key), record.ModRevision})
			}
		}
		from = ""
		if response.More {
			from = string(response.Kvs[len(response.Kvs)-1].Key) + "\x00"
		}
	}
	return out, nil
}

// encryptAll rewrites all plaintext records, and returns the revision at which none remained.
func (s *Store) encryptAll(ctx context.Context) (encryptedAt int64, err error) {
	for encryptedAt == 0 {
		guest, err := readGuestEncryption(ctx, s.vault.kv)
		if guest != nil {
			err = s.encryptGuest(ctx, guest)
		}
		if err != nil {
			return 0, err
		}
		var remaining []plainRecord
		err = s.View(ctx, func(tx *Tx) (err error) { remaining, err = s.plainRecords(ctx, tx.revision); return err })
		if err != nil {
			return 0, err
		}
		for _, keys := range inOrder(remaining) {
			if err := s.Each(ctx, keys, s.rewrite); err != nil {
				return 0, err
			}
		}
		_, err = s.Update(ctx, func(tx *Tx) error { // commits only if nothing was written since
			encryptedAt = 0
			if guest == nil && tx.GuestEncrypted() {
				return nil
			}
			l, err := s.vault.read(ctx, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
			if err != nil {
				return err
			}
			remaining, err = s.plainRecords(ctx, tx.revision)
			if err != nil || len(remaining) > 0 {
				return err
			}
			encryptedAt = tx.revision
			l.EncryptedAt = tx.revision
			return tx.putKeys(l)
		})
		if err != nil {
			return 0, err
		}
	}
	return encryptedAt, nil
}

// rewrite writes a plaintext record again unchanged, which encrypts it.
func (s *Store) rewrite(tx *Tx, key string) error {
	response, err := s.vault.kv.Get(tx.ctx, key, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
	if err != nil {
		return err
	}
	if len(response.Kvs) > 0 && !bytes.HasPrefix(response.Kvs[0].Value, []byte(encrypted)) {
		tx.writes[key] = response.Kvs[0].Value
	}
	return nil
}

// inOrder groups the keys of records for [Store.Each]. Between an object's record and its parts, the last write takes
// precedence, and the record wins a tie. The groups therefore preserve the order of writes, and never give both the
// same revision.
func inOrder(records []plainRecord) (groups [][]string) {
	slices.SortFunc(records, func(a, b plainRecord) int {
		return cmp.Or(cmp.Compare(a.revision, b.revision), strings.Compare(b.key, a.key))
	})
	seen := map[string]bool{}
	for _, r := range records {
		_, id, _ := strings.Cut(strings.TrimPrefix(r.key, prefix), "/")
		if len(groups) == 0 || seen[id] {
			groups = append(groups, nil)
			seen = map[string]bool{}
		}
		seen[id] = true
		groups[len(groups)-1] = append(groups[len(groups)-1], r.key)
	}
	return groups
}

// purgeHistory compacts the history before a revision, and makes all members truncate their Raft logs, which a new
// member would otherwise receive.
func (s *Store) purgeHistory(ctx context.Context, encryptedAt int64) error {
	_, err := s.client.Compact(ctx, encryptedAt, clientv3.WithCompactPhysical())
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	// Members drop old entries from their logs, on disk and in memory, once enough new ones follow. No-op entries
	// suffice.
	config := s.etcd.Server.Cfg
	const margin = 400 // etcd truncates the log only at every hundredth entry
	throttle := s.newThrottle(ctx)
	for range config.SnapshotCount + config.SnapshotCatchUpEntries + margin {
		if err := throttle.start(ctx, 1, func() error { return s.proposeNoop(ctx) }); err != nil {
			return err
		}
	}
	if err := throttle.wait(ctx); err != nil {
		return err
	}
	purgedIndex := s.etcd.Server.AppliedIndex()
	_, err = s.Update(ctx, func(tx *Tx) error {
		l, err := s.vault.read(ctx, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
		if err != nil || l.EncryptedAt != encryptedAt { // guest encryption has started in the meantime
			return err
		}
		l.PurgedIndex = purgedIndex
		return tx.putKeys(l)
	})
	return err
}

// proposeNoop appends an entry to the Raft log that changes nothing.
func (s *Store) proposeNoop(ctx context.Context) error {
	never := clientv3.Compare(clientv3.ModRevision(guard), "<", 0)
	_, err := s.client.Txn(ctx).If(never).Then(clientv3.OpPut(guard, "")).Commit()
	return err
}

// resetLogPurge records that a restored store has a new Raft log, to which the recorded index does not apply.
func (s *Store) resetLogPurge(ctx context.Context) error {
	l, err := s.vault.read(ctx)
	if err != nil || l == nil {
		return err
	}
	l.PurgedIndex = 0
	text, err := json.Marshal(l)
	if err == nil {
		_, err = s.client.Put(ctx, wrappedKeysKey, string(text))
	}
	return err
}

// cleanKey returns the key that exists once a member's database contains no plaintext.
func cleanKey(member string) string { return wrappedKeysKey + "/" + member }

// clean defragments this member's database after the history is compacted. Deleted plaintext otherwise remains in free
// pages, which are part of the snapshot that a new member gets. It does nothing before the compaction, and runs only
// once.
func (s *Store) clean(ctx context.Context) error {
	s.cleaning.Lock()
	defer s.cleaning.Unlock()
	if s.witness {
		return nil
	}
	l, err := s.vault.read(ctx, clientv3.WithSerializable())
	if err != nil || l == nil || l.PurgedIndex == 0 || l.EncryptedAt == s.cleanAt ||
		s.etcd.Server.AppliedIndex() < l.PurgedIndex || s.compacted() < l.EncryptedAt {
		return err
	}
	own := cleanKey(s.etcd.Server.MemberID().String())
	response, err := s.client.Get(ctx, own, clientv3.WithSerializable())
	if err == nil && len(response.Kvs) == 0 {
		if err = s.defrag(); err == nil {
			err = s.markClean(ctx, own, l.EncryptedAt)
		}
	}
	if err == nil {
		s.cleanAt = l.EncryptedAt
	}
	return err
}

// markClean records that a member is clean, unless guest encryption has started since revision encryptedAt.
func (s *Store) markClean(ctx context.Context, key string, encryptedAt int64) error {
	_, err := s.client.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(guestKey), "<", encryptedAt+1)).
		Then(clientv3.OpPut(key, "")).Commit()
	return err
}

// compacted returns the revision up to which this member has compacted the history.
func (s *Store) compacted() int64 {
	tx := s.etcd.Server.Backend().ReadTx()
	tx.RLock()
	defer tx.RUnlock()
	revision, _ := mvcc.UnsafeReadFinishedCompact(tx)
	return revision
}

// checkClean returns an error while a member that could send a snapshot to another one is not clean.
func (s *Store) checkClean(ctx context.Context) error {
	response, err := s.client.Get(ctx, cleanKey(""), clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return fmt.Errorf("cannot determine whether all records are encrypted: %w", err)
	}
	clean := map[string]bool{}
	for _, kv := range response.Kvs {
		clean[string(kv.Key)] = true
	}
	witnesses := s.witnesses(ctx)
	for _, m := range s.etcd.Server.Cluster().Members() {
		if !clean[cleanKey(m.ID.String())] && m.Name != "" && !witnesses[m.Name] {
			return api.Busy.Errorf("waiting for %s to encrypt its copy of the site's records", s.hostName(ctx, m.Name))
		}
	}
	return nil
}
