package keys

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"roost/images"
)

// Suffixes of the two files that can provide a private key.
const (
	keySuffix     = ".key"
	commandSuffix = ".command"
)

// pair is one key of a set.
type pair struct {
	signer crypto.Signer
	cert   *x509.Certificate // only for Secure Boot
	der    []byte            // the certificate, or else the public key
}

func (p pair) id() images.Digest { return images.DigestOf(p.der) }

func hasCertificate(use string) bool { return use != Release && use != Policy }

// publicFile returns the name and the PEM type of a key's public file.
func publicFile(use string) (name, block string) {
	if hasCertificate(use) {
		return use + ".crt", certBlock
	}
	return use + ".pub", publicBlock
}

// generate returns the files of a new key, or of the key that a signing command has for this use.
func generate(use, owner, command string) (_ []file, err error) {
	var signer crypto.Signer
	switch {
	case command != "":
		signer, err = discover(use, command)
	case use == Release:
		signer, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	default:
		signer, err = rsa.GenerateKey(rand.Reader, rsaBits)
	}
	if err != nil {
		return nil, err
	}
	private := file{use + commandSuffix, []byte(command + "\n"), 0o600}
	if command == "" {
		private.name = use + keySuffix
		private.data, err = marshalPrivate(signer)
		if err != nil {
			return nil, err
		}
	}
	der, err := x509.MarshalPKIXPublicKey(signer.Public())
	if err == nil && hasCertificate(use) {
		der, err = selfSign(signer, owner+" "+use)
	}
	name, block := publicFile(use)
	return []file{private, {name, encode(block, der), 0o644}}, err
}

// load reads one key. The private keys of PK and KEK may be missing.
func load(dir, use string) (pair, error) {
	base := filepath.Join(dir, use)
	signer, err := loadPrivate(base + keySuffix)
	if err == nil {
		return loadWithPrivate(dir, use, signer)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return pair{}, err
	}
	command, failed := readCommand(base + commandSuffix)
	switch {
	case failed == nil:
	case !errors.Is(failed, fs.ErrNotExist):
		return pair{}, failed
	case use != PK && use != KEK:
		return pair{}, err
	}
	p, err := loadPublic(dir, use)
	if err == nil && command != "" {
		p.signer = &external{use: use, command: command, public: p.signer.Public(), signed: map[string][]byte{}}
	}
	return p, err
}

func loadWithPrivate(dir, use string, signer crypto.Signer) (p pair, err error) {
	base := filepath.Join(dir, use)
	if exists(base + commandSuffix) {
		return p, fmt.Errorf("both %s.key and %[1]s.command exist; move one away", base)
	}
	if err := checkType(use, signer.Public()); err != nil {
		return p, fmt.Errorf("cannot use %s.key: %w", base, err)
	}
	if !hasCertificate(use) {
		p.der, err = x509.MarshalPKIXPublicKey(signer.Public())
	} else {
		p, err = loadPublic(dir, use)
		if err == nil && !signer.Public().(*rsa.PublicKey).Equal(p.cert.PublicKey) {
			err = fmt.Errorf("cannot use %s.crt: it does not match %[1]s.key", base)
		}
	}
	p.signer = signer
	return p, err
}

// loadPublic reads the public file of a key. The result cannot sign.
func loadPublic(dir, use string) (p pair, err error) {
	name, block := publicFile(use)
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return p, err
	}
	var public crypto.PublicKey
	p.der, err = decode(text, block)
	switch {
	case err != nil:
	case !hasCertificate(use):
		public, err = x509.ParsePKIXPublicKey(p.der)
	default:
		p.cert, err = x509.ParseCertificate(p.der)
		if err == nil {
			public = p.cert.PublicKey
		}
	}
	if err == nil {
		err = checkType(use, public)
	}
	if err != nil {
		return p, fmt.Errorf("cannot use %s: %w", filepath.Join(dir, name), err)
	}
	p.signer = offline{public, filepath.Join(dir, use)}
	return p, nil
}

func checkType(use string, public crypto.PublicKey) error {
	curve, _ := public.(*ecdsa.PublicKey)
	modulus, _ := public.(*rsa.PublicKey)
	switch {
	case use == Release && (curve == nil || curve.Curve != elliptic.P256()):
		return errors.New("it is not an ECDSA P-256 key")
	case use == Policy && (modulus == nil || modulus.N.BitLen() != rsaBits):
		return errors.New("it is not an RSA-2048 key, so TPMs would refuse it")
	case use != Release && modulus == nil:
		return errors.New("it is not an RSA key, so firmware would refuse it")
	}
	return nil
}

// filesOf returns the names of the files that a key can have.
func filesOf(use string) []string {
	public, _ := publicFile(use)
	return []string{use + keySuffix, use + commandSuffix, public}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// offline is a key whose private part is stored elsewhere.
type offline struct {
	public crypto.PublicKey
	base   string
}

func (o offline) Public() crypto.PublicKey { return o.public }

func (o offline) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) {
	return nil, fmt.Errorf("the private key is offline; restore %s.key or %[1]s.command for this step", o.base)
}

func sameKey(a, b pair) bool {
	return a.signer.Public().(interface{ Equal(crypto.PublicKey) bool }).Equal(b.signer.Public())
}
