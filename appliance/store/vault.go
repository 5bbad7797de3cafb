package store

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
)

// sealKey holds the [locks] of a store whose records are encrypted. It lies outside the objects, like activeKey.
const sealKey = "/roost/seal"

// encrypted begins a value that is: with a byte that no JSON begins with, and the form of what follows. That is
// nonce, ciphertext and tag of AES-256-GCM, with the record's key in the engine as additional data. Random nonces
// are good for 2^32 values, which a site of 200 hosts writes in 20 years.
const encrypted = "\x00\x01"

// locks is how controllers get the site key, with which the records are encrypted.
type locks struct {
	Schema int               `json:"schema"`          // 1
	Keys   map[string][]byte `json:"keys"`            // the site key, encrypted for each holder, by the holder's name
	Whole  int64             `json:"whole,omitempty"` // revision at which no open record was left; 0: some are
	// index of the engine's log at which no member kept older entries
	Turned uint64 `json:"turned,omitempty"`
}

// errNoKey says that this member cannot read the store that it keeps.
var errNoKey = errors.New("the site's records are encrypted, and this controller does not have their key")

// vault encrypts the values of records on their way into the engine and decrypts them on their way out, where the
// site has a key. It reads both forms, always.
type vault struct {
	kv     clientv3.KV // of the engine
	unlock func(keys map[string][]byte) ([]byte, error)

	key atomic.Pointer[siteKey] // nil: not known here, or there is none
}

type siteKey struct {
	text []byte
	aead cipher.AEAD
}

func newSiteKey(text []byte) (*siteKey, error) {
	block, err := aes.NewCipher(text)
	if err != nil {
		return nil, fmt.Errorf("cannot use the key of the site's records: %w", err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, fmt.Errorf("cannot use the key of the site's records: %w", err)
	}
	return &siteKey{text, aead}, nil
}

// connect makes the client of the engine, which decrypts what it gets.
func (s *Store) connect(unlock func(map[string][]byte) ([]byte, error)) {
	s.client = v3client.New(s.etcd.Server)
	s.vault = &vault{kv: s.client.KV, unlock: unlock}
	s.client.KV = clearKV{s.client.KV, s.vault}
}

// clearKV decrypts what it gets.
type clearKV struct {
	clientv3.KV
	vault *vault
}

func (kv clearKV) Get(ctx context.Context, key string, how ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	answer, err := kv.KV.Get(ctx, key, how...)
	if err != nil {
		return nil, err
	}
	for _, record := range answer.Kvs {
		if record.Value, err = kv.vault.decrypt(ctx, record.Key, record.Value); err != nil {
			return nil, err
		}
	}
	return answer, nil
}

// read returns what is known of the site key; nil when there is none.
func (v *vault) read(ctx context.Context, how ...clientv3.OpOption) (*locks, error) {
	answer, err := v.kv.Get(ctx, sealKey, how...)
	if err != nil {
		return nil, fmt.Errorf("cannot read the key of the site's records: %w", err)
	}
	if len(answer.Kvs) == 0 {
		return nil, nil
	}
	l := &locks{}
	if err := json.Unmarshal(answer.Kvs[0].Value, l); err != nil {
		return nil, fmt.Errorf("cannot read the key of the site's records: %w", err)
	}
	return l, nil
}

// load gets the site key, if there is one. Whoever writes does so first: a record must not be written openly any more.
func (v *vault) load(ctx context.Context, how ...clientv3.OpOption) error {
	if v.key.Load() != nil {
		return nil
	}
	l, err := v.read(ctx, how...)
	if err != nil || l == nil {
		return err
	}
	if v.unlock == nil {
		return errNoKey
	}
	text, err := v.unlock(l.Keys)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoKey, err)
	}
	key, err := newSiteKey(text)
	if err == nil {
		v.key.Store(key)
	}
	return err
}

// decrypt returns a value as it was written. It changes none: watchers share them.
func (v *vault) decrypt(ctx context.Context, record, value []byte) ([]byte, error) {
	if !bytes.HasPrefix(value, []byte(encrypted)) {
		return value, nil
	}
	if err := v.load(ctx, clientv3.WithSerializable()); err != nil {
		return nil, err
	}
	key := v.key.Load()
	if key == nil {
		return nil, errNoKey
	}
	out, err := key.aead.Open(nil, nil, value[len(encrypted):], record)
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt %s: it was changed, or encrypted with another key", record)
	}
	return out, nil
}

// encrypt encrypts the records that operations write.
func (v *vault) encrypt(operations []clientv3.Op) []clientv3.Op {
	key := v.key.Load()
	if key == nil {
		return operations
	}
	for i := range operations {
		o := &operations[i]
		if record := o.KeyBytes(); o.IsPut() && strings.HasPrefix(string(record), prefix) {
			o.WithValueBytes(key.aead.Seal([]byte(encrypted), nil, o.ValueBytes(), record))
		}
	}
	return operations
}
