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
	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
)

// holders may read the site's records: each has a name, and a function that encrypts the site key for it alone.
type holders = map[string]func(key []byte) ([]byte, error)

// Seal encrypts all records with a key that only the readers have, so that a host may keep a copy that must not
// read it. A site does this once, before its first witness; no release from before can read its store afterwards.
//
// When it returns nil, nothing that a member would send to a new one holds an open record: neither the history, nor
// the engine's log, nor free pages of its database. It may be interrupted anywhere, and is called until then;
// errors of kind busy pass by themselves, for each controller cleans its own copy.
func (s *Store) Seal(ctx context.Context, readers holders) error {
	if err := s.share(ctx, readers, true); err != nil {
		return err
	}
	l, err := s.vault.read(ctx)
	if err == nil && l.Whole == 0 {
		l.Whole, err = s.encryptAll(ctx)
	}
	if err == nil && l.Turned == 0 {
		err = s.forget(ctx, l.Whole)
	}
	if err == nil {
		err = s.clean(ctx)
	}
	if err != nil {
		return fmt.Errorf("cannot encrypt the site's records: %w", err)
	}
	return s.cleaned(ctx)
}

// Share gives the key of a store that is encrypted to exactly these readers; where it is not, it does nothing.
func (s *Store) Share(ctx context.Context, readers holders) error {
	return s.share(ctx, readers, false)
}

// SiteKey returns the key of the records; nil where they are not encrypted. A backup that is encrypted itself needs
// it.
func (s *Store) SiteKey(ctx context.Context) ([]byte, error) {
	if err := s.vault.load(ctx); err != nil {
		return nil, err
	}
	if key := s.vault.key.Load(); key != nil {
		return key.text, nil
	}
	return nil, nil
}

func (s *Store) share(ctx context.Context, readers holders, begin bool) error {
	fresh := make([]byte, 32)
	rand.Read(fresh) // never fails
	_, err := s.Update(ctx, func(tx *Tx) error {
		l, err := s.vault.read(ctx, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
		if err != nil || l == nil && !begin {
			return err
		}
		key := fresh
		if l == nil {
			l = &locks{Schema: 1}
		} else {
			if err := s.vault.load(ctx); err != nil { // it is new where the end of the commit was unknown
				return err
			}
			key = s.vault.key.Load().text
		}
		keys := map[string][]byte{}
		for name, lock := range readers {
			if keys[name] = l.Keys[name]; keys[name] != nil {
				continue
			}
			if keys[name], err = lock(key); err != nil {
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
		l.Keys = keys
		return tx.lock(l)
	})
	if err != nil {
		return fmt.Errorf("cannot share the key of the site's records: %w", err)
	}
	return s.vault.load(ctx)
}

// lock writes what is known of the site key.
func (tx *Tx) lock(l *locks) (err error) {
	tx.writes[sealKey], err = json.Marshal(l)
	return err
}

// openRecord is one that is not encrypted yet.
type openRecord struct {
	key      string
	revision int64
}

// openRecords lists them as of a revision.
func (s *Store) openRecords(ctx context.Context, revision int64) (out []openRecord, err error) {
	const page = 500
	end := clientv3.GetPrefixRangeEnd(prefix)
	for from := prefix; from != ""; {
		answer, err := s.vault.kv.Get(
			ctx, from, clientv3.WithRange(end), clientv3.WithRev(revision), clientv3.WithSerializable(),
			clientv3.WithLimit(page),
		)
		if err != nil {
			return nil, err
		}
		for _, record := range answer.Kvs {
			if !bytes.HasPrefix(record.Value, []byte(encrypted)) {
				out = append(out, openRecord{string(record.Key), record.ModRevision})
			}
		}
		if from = ""; answer.More {
			from = string(answer.Kvs[len(answer.Kvs)-1].Key) + "\x00"
		}
	}
	return out, nil
}

// encryptAll writes all open records again, and returns the revision at which none was left.
func (s *Store) encryptAll(ctx context.Context) (whole int64, err error) {
	for whole == 0 {
		guest, err := readGuestSeal(ctx, s.vault.kv)
		if guest != nil {
			err = s.encryptGuest(ctx, guest)
		}
		if err != nil {
			return 0, err
		}
		var left []openRecord
		err = s.View(ctx, func(tx *Tx) (err error) { left, err = s.openRecords(ctx, tx.revision); return err })
		if err != nil {
			return 0, err
		}
		for _, keys := range inOrder(left) {
			if err := s.Each(ctx, keys, s.rewrite); err != nil {
				return 0, err
			}
		}
		_, err = s.Update(ctx, func(tx *Tx) error { // it commits only if nothing was written since
			if whole = 0; guest == nil && tx.GuestEncrypted() {
				return nil
			}
			l, err := s.vault.read(ctx, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
			if err != nil {
				return err
			}
			if left, err = s.openRecords(ctx, tx.revision); err != nil || len(left) > 0 {
				return err
			}
			whole, l.Whole = tx.revision, tx.revision
			return tx.lock(l)
		})
		if err != nil {
			return 0, err
		}
	}
	return whole, nil
}

// rewrite writes a record as it is, unless it is encrypted already.
func (s *Store) rewrite(tx *Tx, key string) error {
	answer, err := s.vault.kv.Get(tx.ctx, key, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
	if err != nil {
		return err
	}
	if len(answer.Kvs) > 0 && !bytes.HasPrefix(answer.Kvs[0].Value, []byte(encrypted)) {
		tx.writes[key] = answer.Kvs[0].Value
	}
	return nil
}

// inOrder returns the keys of records in groups, each for Each. Of the parts of an object the one that was written
// last counts, and the record itself where they are equal; so they stay in that order, and never share a revision.
func inOrder(records []openRecord) (groups [][]string) {
	slices.SortFunc(records, func(a, b openRecord) int {
		return cmp.Or(cmp.Compare(a.revision, b.revision), strings.Compare(b.key, a.key))
	})
	seen := map[string]bool{}
	for _, r := range records {
		_, id, _ := strings.Cut(strings.TrimPrefix(r.key, prefix), "/")
		if len(groups) == 0 || seen[id] {
			groups, seen = append(groups, nil), map[string]bool{}
		}
		seen[id] = true
		groups[len(groups)-1] = append(groups[len(groups)-1], r.key)
	}
	return groups
}

// forget gives up the history before a revision, and has all members give up their logs of before: a new member
// would get them.
func (s *Store) forget(ctx context.Context, whole int64) error {
	_, err := s.client.Compact(ctx, whole, clientv3.WithCompactPhysical())
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	// Members drop entries that are old enough from their logs, on the disk and in memory. Entries that change
	// nothing do.
	config := s.etcd.Server.Cfg
	const side = 128 // at a time
	each := (config.SnapshotCount+config.SnapshotCatchUpEntries)/side + 4
	group, turning := errgroup.WithContext(ctx)
	for range side {
		group.Go(func() error {
			for range each {
				if err := s.stir(turning); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	turned := s.etcd.Server.AppliedIndex()
	_, err = s.Update(ctx, func(tx *Tx) error {
		l, err := s.vault.read(ctx, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
		if err != nil || l.Whole != whole { // the encryption of the guest has begun meanwhile
			return err
		}
		l.Turned = turned
		return tx.lock(l)
	})
	return err
}

// stir adds an entry to the engine's log that changes nothing.
func (s *Store) stir(ctx context.Context) error {
	never := clientv3.Compare(clientv3.ModRevision(guard), "<", 0)
	_, err := s.client.Txn(ctx).If(never).Then(clientv3.OpPut(guard, "")).Commit()
	return err
}

// renewLog notes that a restored store has another log than the one that its members had turned over.
func (s *Store) renewLog(ctx context.Context) error {
	l, err := s.vault.read(ctx)
	if err != nil || l == nil {
		return err
	}
	l.Turned = 0
	text, err := json.Marshal(l)
	if err == nil {
		_, err = s.client.Put(ctx, sealKey, string(text))
	}
	return err
}

// cleanKey is there once a member holds no open record any more.
func cleanKey(member string) string { return sealKey + "/" + member }

// clean makes this member's database anew once the history is given up: what was deleted stays in its free pages,
// and they are part of the copy that a new member gets. It does nothing until then, nor twice.
func (s *Store) clean(ctx context.Context) error {
	s.cleaning.Lock()
	defer s.cleaning.Unlock()
	if s.witness {
		return nil
	}
	l, err := s.vault.read(ctx, clientv3.WithSerializable())
	if err != nil || l == nil || l.Turned == 0 || l.Whole == s.cleanAt ||
		s.etcd.Server.AppliedIndex() < l.Turned || s.compacted() < l.Whole {
		return err
	}
	own := cleanKey(s.etcd.Server.MemberID().String())
	answer, err := s.client.Get(ctx, own, clientv3.WithSerializable())
	if err == nil && len(answer.Kvs) == 0 {
		if err = s.etcd.Server.Backend().Defrag(); err == nil {
			err = s.markClean(ctx, own, l.Whole)
		}
	}
	if err == nil {
		s.cleanAt = l.Whole
	}
	return err
}

// markClean records that a member is clean, unless the encryption of the guest has begun since revision whole.
func (s *Store) markClean(ctx context.Context, key string, whole int64) error {
	_, err := s.client.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(guestKey), "<", whole+1)).
		Then(clientv3.OpPut(key, "")).Commit()
	return err
}

// compacted returns the revision up to which this member has given up the history.
func (s *Store) compacted() int64 {
	tx := s.etcd.Server.Backend().ReadTx()
	tx.RLock()
	defer tx.RUnlock()
	revision, _ := mvcc.UnsafeReadFinishedCompact(tx)
	return revision
}

// cleaned returns an error while a member is not clean that could send its copy to another.
func (s *Store) cleaned(ctx context.Context) error {
	answer, err := s.client.Get(ctx, cleanKey(""), clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return fmt.Errorf("cannot tell whether all records are encrypted: %w", err)
	}
	clean := map[string]bool{}
	for _, kv := range answer.Kvs {
		clean[string(kv.Key)] = true
	}
	witnesses := s.witnesses(ctx)
	for _, m := range s.etcd.Server.Cluster().Members() {
		if !clean[cleanKey(m.ID.String())] && m.Name != "" && !witnesses[m.Name] {
			return api.Busy.Errorf("waiting for the controllers to encrypt their copies of the site's records")
		}
	}
	return nil
}
