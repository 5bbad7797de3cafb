package command

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/trust"
)

// TestExpiryWarning checks that operators are warned before their certificate expires, with the command to renew it.
func TestExpiryWarning(t *testing.T) {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	root, err := trust.NewRoot("lab", key, now)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := root.Operator(key.Public(), "ann", now)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode([]byte(chain))
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	own := &client.Context{Site: "lab", Certificate: chain}
	const d = 24 * time.Hour
	for _, test := range []struct {
		left time.Duration
		site string
		want string
	}{
		{365 * d, "", ""},
		{61 * d, "", ""},
		{59 * d, "", " expires on "},
		{59 * d, "./lab.json", "; renew it with: roost operator renew --site ./lab.json"},
		{-d, "", "; the site still accepts it; renew it with: roost operator renew"},
	} {
		got := expiryWarning(own, test.site, cert.NotAfter.Add(-test.left))
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s before the end: %q, want %q", test.left, got, test.want)
		}
	}
	if got := expiryWarning(&client.Context{Site: "lab"}, "", now); got != "" {
		t.Errorf("a context without a certificate: %q", got)
	}
}
