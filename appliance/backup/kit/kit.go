// Package kit defines the recovery kit: the one file that a restore needs besides the site's root key.
//
// The file is a PEM block, so it survives a password manager, an email and a printer. Its headers name the site, the
// time and the location of the backups. Its content is a [Kit] in JSON, signed by a controller and then sealed for the
// root key.
//
// Promises:
//   - Only the root key opens it, and no other file is needed to verify it.
//   - Only a controller of the site can create one that [Open] accepts. Sealing alone would not prove that, because the
//     root's public key is no secret.
//   - It stays valid until the target or its credentials change. Neither later backups nor other controllers
//     outdate it. Once its own controller has left, an export asks first, and the site requests a new one.
//
// A controller that has left the site can still sign a kit, with any date, so nothing distinguishes an old kit from
// a forged one. A restore of the site therefore uses a kit only to find a backup. It verifies the signer of that
// backup, and takes everything that it installs from there.
//
// Rejected: pinning the repository by the digest of its format, which does not exist before the first backup. Its
// password authenticates all of its content, even if an earlier release wrote it and it has no signature.
package kit

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/backup/provenance"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/appliance/trust/seal"
	"roost/images"
)

// frozen: part of the format
const (
	blockType = "ROOST RECOVERY KIT"
	purpose   = "recovery kit" // purpose of the signature and of the seal
	schema    = 1

	siteHeader    = "Site"
	rootHeader    = "Root"
	targetHeader  = "Target"
	createdHeader = "Created"
)

// MaxSize limits the bytes that a reader of a kit needs to read.
const MaxSize = 4 << 20

// ErrNotKit reports that a file is of another kind.
var ErrNotKit = errors.New("it is not a recovery kit; roost backup kit writes one")

// Kit is the content of a recovery kit.
type Kit struct {
	Schema  int       `json:"schema"` // set by [Kit.Seal]
	Created time.Time `json:"created"`

	// Site is the site.yaml of the site at that time, with the controller that created the kit as the first one. A
	// restore prefers the controller that the backup describes.
	Site trust.SiteFile `json:"site"`
	// Retired lists the CAs of the controllers that had left the site by then.
	Retired []images.Digest `json:"retired,omitempty"`

	// Backup is the section backup of the site's configuration, with the passwords of its targets.
	Backup spec.BackupTarget `json:"backup"`
	// Password opens the repository at Backup.Data. A repository that it does not open is not the site's. It is empty
	// if the site has no backups of data.
	Password string `json:"password,omitempty"`

	// Signers lists the CA that has signed the kit, and its issuers. [Open] sets it.
	Signers []images.Digest `json:"-"`
}

// signed is the text that is sealed.
type signed struct {
	Kit       json.RawMessage `json:"kit"`
	Signature trust.Signature `json:"signature"`
}

// Label is what a kit shows without the root key. Nothing authenticates it.
type Label struct {
	Site    string        // name
	Root    images.Digest // fingerprint of the root key
	Target  string        // location of the backups of data, or else of the site's
	Created time.Time
}

// Seal returns the file of a kit, signed by a CA of its site.
func (k Kit) Seal(by *trust.Authority) ([]byte, error) {
	k.Schema = schema
	document, err := json.Marshal(k)
	if err != nil {
		return nil, fmt.Errorf("cannot create the recovery kit: %w", err)
	}
	signature, err := by.Sign(purpose, document)
	if err != nil {
		return nil, err
	}
	text, _ := json.Marshal(signed{Kit: document, Signature: *signature}) // these types always encode
	sealed, err := seal.For(purpose, text, by.Root().PublicKey)
	if err != nil {
		return nil, err
	}
	headers := map[string]string{
		siteHeader:    k.Site.Name,
		rootHeader:    string(trust.Fingerprint(by.Root().PublicKey)),
		targetHeader:  strings.ReplaceAll(cmp.Or(k.Backup.Data.Target(), &k.Backup).Place(), "\n", " "),
		createdHeader: k.Created.UTC().Format(time.RFC3339),
	}
	return pem.EncodeToMemory(&pem.Block{Type: blockType, Headers: headers, Bytes: sealed}), nil
}

// ReadLabel returns the label of a kit. For a file of another kind, its error is [ErrNotKit].
func ReadLabel(file []byte) (*Label, error) {
	label, _, err := decode(file)
	return label, err
}

// IsAlone reports whether a file has no text before or after its kit.
func IsAlone(file []byte) bool {
	block, rest := pem.Decode(file)
	return block != nil && len(bytes.TrimSpace(rest)) == 0 && bytes.Count(file, []byte("-----BEGIN ")) == 1 &&
		bytes.HasPrefix(bytes.TrimSpace(file), []byte("-----BEGIN "+blockType))
}

// Open decrypts a kit with the root key of its site, and verifies it. For a file of another kind, its error wraps
// [ErrNotKit].
func Open(file []byte, root *ecdsa.PrivateKey) (*Kit, error) {
	k, err := open(file, root)
	if err != nil {
		return nil, fmt.Errorf("cannot open the recovery kit: %w", err)
	}
	return k, nil
}

func open(file []byte, root *ecdsa.PrivateKey) (*Kit, error) {
	label, sealed, err := decode(file)
	if err != nil {
		return nil, err
	}
	text, err := seal.Open(purpose, sealed, root)
	if err != nil && label.Root != trust.Fingerprint(root.Public()) {
		return nil, fmt.Errorf("it needs the root key of the site %.64q, and this is another key", label.Site)
	}
	var s signed
	if err != nil || json.Unmarshal(text, &s) != nil {
		return nil, errDamaged
	}
	var version struct{ Schema int }
	if json.Unmarshal(s.Kit, &version) == nil && version.Schema > schema {
		return nil, errors.New("a newer release has created it; use the roost of that release")
	}
	k := &Kit{}
	if json.Unmarshal(s.Kit, k) != nil || spec.CheckName(k.Site.Name) != nil {
		return nil, errDamaged
	}
	if err := s.Signature.VerifyWithKey(purpose, s.Kit, k.Site.Root, &root.PublicKey); err != nil {
		return nil, fmt.Errorf("the site has not created it: %w; use another copy", err)
	}
	if !isSelfSigned(k.Site.Root) {
		return nil, errors.New("the site has not created it: its root certificate is an imitation; use another copy")
	}
	k.Signers = provenance.Signers(s.Signature)
	return k, nil
}

var errDamaged = errors.New("it is damaged; use another copy, or move it away and write a new one with " +
	"roost backup kit")

// oneLine matches a kit whose line breaks have become spaces, as in a password manager's field for one line.
var oneLine = regexp.MustCompile(`(-----BEGIN ` + blockType + `-----) +(Created: \S+) +(Root: \S+) +(Site: \S+) +` +
	`(Target: .*?) +((?:[A-Za-z0-9+/]{64} +)*[A-Za-z0-9+/=]+) +(-----END )`)

func decode(file []byte) (*Label, []byte, error) {
	file = oneLine.ReplaceAll(file, []byte("$1\n$2\n$3\n$4\n$5\n\n$6\n$7"))
	block, rest := pem.Decode(file)
	switch {
	case block == nil && bytes.Contains(file, []byte("-----BEGIN "+blockType)):
		return nil, nil, errDamaged
	case block == nil || block.Type != blockType:
		return nil, nil, ErrNotKit
	case bytes.Contains(rest, []byte("-----BEGIN ")): // it may be a key, which nothing must overwrite
		return nil, nil, errors.New("the file has further PEM blocks; keep the recovery kit in a file of its own")
	}
	created, _ := time.Parse(time.RFC3339, block.Headers[createdHeader]) // zero if it is missing
	return &Label{
		Site: block.Headers[siteHeader], Root: images.Digest(block.Headers[rootHeader]),
		Target: block.Headers[targetHeader], Created: created,
	}, block.Bytes, nil
}

// isSelfSigned reports whether the root key has made a root certificate. Anybody can put the public key into another
// one, which a restore would install, and which has another fingerprint than the site's at its hub.
func isSelfSigned(root string) bool {
	chain, err := certificate.ParseChain([]byte(root))
	return err == nil && len(chain) == 1 && chain[0].CheckSignatureFrom(chain[0]) == nil
}
