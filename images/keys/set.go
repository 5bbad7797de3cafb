package keys

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/images"
	"roost/images/filesystem"
)

// Names of the Secure Boot keys, equal to the names of their UEFI variables (UEFI 2.10, 32.3).
const (
	PK  = "PK"
	KEK = "KEK"
	DB  = "db"
)

// Names of the other keys.
const (
	Release = "release"
	Policy  = "policy"
)

const (
	rsaBits = 2048
	// firmware ignores expiry, and a machine may outlive a shorter period
	validity     = 25 * 365 * 24 * time.Hour
	releasePub   = "release.pub"
	ownerFile    = "owner.guid"
	privateBlock = "PRIVATE KEY"
	publicBlock  = "PUBLIC KEY"
	certBlock    = "CERTIFICATE"
)

// ErrExists is returned by Init if the directory is not empty. Keys are never overwritten.
var ErrExists = errors.New("already holds files")

// Set is an open key set. Its methods are safe for concurrent use; each signer serializes access to its key.
type Set struct {
	dir      string
	owner    string // GUID text, the SignatureOwner of everything enrolled
	keys     map[string]pair
	rotation Rotation
	ownOnly  bool     // db does not get Microsoft's certificates; see OwnKeysOnly
	further  [][]byte // other certificates for db; see AlsoTrusting
}

// Init creates a key set in dir, which must be missing or empty. name identifies the owner and becomes part of the
// certificates' common names. The directory gets mode 0700, and private keys 0600.
func Init(dir, name string) error { return InitExternal(dir, name, "") }

// InitExternal is like Init, but uses the keys of a signing command, unless that is empty.
func InitExternal(dir, name, command string) error {
	if strings.TrimSpace(name) == "" || len(name) > 40 {
		return fmt.Errorf("cannot create key set: name %q must have 1 to 40 characters", name)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("cannot create key set: %w", err)
	}
	present, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("cannot create key set: %w", err)
	}
	if len(present) > 0 {
		return fmt.Errorf("cannot create key set in %s: %w; choose an empty directory", dir, ErrExists)
	}
	if err := os.Chmod(dir, 0o700); err != nil {
		return fmt.Errorf("cannot create key set: %w", err)
	}
	var files []file // nothing is on disk until all keys exist
	for _, use := range []string{PK, KEK, DB, Release, Policy} {
		key, err := generate(use, name, command)
		if err != nil {
			return fmt.Errorf("cannot create key set: %w", err)
		}
		files = append(files, key...)
	}
	owner, err := newGUID()
	if err != nil {
		return err
	}
	return writeAll(dir, append(files, file{ownerFile, []byte(owner + "\n"), 0o644}))
}

func writeAll(dir string, files []file) error {
	for _, f := range files {
		if err := writeNew(filepath.Join(dir, f.name), f.data, f.mode); err != nil {
			return fmt.Errorf("cannot write key set: %w", err)
		}
	}
	return syncDir(dir)
}

type file struct {
	name string
	data []byte
	mode fs.FileMode
}

// DefaultDir returns ROOST_KEYS, or roost/keys in the user's configuration directory.
func DefaultDir() (string, error) {
	if dir := os.Getenv("ROOST_KEYS"); dir != "" {
		return dir, nil
	}
	dir, err := filesystem.ConfigDir()
	if err != nil {
		return "", fmt.Errorf("cannot find the key set: %w; name one with ROOST_KEYS", err)
	}
	return filepath.Join(dir, "roost", "keys"), nil
}

// Open loads the key set in dir. It checks that the keys for a build exist, that only the owner can read them, and
// that the certificates match their keys. It runs no signing command.
func Open(dir string) (*Set, error) {
	owner, err := os.ReadFile(filepath.Join(dir, ownerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot open key set %s: not found; create it with roost keys init %s, or name another",
			dir, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open key set %s: %w", dir, err)
	}
	s := &Set{dir: dir, owner: strings.TrimSpace(string(owner)), keys: map[string]pair{}}
	if !isGUID(s.owner) {
		return nil, fmt.Errorf("cannot open key set %s: %s is not a GUID", dir, ownerFile)
	}
	s.rotation, err = readRotation(dir)
	if err != nil {
		return nil, err
	}
	uses := []string{PK, KEK, DB, Release}
	if slices.ContainsFunc(filesOf(Policy), func(name string) bool { return exists(filepath.Join(dir, name)) }) {
		uses = append(uses, Policy)
	}
	for _, use := range uses {
		s.keys[use], err = load(s.dirOf(use), use)
		if err != nil {
			return nil, fmt.Errorf("cannot open key set: %w", err)
		}
	}
	return s, nil
}

// SecureBootDB returns the key that signs EFI binaries, and its certificate.
func (s *Set) SecureBootDB() (crypto.Signer, *x509.Certificate) {
	p := s.keys[DB]
	return p.signer, p.cert
}

// Release returns the key that signs releases (ECDSA P-256).
func (s *Set) Release() crypto.Signer { return s.keys[Release].signer }

// ReleasePublicPEM returns the public release key as a PEM "PUBLIC KEY" block, the format that cosign and images use.
func (s *Set) ReleasePublicPEM() ([]byte, error) { return marshalPublic(s.Release().Public()) }

// TrustedPEM returns the release keys that an image must trust: the set's own, and during a rotation also the other.
func (s *Set) TrustedPEM() (text []byte) {
	for _, der := range s.trusted(Release) {
		text = append(text, encode(publicBlock, der)...)
	}
	return text
}

// Signers returns the keys of the releases that the set signs.
func (s *Set) Signers() images.Signers {
	signers := images.Signers{SecureBoot: s.keys[DB].id(), Release: s.keys[Release].id()}
	for _, der := range s.trusted(Release) {
		signers.Trusts = append(signers.Trusts, images.DigestOf(der))
	}
	if s.Policy() != nil {
		signers.Policy = string(encode(publicBlock, s.keys[Policy].der))
	}
	return signers
}

// Owner returns the SignatureOwner GUID of the certificates that this set enrolls.
func (s *Set) Owner() string { return s.owner }

// Certificate returns the certificate of PK, KEK or DB; nil for any other name.
func (s *Set) Certificate(use string) *x509.Certificate { return s.keys[use].cert }

// ReadCertificate reads a PEM certificate, such as db.crt of a set.
func ReadCertificate(path string) (*x509.Certificate, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read certificate: %w", err)
	}
	der, err := decode(text, "CERTIFICATE")
	if err != nil {
		return nil, fmt.Errorf("cannot read certificate %s: %w", path, err)
	}
	return x509.ParseCertificate(der)
}

func loadPrivate(path string) (crypto.Signer, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.Mode().Perm()&0o077 != 0 {
		return nil, fmt.Errorf("cannot use %s: mode %#o lets others read it; run chmod 600", path, info.Mode().Perm())
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	der, err := decode(text, privateBlock)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("cannot use %s: it cannot sign", path)
	}
	return signer, nil
}

func selfSign(key crypto.Signer, commonName string) ([]byte, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 126))
	if err != nil {
		return nil, err
	}
	now := time.Now().UTC().Truncate(time.Second)
	template := &x509.Certificate{
		SerialNumber:          serial.Add(serial, big.NewInt(1)),
		Subject:               pkix.Name{CommonName: commonName},
		NotBefore:             now.Add(-24 * time.Hour), // a builder's clock may be ahead of a verifier's
		NotAfter:              now.Add(validity),
		BasicConstraintsValid: true,
		IsCA:                  true,
		KeyUsage:              x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	return x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
}

func marshalPrivate(key any) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("cannot encode private key: %w", err)
	}
	return encode(privateBlock, der), nil
}

func marshalPublic(key any) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return nil, fmt.Errorf("cannot encode public key: %w", err)
	}
	return encode(publicBlock, der), nil
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func decode(text []byte, kind string) ([]byte, error) {
	block, rest := pem.Decode(text)
	if block == nil || block.Type != kind {
		return nil, fmt.Errorf("want one PEM block %q", kind)
	}
	if len(bytes.TrimSpace(rest)) > 0 {
		return nil, fmt.Errorf("want one PEM block %q and nothing after it", kind)
	}
	return block.Bytes, nil
}

// writeNew writes a file that must not exist, durably.
func writeNew(path string, data []byte, mode fs.FileMode) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.Sync()
}

func syncDir(dir string) (err error) {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	return d.Sync()
}

// newGUID returns a random (version 4) GUID in text form.
func newGUID() (string, error) {
	var b [16]byte
	if _, err := rand.Read(b[:]); err != nil {
		return "", fmt.Errorf("cannot generate owner GUID: %w", err)
	}
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[0:4], b[4:6], b[6:8], b[8:10], b[10:]), nil
}

func isGUID(s string) bool {
	if len(s) != 36 {
		return false
	}
	for i, c := range []byte(s) {
		dash := i == 8 || i == 13 || i == 18 || i == 23
		digit := c >= '0' && c <= '9' || c >= 'a' && c <= 'f'
		if dash != (c == '-') || !dash && !digit {
			return false
		}
	}
	return true
}
