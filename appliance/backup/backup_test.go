package backup

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"io"
	"strings"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/trust"
)

var day = time.Date(2026, 12, 20, 16, 0, 0, 0, time.UTC)

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// site is a root, and the authority of a controller below it.
type site struct {
	rootKey    *ecdsa.PrivateKey
	root       *trust.Authority
	controller *trust.Authority
	node       *ecdsa.PrivateKey
}

func newSite(t testing.TB, name string) *site {
	t.Helper()
	s := &site{rootKey: newKey(t), node: newKey(t)}
	var err error
	s.root, err = trust.NewRoot(name, s.rootKey, day)
	if err != nil {
		t.Fatal(err)
	}
	key := newKey(t)
	chain, err := s.root.Intermediate(key.Public(), "c", day)
	if err != nil {
		t.Fatal(err)
	}
	s.controller, err = trust.OpenAuthority([]byte(chain+s.root.RootPEM()), key)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const secret = "the password of the registry"

func (s *site) backup(t testing.TB) []byte {
	t.Helper()
	var out bytes.Buffer
	m := &Manifest{Site: s.root.Site(), Host: "controller-0", Time: day}
	err := Write(&out, m, s.controller, []crypto.PublicKey{s.node.Public()}, func(w io.Writer, m *Manifest) error {
		m.Revision = 7
		m.Engine = "3.7.3"
		_, err := io.WriteString(w, strings.Repeat(secret, 100))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func (s *site) open(file []byte) (*Backup, error) {
	return Open(bytes.NewReader(file), int64(len(file)), s.root.Root())
}

// content returns the snapshot as the holder of a key reads it.
func content(b *Backup, own *ecdsa.PrivateKey) (string, error) {
	key, err := b.Unlock(own)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	err = b.Snapshot(&out, key)
	return out.String(), err
}

func TestBackup(t *testing.T) {
	s := newSite(t, "one")
	file := s.backup(t)
	if bytes.Contains(file, []byte(secret)) {
		t.Error("the file shows what is in the store")
	}
	b, err := s.open(file)
	if err != nil {
		t.Fatal(err)
	}
	if b.Revision != 7 || b.Engine != "3.7.3" || !b.Time.Equal(day) || b.Site != "one" {
		t.Errorf("manifest %+v", b.Manifest)
	}
	for who, key := range map[string]*ecdsa.PrivateKey{"root key": s.rootKey, "controller": s.node} {
		if text, err := content(b, key); err != nil || text != strings.Repeat(secret, 100) {
			t.Errorf("%s: %d bytes, %v", who, len(text), err)
		}
	}
	if _, err := content(b, newKey(t)); err == nil || !strings.Contains(err.Error(), "--root-key") {
		t.Errorf("a stranger: %v", err)
	}
}

// TestPass gives a backup to a controller that is yet to be, as a seed does.
func TestPass(t *testing.T) {
	s := newSite(t, "one")
	next := newKey(t)
	b, err := s.open(s.backup(t))
	if err != nil {
		t.Fatal(err)
	}
	key, err := b.Unlock(s.rootKey)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := b.AddRecipient(&out, key, s.root, next.Public()); err != nil {
		t.Fatal(err)
	}
	b, err = s.open(out.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if text, err := content(b, next); err != nil || !strings.HasPrefix(text, secret) {
		t.Errorf("the next controller reads %d bytes, %v", len(text), err)
	}
}

func TestRefuse(t *testing.T) {
	s := newSite(t, "one")
	file := s.backup(t)
	other := newSite(t, "two")
	for _, test := range []struct {
		name string
		file []byte
		want string
	}{
		{"empty", nil, "truncated"},
		{"cut short", file[:len(file)-1], "truncated"},
		{"cut in half", file[:len(file)/2], "truncated"},
		{"no backup", []byte(strings.Repeat("no backup\n", 100)), "not a site backup"},
		{"of another site", other.backup(t), "it belongs to another site: two"},
		{"of a newer release", bytes.Replace(file, []byte(`"level": 1`), []byte(`"level": 9`), 1), "damaged"},
	} {
		if _, err := s.open(test.file); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %s", test.name, err, test.want)
		}
	}
	_, err := parseManifest([]byte(`{"schema":1,"level":9}`))
	if err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("of a newer release: %v", err)
	}
}

// TestFlippedBit changes each byte of a file in turn: it is refused, or means the same.
func TestFlippedBit(t *testing.T) {
	s := newSite(t, "one")
	file := s.backup(t)
	whole, err := s.open(file)
	if err != nil {
		t.Fatal(err)
	}
	refused := 0
	for i := range file {
		file[i] ^= 4
		b, err := s.open(file)
		if err != nil {
			refused++
			file[i] ^= 4
			continue
		}
		text, err := content(b, s.node)
		if err != nil || len(text) != 100*len(secret) || b.Digest != whole.Digest {
			t.Errorf("byte %d: accepted, and then %d bytes, %v", i, len(text), err)
		}
		file[i] ^= 4
	}
	if refused < int(whole.Size) {
		t.Errorf("%d of %d changes were seen", refused, len(file))
	}
}

func FuzzOpen(f *testing.F) {
	s := newSite(f, "one")
	f.Add(s.backup(f))
	f.Add([]byte("PK\x05\x06" + strings.Repeat("\x00", 18)))
	f.Fuzz(func(t *testing.T, file []byte) {
		b, err := s.open(file)
		if err != nil {
			return
		}
		if text, err := content(b, s.node); err != nil || !strings.HasPrefix(text, secret) {
			t.Errorf("a file that was checked holds %d bytes, %v", len(text), err)
		}
	})
}
