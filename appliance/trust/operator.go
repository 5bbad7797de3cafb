package trust

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// keyPrefix starts the one-word form of a public key, which users exchange.
const keyPrefix = "roost-key-"

// ShowKey formats a public key as one word of 54 characters: the prefix, and the compressed point (SEC 1, 2.3.3) in
// base64url.
func ShowKey(key *ecdsa.PublicKey) string {
	point, err := key.Bytes() // 4, x, y
	if err != nil {
		panic(err) // impossible for a parsed or generated key
	}
	x := point[1 : 1+len(point)/2]
	y := point[1+len(point)/2:]
	return keyPrefix + base64.RawURLEncoding.EncodeToString(append([]byte{2 + y[len(y)-1]&1}, x...))
}

// ReadKey parses the output of [ShowKey].
func ReadKey(text string) (*ecdsa.PublicKey, error) {
	digits, ok := strings.CutPrefix(strings.TrimSpace(text), keyPrefix)
	point, err := base64.RawURLEncoding.Strict().DecodeString(digits)
	if !ok || err != nil {
		return nil, fmt.Errorf("cannot read key %q: want the word that roost operator key prints, %s…",
			text, keyPrefix)
	}
	x, y := elliptic.UnmarshalCompressed(elliptic.P256(), point)
	if x == nil {
		return nil, fmt.Errorf("cannot read key %q: it is truncated or mistyped", text)
	}
	uncompressed := append([]byte{4}, x.FillBytes(make([]byte, 32))...)
	return ecdsa.ParseUncompressedPublicKey(elliptic.P256(), append(uncompressed, y.FillBytes(make([]byte, 32))...))
}

// OperatorOf returns the name and rights of the operator with a key, or false if the site record has none.
func OperatorOf(site *api.Site, key images.Digest) (name string, rights api.Rights, ok bool) {
	if site == nil {
		return "", api.Rights{}, false
	}
	return parseEntry(site.Operators[key])
}

func parseEntry(entry string) (name string, rights api.Rights, ok bool) {
	name, role, ok := api.ParseOperatorEntry(entry)
	return name, api.DecodeRights(role), ok
}

// Operators lists the operators, sorted by name.
func (m *Manager) Operators(ctx context.Context) (*api.List[*api.Operator], error) {
	out := &api.List[*api.Operator]{Items: []*api.Operator{}}
	err := m.store.View(ctx, func(tx *store.Tx) error {
		out.Revision = tx.Revision()
		site := store.Sites().Get(tx, "site")
		if site == nil {
			return nil
		}
		for key := range site.Operators {
			o := operatorRecord(tx, site, key)
			o.RetiresShared = hasShared(tx) && !o.Rights().IsLimited()
			out.Items = append(out.Items, o)
		}
		return nil
	})
	slices.SortFunc(out.Items, func(a, b *api.Operator) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Fingerprint, b.Fingerprint))
	})
	return out, err
}

// operatorRecord returns an existing operator, without the shared credentials if those are retired.
func operatorRecord(tx *store.Tx, site *api.Site, key images.Digest) *api.Operator {
	out := cmp.Or(store.Operator(tx, site, key), &api.Operator{Schema: 1, Fingerprint: key})
	if sharedRetired(tx) {
		out.Credentials = slices.DeleteFunc(out.Credentials, func(c api.Credential) bool { return c.Expires.IsZero() })
	}
	return out
}

// operatorName does not check the length: a counted repetition of these classes would allocate 2.5 MB at every program
// start.
var operatorName = regexp.MustCompile(`^[\pL\pN][\pL\pN._@+-]*$`)

// SetOperator adds the operator with a key, or changes the name or rights of an existing one. Only Name, Role, VMs,
// Until, Permanent, Key and Replace of want are used. The result has a certificate if Key is set.
func (m *Manager) SetOperator(
	ctx context.Context, by store.Actor, key images.Digest, want *api.Operator,
) (out *api.Operator, err error) {
	public, err := validateOperator(key, want)
	if err != nil {
		return nil, err
	}
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		if site == nil {
			return api.Conflict.Errorf("cannot add operator %s: the site has no record yet", want.Name)
		}
		_, former, known := OperatorOf(site, key)
		hadShared := hasShared(tx)
		if !known && public == nil {
			return api.Invalid.Errorf("cannot add operator %s: the request has no key", want.Name)
		}
		rights, err := requestedRights(site, key, want, tx.Now())
		if err != nil {
			return err
		}
		if err := m.claimName(tx, site, by, key, want); err != nil {
			return err
		}
		action := "change operator"
		if !known {
			action = "add operator"
		}
		if site.Operators == nil {
			site.Operators = map[images.Digest]string{}
		}
		site.Operators[key] = api.OperatorEntry(want.Name, rights.Encode())
		if err := hasAdmin(site); err != nil {
			return api.Conflict.Errorf("cannot make operator %s %s: %v", want.Name, want.Role, err)
		}
		store.SetOperators(tx, site.Operators)
		if known && !rights.Includes(former) {
			retireSharedOf(tx, by, former, "the demotion of "+want.Name)
		}
		if endsSessions(former, rights, tx.Now()) {
			endSessions(tx, key)
		}
		out = operatorRecord(tx, site, key)
		if !known {
			out.Added = tx.Now()
			out.By = by.Name
		}
		if revives(former, rights, tx.Now()) {
			out.Rotated = tx.Now()
		}
		certificate := ""
		if public != nil {
			certificate, err = m.certify(out, public, tx.Now())
			if err != nil {
				return err
			}
		}
		store.Operators().Put(tx, out)
		tx.Audit(by, action, "operator/"+out.Name, fmt.Sprintf("role %s, key %s", rights, Show(key)))
		out.Certificate = certificate
		out.RetiresShared = hadShared && !hasShared(tx)
		return nil
	})
	return out, err
}

// validateOperator validates a request independently of the site, and returns its key, if it has one.
func validateOperator(key images.Digest, want *api.Operator) (crypto.PublicKey, error) {
	if !IsOperatorName(want.Name) {
		return nil, api.Invalid.Errorf(
			"cannot use name %q for an operator: want letters, digits and . _ @ + -, at most 64",
			want.Name,
		)
	}
	if err := want.Rights().Validate(); err != nil {
		return nil, api.Invalid.Errorf("cannot give operator %s the role %.40q: %v", want.Name, want.Role, err)
	}
	if want.Permanent && !want.Until.IsZero() {
		return nil, api.Invalid.Errorf("cannot change operator %s: the request both sets and removes the end date",
			want.Name)
	}
	if want.Key == "" {
		return nil, nil
	}
	public, err := ReadKey(want.Key)
	if err != nil {
		return nil, api.Invalid.Errorf("cannot add operator %s: %v", want.Name, err)
	}
	if Fingerprint(public) != key {
		return nil, api.Invalid.Errorf("cannot add operator %s: the key in the request does not match the "+
			"fingerprint in its path", want.Name)
	}
	return public, nil
}

// claimName ensures that no other key has the name, so that a name in the audit log or in a removal is unambiguous.
func (m *Manager) claimName(tx *store.Tx, site *api.Site, by store.Actor, key images.Digest, want *api.Operator) error {
	for other := range site.Operators {
		name, rights, _ := OperatorOf(site, other)
		if other == key || name != want.Name {
			continue
		}
		if !want.Replace {
			return &api.Problem{
				Kind:   api.Conflict,
				Detail: fmt.Sprintf("cannot add operator %s: an operator with another key has this name", name),
				Hint:   "--replace revokes the old key and adds the new one; add a second computer under its own name",
			}
		}
		delete(site.Operators, other)
		store.Operators().Delete(tx, other.Hex())
		endSessions(tx, other)
		tx.Audit(
			by,
			"remove operator",
			"operator/"+name,
			fmt.Sprintf("role %s, key %s; replaced by another key", rights, Show(other)),
		)
		retireSharedOf(tx, by, rights, "the replacement of the key of "+name)
	}
	return nil
}

// hasAdmin returns an error if the site has no admin of its own.
func hasAdmin(site *api.Site) error {
	for key := range site.Operators {
		if name, rights, _ := OperatorOf(site, key); rights.Role == "admin" && !isFromFleet(name) {
			return nil
		}
	}
	return errors.New("the site would have no admin left; add another one first")
}

// certify signs a certificate for an operator and records its expiry.
func (m *Manager) certify(o *api.Operator, public crypto.PublicKey, now time.Time) (string, error) {
	chain, err := m.authority.Operator(public, o.Name, now)
	if err != nil {
		return "", err
	}
	o.Expires = now.Add(operatorLifetime)
	return chain, nil
}

// RemoveOperator revokes a key. It returns the operator's record, because some component credentials stay valid.
func (m *Manager) RemoveOperator(
	ctx context.Context, by store.Actor, key images.Digest,
) (out *api.Operator, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		name, rights, ok := OperatorOf(site, key)
		if !ok {
			return unknownOperator("remove operator", key)
		}
		if isFromFleet(name) {
			return api.Conflict.Errorf("cannot remove operator %s: the fleet adds them; use roost fleet person remove, "+
				"or withdraw the permission people with roost site join --allow", name)
		}
		retires := retireSharedOf(tx, by, rights, "the removal of "+name)
		out = operatorRecord(tx, site, key)
		out.RetiresShared = retires
		delete(site.Operators, key)
		if err := hasAdmin(site); err != nil {
			return api.Conflict.Errorf("cannot remove operator %s: %v", name, err)
		}
		store.SetOperators(tx, site.Operators)
		store.Operators().Delete(tx, key.Hex())
		endSessions(tx, key)
		tx.Audit(by, "remove operator", "operator/"+name, fmt.Sprintf("role %s, key %s", rights, Show(key)))
		return nil
	})
	return out, err
}

func unknownOperator(action string, key images.Digest) error {
	return &api.Problem{
		Kind:   api.NotFound,
		Detail: fmt.Sprintf("cannot %s: no operator has the key %s", action, key),
		Hint:   "roost operator list shows all operators",
	}
}

// RotateCredentials gives an operator a new [api.Account].
func (m *Manager) RotateCredentials(
	ctx context.Context, by store.Actor, key images.Digest,
) (out *api.Operator, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		name, rights, ok := OperatorOf(site, key)
		if !ok {
			return unknownOperator("rotate credentials", key)
		}
		retires := retireSharedOf(tx, by, rights, "the rotation of the credentials of "+name)
		out = operatorRecord(tx, site, key)
		out.Rotated = tx.Now()
		store.Operators().Put(tx, out)
		tx.Audit(by, "rotate credentials", "operator/"+out.Name, "user "+out.Account().User)
		out.RetiresShared = retires
		return nil
	})
	return out, err
}

// RenewOperator signs a new certificate for an operator's existing key.
func (m *Manager) RenewOperator(
	ctx context.Context, by store.Actor, public crypto.PublicKey,
) (chain string, err error) {
	key := Fingerprint(public)
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		if _, _, ok := OperatorOf(site, key); !ok {
			return api.Denied.Errorf("cannot renew certificate: this key is not one of the site's operators")
		}
		o := operatorRecord(tx, site, key)
		chain, err = m.certify(o, public, tx.Now())
		if err != nil {
			return err
		}
		store.Operators().Put(tx, o)
		tx.Audit(by, "renew certificate", "operator/"+o.Name, "")
		return nil
	})
	return chain, err
}
