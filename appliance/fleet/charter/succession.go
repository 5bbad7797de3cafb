package charter

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/trust"
)

const maxSuccessions = 50 // replacements of the fleet key

// keysOf verifies the successions of a charter. It returns all fleet keys, oldest first, and the spare key or "".
func keysOf(c *api.Charter) (keys []string, spare string, err error) {
	if len(c.Successions) > maxSuccessions {
		return nil, "", fmt.Errorf("its fleet key was replaced more than %d times", maxSuccessions)
	}
	keys = []string{c.Fleet}
	for _, signed := range slices.Backward(c.Successions) {
		var s api.Succession
		if read(&signed, &s) != nil || s.Next != keys[0] || slices.Contains(keys, signed.Key) {
			return nil, "", errors.New("its fleet keys do not each name the next one, or one of them is used again")
		}
		keys = slices.Insert(keys, 0, signed.Key)
	}
	if c.Spare == nil {
		return keys, "", nil
	}
	var s api.Succession
	if read(c.Spare, &s) != nil || c.Spare.Key != c.Fleet || slices.Contains(keys, s.Next) {
		return nil, "", errors.New("its spare key is a present or former fleet key, or is not signed by the fleet key")
	}
	_, err = trust.ReadKey(s.Next)
	return keys, s.Next, err
}

// HadKey reports whether a public key is or was the fleet key.
func (f *Fleet) HadKey(key string) bool { return slices.Contains(f.keys, key) }

// UseKey prepares a charter for being signed with a key, which must be the fleet key or the spare one. The spare key
// replaces the fleet key.
func UseKey(c *api.Charter, key *ecdsa.PublicKey) error {
	switch public := trust.ShowKey(key); {
	case public == c.Fleet:
	case c.Spare != nil && public == Content[api.Succession](c.Spare).Next:
		c.Fleet = public
		c.Successions = append(slices.Clone(c.Successions), *c.Spare)
		c.Spare = nil
	case slices.ContainsFunc(c.Successions, func(s api.SignedDocument) bool { return s.Key == public }):
		return errors.New("it was replaced by another fleet key")
	default:
		return errors.New("it is the key of another fleet, or a revoked spare key")
	}
	return nil
}

// NameSpare lets a key replace the fleet key of a charter, which is the signer's.
func NameSpare(c *api.Charter, signer *ecdsa.PrivateKey, spare *ecdsa.PublicKey) (err error) {
	c.Spare, err = Sign(&api.Succession{Next: trust.ShowKey(spare)}, signer)
	return err
}

// ReplaceKey replaces the fleet key of a charter, which is the signer's. That also revokes the spare key.
func ReplaceKey(c *api.Charter, signer *ecdsa.PrivateKey, next *ecdsa.PublicKey) error {
	if err := NameSpare(c, signer, next); err != nil {
		return err
	}
	return UseKey(c, next)
}

// Trusting returns the fleet as if some more keys were admins, and with the list of people in d if it is valid then. It
// is only for reading what former admins have signed, in order to sign it again.
func (f *Fleet) Trusting(keys []string, people *api.SignedDocument) *Fleet {
	next := *f
	next.Charter.Admins = slices.Clone(f.Charter.Admins)
	for _, key := range keys {
		next.Charter.Admins = append(next.Charter.Admins, api.Person{Key: key})
	}
	if list, err := next.people(people); err == nil && list.Version.Compare(f.People.Version) >= 0 {
		next.People = *list
		next.Documents.People = people
		next.Outdated = nil
		return next.Remember(list.Changes)
	}
	return &next
}
