package egress

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"testing"
	"testing/fstest"

	"roost/appliance/spec"
)

func TestProxy(t *testing.T) {
	c := &spec.Config{Interfaces: []spec.Interface{{Addresses: []string{"2001:db8::2/64"}}}}
	c.Hosts = []string{"192.0.2.9 registry.example"}
	c.Kubernetes = &spec.Kubernetes{}
	c.Proxy = &spec.Proxy{URL: "http://p.example", Username: `a\b`, Password: `$@/ "%`, NoProxy: []string{"b.example"}}
	proxy := (&Policy{Config: func() (*spec.Config, error) { return c, nil }}).ProxyOr(nil)
	for host, proxied := range map[string]bool{
		"a.example": true, "198.51.100.1": true, "10.77.0.2:7443": false, "[2001:db8::9]": false, "localhost": false,
		"registry.example:5000": false, "a.b.svc.cluster.local": false, "s3.b.example": false,
	} {
		via, err := proxy(httptest.NewRequest("GET", "https://"+host, nil))
		if err != nil || (via != nil) != proxied {
			t.Fatalf("%s: %v, %v", host, via, err)
		}
		if proxied {
			if password, _ := via.User.Password(); password != c.Proxy.Password {
				t.Errorf("the password is %q", password)
			}
		}
	}
}

// TestRemovedAuthority starts with a CA in the trust store, as the control plane does after a boot.
func TestRemovedAuthority(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	c := &spec.Config{}
	block := &pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}
	c.CertificateAuthorities = string(pem.EncodeToMemory(block))
	p := &Policy{Root: t.TempDir(), Config: func() (*spec.Config, error) { return c, nil }}
	bundle := Bundle("public\n", &c.System)
	if err := os.CopyFS(p.Root, fstest.MapFS{BundleFile: {Data: []byte(bundle)}}); err != nil {
		t.Fatal(err)
	}
	for _, trusted := range []bool{true, false} {
		roots, _ := p.Roots("")
		if _, err := server.Certificate().Verify(x509.VerifyOptions{Roots: roots}); (err == nil) != trusted {
			t.Errorf("want trusted %v: %v", trusted, err)
		}
		c.CertificateAuthorities = ""
	}
	if got := Bundle(bundle, &c.System); got != "public\n" {
		t.Errorf("the bundle is %q", got)
	}
}

func TestHostsAreNotPatterns(t *testing.T) {
	c := &spec.Config{}
	c.Proxy = &spec.Proxy{URL: "http://p.example"}
	want := Environment(c)
	c.Hosts = []string{"192.0.2.1 * 0.0.0.0/0 a,b"}
	if got := Environment(c); got != want {
		t.Errorf("bypassed: %s", got.NoProxy)
	}
}
