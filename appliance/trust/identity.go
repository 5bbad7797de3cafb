package trust

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/images"
)

// Key holds the secrets of an enrolling machine, in RAM only: its node key, the CA key that it would need as a
// controller, and the nonce of this boot.
type Key struct {
	Node      *ecdsa.PrivateKey
	Authority *ecdsa.PrivateKey
	Nonce     string
	self      tls.Certificate
}

// NewKey generates the keys of a machine that is not part of a site.
func NewKey(now time.Time) (*Key, error) {
	node, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	authority, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	nonce := make([]byte, 32)
	rand.Read(nonce) // never fails
	key := &Key{Node: node, Authority: authority, Nonce: hex.EncodeToString(nonce)}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: Fingerprint(node.Public()).Hex()},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(leafLifetime),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, node.Public(), node)
	if err != nil {
		return nil, fmt.Errorf("cannot generate key: %w", err)
	}
	key.self = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: node}
	return key, nil
}

// Fingerprint returns the fingerprint of the node key.
func (k *Key) Fingerprint() images.Digest { return Fingerprint(k.Node.Public()) }

// Certificate is the self-signed certificate that proves possession of the key while enrolling.
func (k *Key) Certificate() (*tls.Certificate, error) { return &k.self, nil }

// Requests adds the certificate requests, the nonce and the proof to an enrollment.
func (k *Key) Requests(e *api.Enrollment) (err error) {
	e.Schema = 1
	e.Nonce = k.Nonce
	e.Request, err = certificate.Request(k.Node)
	if err != nil {
		return err
	}
	e.Authority, err = certificate.Request(k.Authority)
	if err != nil {
		return err
	}
	e.Proof, err = k.Node.Sign(rand.Reader, statement(authorityRequest, []byte(e.Authority)), crypto.SHA256)
	return err
}

// Identity is the keys and assignment of an installed host. It is stored on the state partition and shared by both
// slots.
type Identity struct {
	Assignment *api.Assignment
	Node       *ecdsa.PrivateKey
	Chain      string            // PEM of the node's certificate, without the root
	Authority  *ecdsa.PrivateKey // key on controllers, else nil

	mu sync.Mutex // guards Chain once the identity is in use
}

// Dir is the directory of an identity, as implemented by package durable. Only root can read its files.
type Dir interface {
	Read(name string) ([]byte, error)
	Write(name string, b []byte) error
}

// The files of an identity. host-id is written last: without it there is no identity.
const (
	fileHost       = "host-id"
	fileNodeKey    = "node.key"
	fileNodeCert   = "node.crt"
	fileCA         = "ca.crt"
	fileCAKey      = "authority.key"
	fileMachine    = "machine-id"
	fileHostname   = "hostname" // the initrd installs it and machine-id before systemd starts
	fileAssignment = "assignment.json"
	fileSSH        = "ssh_host_ed25519_key"
)

// Save writes a new identity. It can be repeated after a crash.
func (k *Key) Save(dir Dir, a *api.Assignment) error {
	nodeKey, err := EncodeKey(k.Node)
	if err != nil {
		return err
	}
	document, err := json.MarshalIndent(a, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot save identity: %w", err)
	}
	private, public, err := sshKey(a.Name)
	if err != nil {
		return err
	}
	machine := strings.ReplaceAll(a.Host, "-", "") + "\n"
	type file struct {
		name    string
		content []byte
	}
	files := []file{
		{fileNodeKey, nodeKey},
		{fileNodeCert, []byte(a.Certificate)},
		{fileCA, []byte(authorityOf(a) + a.Root)},
		{fileAssignment, document},
		{fileMachine, []byte(machine)},
		{fileHostname, []byte(a.Name + "\n")},
		{fileSSH, private},
		{fileSSH + ".pub", public},
	}
	if authorityOf(a) != "" {
		authority, err := EncodeKey(k.Authority)
		if err != nil {
			return err
		}
		files = append(files, file{fileCAKey, authority})
	}
	for _, file := range files {
		if err := dir.Write(file.name, file.content); err != nil {
			return fmt.Errorf("cannot save identity: %w", err)
		}
	}
	if err := dir.Write(fileHost, []byte(a.Host+"\n")); err != nil {
		return fmt.Errorf("cannot save identity: %w", err)
	}
	return nil
}

// LoadIdentity reads the identity in dir; without one it returns nil and no error.
func LoadIdentity(dir Dir) (*Identity, error) {
	host, err := dir.Read(fileHost)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot load identity: %w", err)
	}
	document, err := dir.Read(fileAssignment)
	if err != nil {
		return nil, fmt.Errorf("cannot load identity: %w", err)
	}
	id := &Identity{Assignment: &api.Assignment{}}
	if err := json.Unmarshal(document, id.Assignment); err != nil {
		return nil, fmt.Errorf("cannot load identity: %w", err)
	}
	if strings.TrimSpace(string(host)) != id.Assignment.Host {
		return nil, fmt.Errorf("cannot load identity: host-id is %q, the assignment has %q", host, id.Assignment.Host)
	}
	chain, err := dir.Read(fileNodeCert)
	if err != nil {
		return nil, fmt.Errorf("cannot load identity: %w", err)
	}
	id.Chain = string(chain)
	id.Node, err = readKey(dir, fileNodeKey)
	if err != nil {
		return nil, err
	}
	if authorityOf(id.Assignment) != "" {
		id.Authority, err = readKey(dir, fileCAKey)
	}
	return id, err
}

// Certificate returns the node's certificate for a TLS handshake.
func (id *Identity) Certificate() (*tls.Certificate, error) {
	id.mu.Lock()
	chain := id.Chain
	id.mu.Unlock()
	certs, err := certificate.ParseChain([]byte(chain))
	if err != nil || len(certs) == 0 {
		return nil, fmt.Errorf("cannot use certificate of host: %w", err)
	}
	out := &tls.Certificate{PrivateKey: id.Node, Leaf: certs[0]}
	for _, c := range certs {
		out.Certificate = append(out.Certificate, c.Raw)
	}
	return out, nil
}

// Request returns a certificate request for a renewal with the same key.
func (id *Identity) Request() (string, error) { return certificate.Request(id.Node) }

// Renew checks a renewed chain and stores it.
func (id *Identity) Renew(dir Dir, chain string) error {
	certs, err := certificate.ParseChain([]byte(chain))
	if err != nil || len(certs) == 0 {
		return errors.New("cannot renew certificate: the response contains none")
	}
	if Fingerprint(certs[0].PublicKey) != Fingerprint(id.Node.Public()) {
		return errors.New("cannot renew certificate: the response is for another key")
	}
	if err := dir.Write(fileNodeCert, []byte(chain)); err != nil {
		return fmt.Errorf("cannot renew certificate: %w", err)
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	id.Chain = chain
	return nil
}

// Rename changes the host name that the next boot starts with.
func (id *Identity) Rename(dir Dir, hostname string) error {
	if err := dir.Write(fileHostname, []byte(hostname+"\n")); err != nil {
		return fmt.Errorf("cannot rename host: %w", err)
	}
	return nil
}

// OpenAuthority returns the authority of a controller.
func (id *Identity) OpenAuthority() (*Authority, error) {
	if id.Authority == nil {
		return nil, fmt.Errorf("cannot open authority: host %s is not a controller", id.Assignment.Name)
	}
	return OpenAuthority([]byte(authorityOf(id.Assignment)+id.Assignment.Root), id.Authority)
}

// authorityOf returns the certificate of a controller's authority, PEM; empty for other hosts.
func authorityOf(a *api.Assignment) string { return cmp.Or(a.Authority, a.JoinAuthority) }

// EncodeKey writes a private key in PEM (PKCS #8), for [ParseKey].
func EncodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("cannot encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

func readKey(dir Dir, name string) (*ecdsa.PrivateKey, error) {
	b, err := dir.Read(name)
	if err != nil {
		return nil, fmt.Errorf("cannot load identity: %w", err)
	}
	return ParseKey(b)
}

// ParseKey parses a PEM private key as written by [EncodeKey].
func ParseKey(text []byte) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("cannot read key: not PEM")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("cannot read key: %w", err)
	}
	private, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, errors.New("cannot read key: not an ECDSA key")
	}
	return private, nil
}

// ParseRootKey parses the root key of a site. Its error helps a user who named the wrong file.
func ParseRootKey(text []byte) (*ecdsa.PrivateKey, error) {
	key, err := ParseKey(text)
	if err == nil {
		return key, nil
	}
	reason := "it is not a root key"
	_, _, _, _, notPublic := ssh.ParseAuthorizedKey(text)
	if notPublic == nil || strings.Contains(string(text), "OPENSSH PRIVATE KEY") {
		reason = "it is an SSH key, not a root key"
	}
	return nil, errors.New(reason + "; use the root.key that roost site init made")
}

// sshKey generates the host key of the machine's SSH server in OpenSSH format.
func sshKey(comment string) (private, public []byte, err error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot generate SSH host key: %w", err)
	}
	block, err := ssh.MarshalPrivateKey(key, comment)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot generate SSH host key: %w", err)
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot generate SSH host key: %w", err)
	}
	return pem.EncodeToMemory(block), ssh.MarshalAuthorizedKey(signer.PublicKey()), nil
}
