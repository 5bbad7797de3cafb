package repository

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/format"

	"roost/appliance/spec"
	"roost/appliance/trust/seal"
)

const (
	ownerBlob   = "roost.owner"         // frozen: part of the format
	sealPurpose = "repository password" // frozen: part of the format
)

// owner is the blob that assigns a repository to a site.
type owner struct {
	Site     string `json:"site"`     // name
	Root     []byte `json:"root"`     // public root key, as an uncompressed point
	Password []byte `json:"password"` // sealed for that key
	// Format has copies of the blobs that kopia's error correction does not cover, and without which all is lost.
	Format map[blob.ID][]byte `json:"format"`

	// Signature is a controller's signature of the password; see package provenance. Release 0.4 writes none.
	Signature []byte `json:"signature,omitempty"`
	Signer    string `json:"signer,omitempty"` // identifies that controller's CA
}

// envelope authenticates an owner with the password.
type envelope struct {
	Owner json.RawMessage `json:"owner"`
	MAC   []byte          `json:"mac"`
}

func mac(text []byte, password string) []byte {
	h := hmac.New(sha256.New, []byte(password))
	h.Write(text)
	return h.Sum(nil)
}

// parseOwner returns what it can decode, and whether that is intact and was written with the password.
func parseOwner(text []byte, password string) (o owner, authentic bool) {
	var e envelope
	if json.Unmarshal(text, &e) != nil || json.Unmarshal(e.Owner, &o) != nil {
		return owner{}, false
	}
	return o, hmac.Equal(e.MAC, mac(e.Owner, password))
}

// is reports whether the owner has a root key, which may be nil.
func (o *owner) is(root *ecdsa.PublicKey) bool {
	if root == nil {
		return false
	}
	point, err := root.Bytes()
	return err == nil && bytes.Equal(point, o.Root)
}

func (o *owner) refusal() error {
	return fmt.Errorf("its repository belongs to another site, %.64q; give each site a directory or prefix of its own",
		o.Site)
}

// writeOwner assigns a repository to a site. The password has opened it.
func writeOwner(ctx context.Context, to blob.Storage, c *Config) (err error) {
	o := owner{Site: c.Site, Format: map[blob.ID][]byte{}}
	o.Root, err = c.Root.Bytes()
	if err != nil {
		return err
	}
	o.Password, err = seal.For(sealPurpose, []byte(c.Password), c.Root)
	if err != nil {
		return err
	}
	for _, id := range []blob.ID{format.KopiaRepositoryBlobID, format.KopiaBlobCfgBlobID} {
		o.Format[id], err = readBlob(ctx, to, id)
		if err != nil {
			return err
		}
	}
	return o.write(ctx, to, c.Password)
}

func (o *owner) write(ctx context.Context, to blob.Storage, password string) error {
	text, _ := json.Marshal(o) // these types always encode
	text, _ = json.Marshal(envelope{Owner: text, MAC: mac(text, password)})
	return to.PutBlob(ctx, ownerBlob, &buffer{text}, blob.PutOptions{})
}

// Sign stores a signature of the password in a repository that is open for writing, unless it has one of that signer.
func (r *Repository) Sign(ctx context.Context, password, signer string, signature []byte) (err error) {
	defer wrap(&err, "sign the repository")
	text, err := readBlob(ctx, r.target, ownerBlob)
	if err != nil {
		return err
	}
	o, authentic := parseOwner(text, password)
	switch {
	case r.kopia.ClientOptions().ReadOnly:
		return errors.New("it is open for reading only")
	case !authentic:
		return errors.New(ownerBlob + " has changed since it was opened")
	case o.Signer == signer:
		return nil
	}
	o.Signer = signer
	o.Signature = signature
	return o.write(ctx, r.target, password)
}

// ReadSignature returns the signature of the repository at a target, or nil if it has none. It writes nothing. asOf is
// as in [Config].
func ReadSignature(ctx context.Context, at *spec.BackupTarget, asOf time.Time) (signature []byte, err error) {
	defer wrap(&err, "read the signature of the backups in "+at.String())
	o, err := readOwner(ctx, at, asOf)
	return o.Signature, err
}

// readOwner returns what it can decode of the owner at a target. Nothing authenticates it.
func readOwner(ctx context.Context, at *spec.BackupTarget, asOf time.Time) (owner, error) {
	storage, err := (&Config{Target: at, AsOf: asOf, ReadOnly: true}).connect(ctx)
	if err != nil {
		return owner{}, withAdvice(err)
	}
	defer storage.Close(ctx)
	text, err := readBlob(ctx, &target{Storage: storage}, ownerBlob)
	if err != nil {
		return owner{}, withAdvice(err)
	}
	if text == nil {
		return owner{}, ErrMissing
	}
	o, _ := parseOwner(text, "")
	return o, nil
}

// repairFormat replaces the blobs that differ from their copies, so that the program kopia can read them.
func (o *owner) repairFormat(ctx context.Context, in blob.Storage) error {
	for id, want := range o.Format {
		got, err := readBlob(ctx, in, id)
		if err == nil && !bytes.Equal(got, want) {
			err = in.PutBlob(ctx, id, &buffer{want}, blob.PutOptions{})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Unlock returns the password of the repository at a target, given the root key of its site. It writes nothing.
//
// With the public root key, anybody can seal a password of their own. Verify the result with [ReadSignature].
func Unlock(
	ctx context.Context, at *spec.BackupTarget, asOf time.Time, root *ecdsa.PrivateKey,
) (password string, err error) {
	defer wrap(&err, "unlock the backups in "+at.String())
	o, err := readOwner(ctx, at, asOf)
	if err != nil {
		return "", err
	}
	secret, err := seal.Open(sealPurpose, o.Password, root)
	switch {
	case err == nil:
		return string(secret), nil
	case o.Site != "" && !o.is(&root.PublicKey):
		return "", fmt.Errorf("they need the root key of the site %.64q, and this is another key", o.Site)
	}
	return "", errors.New(ownerBlob + " is damaged; use the recovery kit, or let the site replace it with its next backup")
}
