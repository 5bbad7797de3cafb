package spec

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// Proxy is an HTTP proxy for requests that leave the site.
type Proxy struct {
	// URL is the address of the proxy, as http://HOST:PORT or https://HOST:PORT.
	URL string `json:"url" example:"http://proxy.example:3128"`
	// Username is the user name for basic authentication. It is not allowed in a site file.
	Username string `json:"username,omitempty" example:"roost"`
	// Password is the password of that user. It is never shown; omit it to keep the stored one.
	Password string `json:"password,omitempty" writeOnly:"true" example:"PASSWORD"`
	// NoProxy lists domains, addresses and subnets to reach directly. Private addresses and those of the site always
	// bypass the proxy.
	NoProxy []string `json:"noProxy,omitempty" example:"[corp.example, 198.51.100.0/24]"`
}

func (p *Proxy) validate() error {
	if p == nil {
		return nil
	}
	u, err := url.Parse(p.URL)
	switch {
	case strings.Contains(p.URL, "@"): // the error must not repeat a password
		return errors.New(`cannot use "proxy": its url contains credentials; move them to username and password`)
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || !isServer(u.Hostname(), cmp.Or(u.Port(), "80")) ||
		strings.TrimSuffix(p.URL, "/") != u.Scheme+"://"+u.Host:
		return fmt.Errorf("cannot use proxy %q: want http://HOST:PORT or https://HOST:PORT", p.URL)
	case strings.Contains(p.Username, ":") || !isPlain(p.Username):
		return fmt.Errorf("cannot use username %q (proxy): want one line without a colon", p.Username)
	case !isPlain(p.Password):
		return fmt.Errorf("cannot use proxy %q: want a password on one line, without control characters", p.URL)
	case p.Password != "" && p.Username == "":
		return fmt.Errorf("cannot use proxy %q: it has a password; add the username", p.URL)
	}
	for _, entry := range p.NoProxy {
		if host, port, err := net.SplitHostPort(entry); err == nil && isServer(strings.TrimLeft(host, "*."), port) {
			return fmt.Errorf("cannot use %q (noProxy): an entry applies to all ports; write %s", entry, host)
		}
		domain := strings.TrimPrefix(strings.TrimPrefix(entry, "*."), ".")
		if _, err := netip.ParsePrefix(entry); err != nil && !isAddress(entry) && !isDomainName(domain) {
			return fmt.Errorf("cannot use %q (noProxy): want one domain, address or subnet for each entry", entry)
		}
	}
	return nil
}

func (p *Proxy) equal(q *Proxy) bool {
	if p == nil || q == nil {
		return p == q
	}
	return p.URL == q.URL && p.Username == q.Username && p.Password == q.Password && slices.Equal(p.NoProxy, q.NoProxy)
}

func (p *Proxy) public() *Proxy {
	if p == nil {
		return nil
	}
	out := *p
	out.Password = ""
	return &out
}

// keepPassword takes an omitted password from have. It never sends a stored password to another proxy.
func (p *Proxy) keepPassword(have *Proxy) (*Proxy, error) {
	if p == nil || p.Username == "" || p.Password != "" {
		return p, nil
	}
	if have == nil || have.URL != p.URL || have.Username != p.Username {
		return nil, fmt.Errorf("cannot use username %q (proxy): want its password", p.Username)
	}
	out := *p
	out.Password = have.Password
	return &out, nil
}
