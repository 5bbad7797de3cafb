// Package egress decides how a host connects to servers outside its site: to which addresses, through which proxy, and
// trusting which CAs.
//
// Promises: a change of the configuration applies to the next connection; traffic among the site's hosts never uses the
// proxy, because only clients that use this package get it; a URL that a user supplies reaches no service of the host
// itself and no metadata service, whatever its name or redirects ([Guard]). A proxy resolves names itself, so it must
// protect its own machine.
//
// Rejected: proxy variables for all units (the password would be public, and every internal client would need an
// exception); [x509.SystemCertPool] (it is read once, so a removed CA would remain trusted).
package egress

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/net/http/httpproxy"

	"roost/appliance/spec"
)

// BundleFile is the host's trust store, relative to the root.
const BundleFile = "etc/ssl/certs/ca-certificates.crt"

// marker separates the release's CAs in [BundleFile] from those of the configuration.
const marker = "\n# certificateAuthorities of the Roost configuration\n"

// Bundle returns the text of [BundleFile] with the CAs of s in place of those of an earlier configuration.
func Bundle(text string, s *spec.System) string {
	text, _, _ = strings.Cut(text, marker)
	for _, c := range s.TrustedCertificates() {
		text += marker + string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return text
}

// Environment returns the proxy variables of a valid configuration. They include the password.
func Environment(c *spec.Config) httpproxy.Config {
	if c.Proxy == nil {
		return httpproxy.Config{}
	}
	address := c.Proxy.URL
	if c.Proxy.Username != "" {
		user := url.UserPassword(c.Proxy.Username, c.Proxy.Password)
		address = strings.Replace(address, "//", "//"+user.String()+"@", 1)
	}
	return httpproxy.Config{HTTPProxy: address, HTTPSProxy: address, NoProxy: strings.Join(direct(c), ",")}
}

// direct lists the destinations that bypass the proxy. It depends only on the configuration, because each change
// restarts containerd. The private ranges cover the subnets that hosts have by DHCP.
func direct(c *spec.Config) []string {
	list := []string{
		"localhost", "127.0.0.0/8", "::1", "169.254.0.0/16", "fe80::/10",
		"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7",
	}
	for _, i := range append([]spec.Interface{{Addresses: c.SiteAddresses}}, c.Flat().Interfaces...) {
		for _, prefix := range i.Prefixes() {
			if !prefix.Addr().IsPrivate() {
				list = append(list, prefix.Masked().String())
			}
		}
	}
	for _, line := range c.Hosts { // the proxy cannot resolve these names
		for _, name := range strings.Fields(line)[1:] {
			if !strings.ContainsAny(name, "*,/") { // an operator must not turn the proxy off with a pattern
				list = append(list, name)
			}
		}
	}
	if c.Kubernetes != nil {
		k := c.Kubernetes.Defaults()
		list = append(list, k.Pods, k.Services, k.Domain, ".svc")
	}
	return append(list, c.Proxy.NoProxy...)
}

// Policy supplies the proxy and the CAs of a host. A nil Policy has no proxy and trusts the system's CAs.
type Policy struct {
	Root   string                       // root directory; / outside of tests
	Config func() (*spec.Config, error) // the committed configuration, which is available without quorum

	once    sync.Once
	release *x509.CertPool
}

// ProxyFunc is the type of [http.Transport].Proxy.
type ProxyFunc = func(*http.Request) (*url.URL, error)

// ProxyOr returns the proxy that is configured now, or else fallback.
func (p *Policy) ProxyOr(fallback ProxyFunc) ProxyFunc {
	if p == nil {
		return fallback
	}
	c, _ := p.Config() // an unusable configuration has its own alarm, which must still be sent
	if c == nil || c.Proxy == nil {
		return fallback
	}
	proxy := new(Environment(c)).ProxyFunc()
	return func(r *http.Request) (*url.URL, error) { return proxy(r.URL) }
}

// Roots returns the CAs of the release and of the configuration, and those in more (PEM).
func (p *Policy) Roots(more string) (*x509.CertPool, error) {
	if p == nil {
		roots, err := x509.SystemCertPool()
		if err == nil {
			roots.AppendCertsFromPEM([]byte(more))
		}
		return roots, err
	}
	p.once.Do(p.readRelease)
	roots := p.release.Clone()
	if c, _ := p.Config(); c != nil {
		roots.AppendCertsFromPEM([]byte(c.CertificateAuthorities))
	}
	roots.AppendCertsFromPEM([]byte(more))
	return roots, nil
}

// readRelease reads the entire directory, as crypto/x509 does: a recipe may add a file to it.
func (p *Policy) readRelease() {
	p.release = x509.NewCertPool()
	dir := filepath.Join("/", p.Root, filepath.Dir(BundleFile))
	entries, _ := os.ReadDir(dir) // a release need not have public CAs
	for _, entry := range entries {
		if text, err := os.ReadFile(filepath.Join(dir, entry.Name())); err == nil {
			p.release.AppendCertsFromPEM([]byte(Bundle(string(text), &spec.System{})))
		}
	}
}
