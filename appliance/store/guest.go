package store

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The guest is the client of the [Gateway]. Its values can be encrypted with the site key too, transparently for it.
// Keys, sizes and the times of changes remain visible to a witness.
//
// Rejected: Kubernetes' own encryption of all resources. It needs a restart of the API server and a rewrite through
// its API on another host, and the store could not verify the result before it invites a witness.

// guestKey holds the [guestEncryption] once the guest's values are encrypted.
const guestKey = "/roost/guest"

// guestEncrypted is the prefix of an encrypted guest value. The format is that of [encrypted], but each etcd key has
// its own AES key: Kubernetes writes too often for random nonces under a single key.
const guestEncrypted = "\x00\x02"

type guestEncryption struct {
	Schema int    `json:"schema"` // 1
	Prefix string `json:"prefix"`
	// IDs of the members that joined before encryption; a witness among them has plaintext in its log
	Members []string `json:"members"`
}

func readGuestEncryption(ctx context.Context, kv clientv3.KV, opts ...clientv3.OpOption) (*guestEncryption, error) {
	response, err := kv.Get(ctx, guestKey, opts...)
	if err != nil || len(response.Kvs) == 0 {
		return nil, err
	}
	g := &guestEncryption{}
	if err := json.Unmarshal(response.Kvs[0].Value, g); err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", guestKey, err)
	}
	return g, nil
}

// GuestEncrypted reports whether the guest's values are encrypted.
func (tx *Tx) GuestEncrypted() bool {
	g, err := readGuestEncryption(tx.ctx, tx.client, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
	if err != nil {
		tx.fail(err)
	}
	return g != nil
}

// HasKeys reports whether there are keys with a prefix.
func (tx *Tx) HasKeys(prefix string) bool {
	response, err := tx.client.Get(tx.ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly(),
		clientv3.WithRev(tx.revision), clientv3.WithSerializable())
	if err != nil {
		tx.fail(err)
		return false
	}
	return response.Count > 0
}

// EnableGuestEncryption is like [Store.EnableEncryption], but also encrypts the values below a gateway's prefix. It
// cannot be undone.
func (s *Store) EnableGuestEncryption(ctx context.Context, readers recipients, prefix string) error {
	if err := s.share(ctx, readers, true); err != nil {
		return err
	}
	_, err := s.Update(ctx, func(tx *Tx) error {
		if tx.GuestEncrypted() {
			return nil
		}
		l, err := s.vault.read(ctx, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
		if err != nil {
			return err
		}
		g := guestEncryption{Schema: 1, Prefix: prefix}
		for _, m := range s.etcd.Server.Cluster().Members() {
			g.Members = append(g.Members, m.ID.String())
			tx.writes[cleanKey(m.ID.String())] = nil
		}
		tx.writes[guestKey], err = json.Marshal(g)
		if err != nil {
			return err
		}
		tx.Audit(Actor{Name: encryptionActor}, "encrypt objects of Kubernetes", "site", "for a witness")
		// The history, logs and free pages must be purged again.
		l.EncryptedAt = 0
		l.PurgedIndex = 0
		return tx.putKeys(l)
	})
	if err != nil {
		return err
	}
	return s.EnableEncryption(ctx, readers)
}

// ExposedWitnesses returns the IDs of the witnesses that have received guest values in plaintext. Such a member must
// rejoin with an empty disk after [Store.EnableGuestEncryption].
func (s *Store) ExposedWitnesses(ctx context.Context) (ids []string, err error) {
	g, err := readGuestEncryption(ctx, s.vault.kv)
	if err != nil {
		return nil, err
	}
	witnesses := s.witnesses(ctx)
	for _, m := range s.etcd.Server.Cluster().Members() {
		if witnesses[m.Name] && (g == nil || slices.Contains(g.Members, m.ID.String())) {
			ids = append(ids, m.ID.String())
		}
	}
	return ids, nil
}

// discardOldCopies deletes the data that a witness has moved aside. It is never used for a restore, and may predate
// the encryption.
func (s *Store) discardOldCopies(dir string) {
	old, _ := filepath.Glob(filepath.Join(dir, damagedPrefix+"*")) // the pattern is well-formed
	for _, path := range old {
		if err := os.RemoveAll(path); err != nil {
			s.log.Warn("cannot delete an old copy of the store", "error", err)
		}
	}
}

// encryptGuest rewrites the guest's plaintext values. The gateway adds no new ones in the meantime.
func (s *Store) encryptGuest(ctx context.Context, g *guestEncryption) error {
	const page = 64 // values of up to 1.5 MB
	throttle := s.newThrottle(ctx)
	for from := g.Prefix; ; {
		response, err := s.vault.kv.Get(ctx, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(g.Prefix)),
			clientv3.WithLimit(page))
		if err != nil {
			return err
		}
		for _, kv := range response.Kvs {
			if bytes.HasPrefix(kv.Value, []byte(guestEncrypted)) {
				continue
			}
			entries := uint64(1 + len(kv.Value)/entryBytes) // with its padding
			if err := throttle.start(ctx, entries, func() error { return s.encryptValue(ctx, kv) }); err != nil {
				return err
			}
		}
		if err := throttle.wait(ctx); err != nil || !response.More {
			return err
		}
		from = string(response.Kvs[len(response.Kvs)-1].Key) + "\x00"
	}
}

// encryptValue rewrites one value, with its lease, unless the guest has replaced or deleted it meanwhile.
func (s *Store) encryptValue(ctx context.Context, kv *mvccpb.KeyValue) error {
	key, err := s.vault.guestKey(ctx, kv.Key)
	if err != nil {
		return err
	}
	value := key.aead.Seal([]byte(guestEncrypted), nil, kv.Value, nil)
	if err := s.padLog(ctx, len(value)); err != nil {
		return err
	}
	_, err = s.vault.kv.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(string(kv.Key)), "=", kv.ModRevision)).
		Then(clientv3.OpPut(string(kv.Key), string(value), clientv3.WithIgnoreLease())).Commit()
	return err
}

// guestKey derives the AES key for the values of one etcd key.
func (v *vault) guestKey(ctx context.Context, record []byte) (*siteKey, error) {
	if err := v.load(ctx, clientv3.WithSerializable()); err != nil {
		return nil, err
	}
	site := v.key.Load()
	if site == nil {
		return nil, errNoKey
	}
	text, err := hkdf.Expand(sha256.New, site.secret, "guest "+string(record), 32)
	if err != nil {
		return nil, err
	}
	return newSiteKey(text)
}

// guestCipher encrypts the values that pass a gateway once [Store.EnableGuestEncryption] has started. It always
// decrypts.
type guestCipher struct {
	vault *vault
	state atomic.Pointer[guestEncryption] // nil: not seen yet
}

// current returns the encryption state from this member's copy, which may lag behind the leader.
func (c *guestCipher) current(ctx context.Context) (*guestEncryption, error) {
	if g := c.state.Load(); g != nil {
		return g, nil
	}
	g, err := readGuestEncryption(ctx, c.vault.kv, clientv3.WithSerializable())
	if g != nil {
		c.state.Store(g)
	}
	return g, err
}

// unary must be the last interceptor: it adds a comparison with a key outside the guest's prefix.
func (c *guestCipher) unary(
	ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler,
) (any, error) {
	response, err := c.send(ctx, request, next)
	if err != nil {
		return nil, err
	}
	return response, c.decrypt(ctx, valuesOf(response))
}

func (c *guestCipher) send(ctx context.Context, request any, next grpc.UnaryHandler) (any, error) {
	writes := findAll[*pb.PutRequest](request)
	if len(writes) == 0 {
		return next(ctx, request)
	}
	g, err := c.current(ctx)
	if err != nil {
		return nil, err
	}
	if g == nil {
		txn, ok := request.(*pb.TxnRequest)
		if !ok { // Kubernetes writes only in transactions
			return next(ctx, request)
		}
		// A plaintext value must not be committed after the encryption has started.
		notEncrypted := &pb.Compare{Key: []byte(guestKey), Target: pb.Compare_VERSION, Result: pb.Compare_EQUAL,
			TargetUnion: &pb.Compare_Version{}}
		response, err := next(ctx, &pb.TxnRequest{Compare: []*pb.Compare{notEncrypted},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}}})
		if err != nil {
			return nil, err
		}
		if outer := response.(*pb.TxnResponse); outer.Succeeded {
			inner := outer.Responses[0].GetResponseTxn()
			inner.Header = outer.Header
			return inner, nil
		}
		return c.send(ctx, request, next) // this member has applied the encryption state by now
	}
	for _, put := range writes {
		if put.IgnoreValue || !bytes.HasPrefix(put.Key, []byte(g.Prefix)) {
			continue
		}
		key, err := c.vault.guestKey(ctx, put.Key)
		if err != nil {
			return nil, err
		}
		put.Value = key.aead.Seal([]byte(guestEncrypted), nil, put.Value, nil)
	}
	return next(ctx, request)
}

func (c *guestCipher) decrypt(ctx context.Context, values []*mvccpb.KeyValue) error {
	for _, kv := range values {
		sealed, ok := bytes.CutPrefix(kv.GetValue(), []byte(guestEncrypted))
		if !ok {
			continue
		}
		key, err := c.vault.guestKey(ctx, kv.Key)
		if err != nil {
			return err
		}
		kv.Value, err = key.aead.Open(nil, nil, sealed, nil)
		if err != nil {
			return fmt.Errorf("cannot decrypt %s: it was changed, or encrypted with another key", kv.Key)
		}
	}
	return nil
}

// findAll returns the messages of one type in a request or a response, at any depth. It uses reflection, because
// etcd's list of message types grows with its versions.
func findAll[T proto.Message](message any) (list []T) {
	if found, ok := message.(T); ok {
		return []T{found}
	}
	message.(proto.Message).ProtoReflect().Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap():
		case field.IsList():
			for i := range v.List().Len() {
				list = append(list, findAll[T](v.List().Get(i).Message().Interface())...)
			}
		default:
			list = append(list, findAll[T](v.Message().Interface())...)
		}
		return true
	})
	return list
}

func valuesOf(response any) []*mvccpb.KeyValue { return findAll[*mvccpb.KeyValue](response) }

func (c *guestCipher) stream(
	server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler,
) error {
	return next(server, decryptingStream{stream, c})
}

type decryptingStream struct {
	grpc.ServerStream
	cipher *guestCipher
}

// SendMsg decrypts a copy of the message, because watchers share events.
func (s decryptingStream) SendMsg(message any) error {
	sealed := func(kv *mvccpb.KeyValue) bool { return bytes.HasPrefix(kv.GetValue(), []byte(guestEncrypted)) }
	if slices.ContainsFunc(valuesOf(message), sealed) {
		message = proto.Clone(message.(proto.Message))
		if err := s.cipher.decrypt(s.Context(), valuesOf(message)); err != nil {
			return err
		}
	}
	return s.ServerStream.SendMsg(message)
}
