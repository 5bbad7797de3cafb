package certificate

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"
)

// TestPair: the error for a certificate that browsers would refuse explains what to fix.
func TestPair(t *testing.T) {
	now := time.Now()
	root := authority(t, "root", now)
	between := authority(t, "between", now)
	ca := &x509.Certificate{
		Subject: pkix.Name{CommonName: "between"}, BasicConstraintsValid: true, IsCA: true,
		KeyUsage: x509.KeyUsageCertSign,
	}
	signed, err := root.Sign(ca, between.Key.Public(), now, RootLifetime)
	if err != nil {
		t.Fatal(err)
	}
	between.Certificate = signed
	key, request, err := NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	other, _, err := NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	public, err := RequestedKey(request)
	if err != nil {
		t.Fatal(err)
	}
	leaf := func(life time.Duration, change func(*x509.Certificate)) string {
		t.Helper()
		template := &x509.Certificate{
			DNSNames: []string{"console.example.org"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		}
		if change != nil {
			change(template)
		}
		c, err := between.Sign(template, public, now, life)
		if err != nil {
			t.Fatal(err)
		}
		return Encode(c)
	}
	good := leaf(LeafLifetime, nil)
	next := Encode(signed)
	last := Encode(root.Certificate)
	locked := strings.ReplaceAll(string(key), "PRIVATE KEY", "ENCRYPTED PRIVATE KEY")
	for name, test := range map[string]struct{ chain, key, says string }{
		"good":                    {good + next, string(key), ""},
		"with its root":           {good + next + last, string(key), ""},
		"alone":                   {good, string(key), ""},
		"key of another":          {good + next, string(other), "not match the certificate of console.example.org"},
		"upside down":             {next + good, string(key), "must come first, and is number 2"},
		"with a gap":              {good + last, string(key), "has a gap: its certificate number 2"},
		"ended":                   {leaf(-time.Hour, nil), string(key), "expired on"},
		"ends soon":               {leaf(time.Hour, nil), string(key), "expires in less than a day"},
		"without a name":          {leaf(LeafLifetime, nameless), string(key), "has no DNS name"},
		"of a client":             {leaf(LeafLifetime, client), string(key), "not for servers"},
		"files exchanged":         {string(key), good, "certificate file cannot be read"},
		"certificate twice":       {good, good, "contains no PEM private key"},
		"no certificate":          {"", string(key), "contains no PEM certificate"},
		"key behind a password":   {good, locked, "openssl pkey"},
		"key that is cut in half": {good, string(key[:80]), "contains no PEM private key"},
	} {
		pair, err := Pair([]byte(test.chain), []byte(test.key), now)
		if test.says == "" && (err != nil || pair.Leaf.DNSNames[0] != "console.example.org") ||
			test.says != "" && (err == nil || !strings.Contains(err.Error(), test.says)) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := Pair([]byte(good), key, now.Add(-72*time.Hour)); err == nil ||
		!strings.Contains(err.Error(), "clock") {
		t.Errorf("before its begin: %v", err)
	}
}

func nameless(c *x509.Certificate) { c.DNSNames = nil }

func client(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }

func FuzzPair(f *testing.F) {
	key, _, err := NewRequest()
	if err != nil {
		f.Fatal(err)
	}
	f.Add([]byte(Encode(authority(f, "lab", time.Unix(1700000000, 0)).Certificate)), key)
	f.Fuzz(func(t *testing.T, chain, key []byte) {
		pair, err := Pair(chain, key, time.Unix(1700000000, 0))
		if err == nil && len(pair.Leaf.DNSNames) == 0 {
			t.Error("a server without a name")
		}
	})
}
