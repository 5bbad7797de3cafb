// Package secureboot reads the Secure Boot keys of a host, and decides which key updates of a release it may write.
//
// Promises: variables are only appended to, so the entries of Microsoft and of the manufacturer remain, and each write
// may be repeated; a certificate is never revoked while a boot file has its signature.
//
// Rejected: removing a certificate from db (KEK would have to sign the entire list, which differs between machines,
// and a replay of the earlier append would restore the certificate).
package secureboot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"roost/images"
	"roost/updater/boot"
)

// Keys lists the certificates in the firmware's variables.
type Keys struct {
	Enforced     bool
	KEK, DB, DBX []images.Digest
	MOK          []images.Digest // trusted by shim
}

// Read returns the firmware's keys. A machine without Secure Boot has none.
func Read(v boot.Variables) (k Keys, err error) {
	lists := map[string]*[]images.Digest{"KEK": &k.KEK, "db": &k.DB, "dbx": &k.DBX, "MokListRT": &k.MOK}
	for name, list := range lists {
		data, err := v.SecurityVariable(name)
		if err == nil {
			*list, err = Certificates(data)
		}
		if err != nil {
			return Keys{}, fmt.Errorf("cannot read the firmware's %s: %w", name, err)
		}
	}
	enforced, err := v.SecurityVariable("SecureBoot")
	k.Enforced = slices.Equal(enforced, []byte{1})
	return k, err
}

// Certificates returns the digests of the certificates in a series of EFI_SIGNATURE_LIST (UEFI 2.10, 32.4.1). Unlike
// go-uefi's parser, it skips entries of all other types.
func Certificates(data []byte) (list []images.Digest, err error) {
	const (
		header, owner = 28, 16
		x509Type      = "\xa1\x59\xc0\xa5\xe4\x94\xa7\x4a\x87\xb5\xab\x15\x5c\x2b\xf0\x72"
	)
	for len(data) > 0 {
		if len(data) < header {
			return nil, errors.New("truncated signature list")
		}
		field := func(at int) int64 { return int64(binary.LittleEndian.Uint32(data[at:])) }
		size := field(16)
		first := header + field(20)
		each := field(24)
		if size > int64(len(data)) || first > size || each < owner || (size-first)%each != 0 {
			return nil, errors.New("malformed signature list")
		}
		for at := first; at < size && string(data[:16]) == x509Type; at += each {
			list = append(list, images.DigestOf(data[at+owner:at+each]))
		}
		data = data[size:]
	}
	return list, nil
}

// Due returns the updates that the firmware would accept and does not have yet.
func (k Keys) Due(updates []images.KeyUpdate) []images.KeyUpdate {
	return slices.DeleteFunc(slices.Clone(updates), func(u images.KeyUpdate) bool {
		applies := u.Variable == "dbx" || u.Variable == "db" && !slices.Contains(k.DB, u.Certificate)
		return !applies || !slices.Contains(k.KEK, u.KEK) || slices.Contains(k.DBX, u.Certificate)
	})
}

// ErrSigner is wrapped by the errors of [Keys.Check].
var ErrSigner = errors.New("the firmware would refuse it")

// Check returns an error if the firmware would not boot a UKI of signer, even after the updates. running signed the
// running UKI, so it is accepted even if db has only its issuer.
func (k Keys) Check(signer, running images.Digest, updates []images.KeyUpdate) error {
	adds := func(u images.KeyUpdate) bool { return u.Variable == "db" && u.Certificate == signer }
	switch {
	case !k.Enforced || signer == "":
		return nil
	case slices.Contains(k.DBX, signer):
		return fmt.Errorf("%w: its certificate %.19s is revoked; build it with the current keys", ErrSigner, signer)
	case signer == running || slices.Contains(k.DB, signer) || slices.Contains(k.MOK, signer) ||
		slices.ContainsFunc(k.Due(updates), adds):
		return nil
	case len(k.MOK) > 0:
		return fmt.Errorf("%w: shim does not trust its certificate %.19s; enroll that in MokManager", ErrSigner, signer)
	}
	return fmt.Errorf("%w: its certificate %.19s is not in db; build it with this machine's keys, or enroll its keys "+
		"with roost keys enroll", ErrSigner, signer)
}
