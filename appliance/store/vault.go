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

// wrappedKeysKey holds the [wrappedKeys] of an encrypted store. Like activeKey, it is outside the object prefix.
const wrappedKeysKey = "/roost/seal"

// encrypted is the prefix of an encrypted value: a byte that cannot start JSON, and a format version. It is followed
// by the nonce, ciphertext and tag of AES-256-GCM, with the record's etcd key as additional data. Random nonces are
// safe for 2^32 values, which a site of 200 hosts writes in 20 years.
const encrypted = "\x00\x01"

// wrappedKeys holds the site key, which encrypts the records, and the progress of the encryption.
type wrappedKeys struct {
	Schema int               `json:"schema"` // 1
	Keys   map[string][]byte `json:"keys"`   // the site key, wrapped for each recipient, by name
	// revision at which no plaintext record remained; 0 until then
	EncryptedAt int64 `json:"whole,omitempty"` // frozen: JSON name
	// Raft index at which all members had truncated the log entries with plaintext
	PurgedIndex uint64 `json:"turned,omitempty"`
}

// errNoKey means that this member cannot decrypt its copy of the store.
var errNoKey = errors.New("the site's records are encrypted, and this controller does not have their key")

// vault encrypts values that are written to etcd and decrypts those that are read, if the site has a key. It always
// accepts both plaintext and encrypted values.
type vault struct {
	kv     clientv3.KV // etcd's raw KV
	unlock func(keys map[string][]byte) ([]byte, error)

	key atomic.Pointer[siteKey] // nil: not loaded, or the store is not encrypted
}

type siteKey struct {
	secret []byte
	aead   cipher.AEAD
}

func newSiteKey(secret []byte) (*siteKey, error) {
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, fmt.Errorf("cannot use the key of the site's records: %w", err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, fmt.Errorf("cannot use the key of the site's records: %w", err)
	}
	return &siteKey{secret, aead}, nil
}

// connect creates the in-process etcd client, which decrypts the values that it reads.
func (s *Store) connect(unlock func(map[string][]byte) ([]byte, error)) {
	s.client = v3client.New(s.etcd.Server)
	s.vault = &vault{kv: attachedKV{s.client.KV, s.etcd.Server}, unlock: unlock}
	s.client.KV = decryptingKV{s.vault.kv, s.vault}
}

// decryptingKV decrypts the values that it reads.
type decryptingKV struct {
	clientv3.KV
	vault *vault
}

func (kv decryptingKV) Get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	response, err := kv.KV.Get(ctx, key, opts...)
	if err != nil {
		return nil, err
	}
	for _, record := range response.Kvs {
		record.Value, err = kv.vault.decrypt(ctx, record.Key, record.Value)
		if err != nil {
			return nil, err
		}
	}
	return response, nil
}

// read returns the wrapped keys, or nil if the store is not encrypted.
func (v *vault) read(ctx context.Context, opts ...clientv3.OpOption) (*wrappedKeys, error) {
	response, err := v.kv.Get(ctx, wrappedKeysKey, opts...)
	if err != nil {
		return nil, fmt.Errorf("cannot read the key of the site's records: %w", err)
	}
	if len(response.Kvs) == 0 {
		return nil, nil
	}
	l := &wrappedKeys{}
	if err := json.Unmarshal(response.Kvs[0].Value, l); err != nil {
		return nil, fmt.Errorf("cannot read the key of the site's records: %w", err)
	}
	return l, nil
}

// load unwraps the site key, if there is one. Every writer calls it first, so that no more plaintext is written.
func (v *vault) load(ctx context.Context, opts ...clientv3.OpOption) error {
	if v.key.Load() != nil {
		return nil
	}
	l, err := v.read(ctx, opts...)
	if err != nil || l == nil {
		return err
	}
	if v.unlock == nil {
		return errNoKey
	}
	secret, err := v.unlock(l.Keys)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoKey, err)
	}
	key, err := newSiteKey(secret)
	if err == nil {
		v.key.Store(key)
	}
	return err
}

// decrypt returns the plaintext of a value. It does not modify value, because watchers share it.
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
