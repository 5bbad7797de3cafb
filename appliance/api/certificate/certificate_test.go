package certificate

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"strings"
	"testing"
	"time"
)

// authority makes a root.
func authority(t testing.TB, name string, now time.Time) Issuer {
	t.Helper()
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign,
	}
	cert, err := Issuer{Key: key}.Sign(root, key.Public(), now, RootLifetime)
	if err != nil {
		t.Fatal(err)
	}
	return Issuer{cert, key}
}

// TestUsable tells certificates that serve from those that are to be renewed.
func TestUsable(t *testing.T) {
	now := time.Now()
	site := authority(t, "one", now)
	other := authority(t, "other", now)
	key, request, err := NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	another, _, err := NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	public, err := RequestedKey(request)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := site.Sign(&x509.Certificate{IPAddresses: []net.IP{net.IPv4(10, 0, 0, 2)}}, public, now, LeafLifetime)
	if err != nil {
		t.Fatal(err)
	}
	chain := Encode(leaf)
	root := Encode(site.Certificate)
	for name, test := range map[string]struct {
		chain, root string
		key         []byte
		address     string
		now         time.Time
		says        string // empty: it serves
	}{
		"good":                {chain, root, key, "10.0.0.2", now, ""},
		"for any address":     {chain, root, key, "", now, ""},
		"clock behind":        {chain, root, key, "10.0.0.2", now.AddDate(-1, 0, 0), ""},
		"none":                {"", root, nil, "10.0.0.2", now, "no certificate yet"},
		"another's key":       {chain, root, another, "10.0.0.2", now, "private key does not match"},
		"another site's":      {chain, Encode(other.Certificate), key, "10.0.0.2", now, "unknown authority"},
		"another address":     {chain, root, key, "10.0.0.3", now, "10.0.0.3"},
		"in its last third":   {chain, root, key, "10.0.0.2", now.AddDate(0, 0, 61), "must be renewed"},
		"after its end":       {chain, root, key, "10.0.0.2", now.AddDate(1, 0, 0), "must be renewed"},
		"without authority":   {chain, "", key, "10.0.0.2", now, "unknown authority"},
		"authority not a PEM": {chain, "x", key, "10.0.0.2", now, "authority's certificate"},
	} {
		err := Usable([]byte(test.chain), test.key, []byte(test.root), test.address, test.now)
		if test.says == "" && err != nil ||
			test.says != "" && (err == nil || !strings.Contains(err.Error(), test.says)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzParseChain(f *testing.F) {
	root := Encode(authority(f, "lab", time.Unix(1700000000, 0)).Certificate)
	f.Add([]byte(root))
	f.Add([]byte(root + root))
	f.Add([]byte("-----BEGIN CERTIFICATE-----\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		certs, err := ParseChain(text)
		if err == nil && Encode(certs...) == "" && len(certs) > 0 {
			t.Error("a chain that encodes to nothing")
		}
	})
}

func FuzzParseRequest(f *testing.F) {
	_, request, err := NewRequest()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(request)
	f.Add("-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n")
	f.Fuzz(func(t *testing.T, text string) {
		if key, err := RequestedKey(text); (key == nil) == (err == nil) {
			t.Errorf("key %v, error %v", key, err)
		}
	})
}
