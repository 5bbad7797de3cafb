package kit_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/backup/kit"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/appliance/trust/seal"
	"roost/images"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// site has a root key, a controller, and the content of a kit.
type site struct {
	key        *ecdsa.PrivateKey
	controller *trust.Authority
	kit        kit.Kit
}

func newSite(name string) *site {
	now := time.Date(2027, 1, 5, 2, 0, 0, 0, time.UTC)
	key := must(certificate.NewKey())
	own := must(certificate.NewKey())
	root := must(trust.NewRoot(name, key, now))
	chain := must(root.Intermediate(own.Public(), "host", now))
	share := &spec.SMBShare{Server: "nas", Share: "backups", Path: "data", Username: "roost", Password: "of-the-share"}
	controller := must(trust.OpenAuthority([]byte(chain+root.RootPEM()), own))
	return &site{
		key: key, controller: controller,
		kit: kit.Kit{
			Schema: 1, Created: now, Site: trust.SiteFile{Name: name, Root: root.RootPEM()},
			Backup: spec.BackupTarget{SMB: share, Data: &spec.DataBackup{SMB: share}}, Password: "of-the-repository",
			Signers: []images.Digest{controller.Fingerprint()},
		},
	}
}

func TestRootKeyOpensKit(t *testing.T) {
	s := newSite("harbour")
	file := must(s.kit.Seal(s.controller))
	mailed := append([]byte("Keep this.\r\n"), bytes.ReplaceAll(file, []byte("\n"), []byte("\r\n"))...)
	spaces := bytes.ReplaceAll(file, []byte("\n"), []byte(" "))
	collapsed := bytes.Join(bytes.Fields(file), []byte(" "))
	for _, text := range [][]byte{file, mailed, spaces, collapsed} {
		if got, err := kit.Open(text, s.key); err != nil || !reflect.DeepEqual(*got, s.kit) {
			t.Errorf("got %+v, %v; want %+v", got, err, s.kit)
		}
	}
	block, _ := pem.Decode(file)
	if bytes.Contains(file, []byte("of-the-")) || bytes.Contains(block.Bytes, []byte("of-the-")) {
		t.Error("the file shows a password")
	}
	want := kit.Label{
		Site: "harbour", Root: trust.Fingerprint(s.key.Public()), Target: "smb://nas/backups/data",
		Created: s.kit.Created,
	}
	if got, err := kit.ReadLabel(file); err != nil || *got != want {
		t.Errorf("got the label %+v, %v; want %+v", got, err, want)
	}
}

// forge seals a kit for the root key of s, as anybody can, with the signature of another CA.
func (s *site) forge(k kit.Kit, by *trust.Authority) []byte {
	document := must(json.Marshal(k))
	text := must(json.Marshal(map[string]any{
		"kit": json.RawMessage(document), "signature": must(by.Sign("recovery kit", document)),
	}))
	sealed := must(seal.For("recovery kit", text, s.key.Public()))
	return pem.EncodeToMemory(&pem.Block{Type: "ROOST RECOVERY KIT", Bytes: sealed})
}

// imitateRoot returns a certificate with the name and the key of the root, which another key has signed.
func (s *site) imitateRoot() string {
	root := must(certificate.ParseChain([]byte(s.kit.Site.Root)))[0]
	other := must(certificate.NewKey())
	issuer := *root
	issuer.PublicKey = other.Public()
	der := must(x509.CreateCertificate(rand.Reader, root, &issuer, s.key.Public(), other))
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestOpenRefuses(t *testing.T) {
	s := newSite("harbour")
	other := newSite("lyon")
	file := must(s.kit.Seal(s.controller))
	key := must(trust.EncodeKey(s.key))
	block, _ := pem.Decode(file)
	block.Bytes[100] ^= 1
	newer := s.kit
	newer.Schema = 2
	altered := s.kit
	altered.Site.Root = s.imitateRoot()
	for name, c := range map[string]struct {
		file []byte
		want string
	}{
		"another site's":     {must(other.kit.Seal(other.controller)), `root key of the site "lyon"`},
		"truncated":          {file[:len(file)/2], "damaged; use another copy, or move it away"},
		"modified":           {pem.EncodeToMemory(block), "damaged"},
		"foreign signature":  {s.forge(s.kit, other.controller), "has not created it"},
		"foreign root":       {s.forge(other.kit, other.controller), "has not created it"},
		"imitated root":      {s.forge(altered, s.controller), "has not created it"},
		"newer":              {s.forge(newer, s.controller), "newer release"},
		"followed by a key":  {append(bytes.Clone(file), key...), "file of its own"},
		"a key":              {key, "not a recovery kit"},
		"site configuration": {[]byte("backup: {}\n"), "not a recovery kit"},
	} {
		_, err := kit.Open(c.file, s.key)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		if errors.Is(err, kit.ErrNotKit) != (c.want == "not a recovery kit") {
			t.Errorf("%s: %v has the wrong kind", name, err)
		}
	}
}

func FuzzOpen(f *testing.F) {
	s := newSite("harbour")
	f.Add(must(s.kit.Seal(s.controller)))
	f.Add([]byte("-----BEGIN ROOST RECOVERY KIT-----\n-----END ROOST RECOVERY KIT-----\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if got, err := kit.Open(file, s.key); err == nil && !reflect.DeepEqual(*got, s.kit) {
			t.Errorf("it accepts %+v", got)
		}
	})
}
