package kubernetes

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// asked is a certificate request as people make it.
func asked(t *testing.T, key crypto.Signer, name string, groups ...string) []byte {
	t.Helper()
	subject := pkix.Name{CommonName: name, Organization: groups}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: subject}, key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
}

// TestAsked certifies whom a controller names, with any kind of key, and nobody for more than a year.
func TestAsked(t *testing.T) {
	secrets := component.Secrets{}
	now := time.Now()
	if _, err := (Authority{}).EnsureSecrets(secrets, testSite(), now); err != nil {
		t.Fatal(err)
	}
	old, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	_, young, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	const year = 365 * 24 * time.Hour
	for _, test := range []struct {
		by      api.Personality
		key     crypto.Signer
		group   string
		seconds int64
		life    time.Duration // zero: refused
	}{
		{"controller", old, "developers", 0, year},
		{"controller", young, "developers", 86400, 24 * time.Hour},
		{"controller", young, "developers", 1 << 40, year},
		{"controller", young, "developers", 1, 10 * time.Minute},
		{"controller", young, "system:masters", 0, 0},
		{"worker", young, "developers", 0, 0},
	} {
		join := &api.CredentialRequest{Schema: 1, Seconds: test.seconds, Requests: map[string]string{
			certCSR: string(asked(t, test.key, "jane", test.group)),
		}}
		out, err := (Authority{}).Issue(secrets, requester(test.by), join, now)
		if test.life == 0 {
			if err == nil {
				t.Errorf("%+v: certified", test)
			}
			continue
		}
		if err != nil {
			t.Errorf("%+v: %v", test, err)
			continue
		}
		cert, err := parseLeaf(out.Certificates[certCSR])
		if err != nil {
			t.Fatal(err)
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(secrets[clusterCA+".crt"])
		use := x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
			CurrentTime: now}
		if _, err := cert.Verify(use); err != nil || cert.Subject.String() != "CN=jane,O=developers" {
			t.Errorf("%+v: %s, %v", test, cert.Subject, err)
		}
		if life := cert.NotAfter.Sub(now).Round(time.Minute); life != test.life {
			t.Errorf("%+v: ends after %s", test, life)
		}
	}
}

// TestSignRequests answers approved requests of one signer, and says why one cannot be signed.
func TestSignRequests(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	request := func(name, signer, usage, conditions string) string {
		text, err := json.Marshal(asked(t, key, name))
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf(
			`{"metadata":{"name":%q},"spec":{"request":%s,"signerName":%q,"usages":[%q]},"status":{"conditions":[%s]}}`,
			name, text, signer, usage, conditions,
		)
	}
	approved := `{"type":"Approved","status":"True"}`
	c.put(requestsPath, `{"items":[`+strings.Join([]string{
		request("jane", signerName, "client auth", approved),
		request("server", signerName, "server auth", approved),
		request("waiting", signerName, "client auth", ""),
		request("failed", signerName, "client auth", approved+`,{"type":"Failed","status":"True"}`),
		request("other", "example.com/signer", "client auth", approved),
	}, ",")+`]}`)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	if got := c.get(requestsPath + "/server/status"); !strings.Contains(got, `"Approved"`) {
		t.Errorf("the approval is gone: %s", got)
	}
	for name, want := range map[string]string{
		"jane": `"certificate":"`, "server": `certificates for \"server auth\"`, "waiting": "",
		"failed": "", "other": "",
	} {
		got := c.get(requestsPath + "/" + name + "/status")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
