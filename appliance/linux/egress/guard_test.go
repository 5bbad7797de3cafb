package egress

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
)

// TestAddresses checks only the decision. No test connects to an address that is not its own server's.
func TestAddresses(t *testing.T) {
	own := []net.Addr{
		&net.IPNet{IP: net.IPv4(10, 77, 0, 2), Mask: net.CIDRMask(24, 32)},
		&net.IPNet{IP: net.ParseIP("fd00::2"), Mask: net.CIDRMask(64, 128)},
	}
	for _, c := range []struct {
		addresses        string
		routable, remote bool
	}{
		{"192.0.2.1 2001:db8::1 10.77.0.3 172.16.0.1 192.168.1.1 100.64.0.1 fd00::1", true, true},
		{"10.77.0.2 ::ffff:10.77.0.2 fd00::2 fd00::2%eth0", true, false},
		{"127.0.0.1 127.9.9.9 ::1 ::ffff:127.0.0.1 0.0.0.0 :: 224.0.0.1 ff02::1 255.255.255.255", false, false},
		{"169.254.169.254 ::ffff:169.254.169.254 fe80::1%eth0 fd00:ec2::254 100.100.100.200", false, false},
	} {
		for _, text := range strings.Fields(c.addresses) {
			address := netip.MustParseAddr(text)
			if err := RequireRoutable(address); (err == nil) != c.routable {
				t.Errorf("%s is routable: %v", address, err)
			}
			if err := checkRemote(address, own); (err == nil) != c.remote {
				t.Errorf("%s is remote: %v", address, err)
			}
		}
	}
}

func TestLiteralAddresses(t *testing.T) {
	for host, want := range map[string]string{
		"a.example": "[]", "1.example": "[]", "s3": "[]", "notlocalhost": "[]",
		"192.0.2.1.": "[192.0.2.1]", "::1": "[::1]", "LocalHost.": "[127.0.0.1]", "a.localhost": "[127.0.0.1]",
		"127.1": "refused", "2130706433": "refused", "0X7F000001": "refused", "0177.0.0.1": "refused",
	} {
		addresses, err := literalAddresses(host)
		got := fmt.Sprint(addresses)
		if err != nil {
			got = "refused"
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}

// forbiddenServer starts a server on the loopback that must get no request.
func forbiddenServer(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the forbidden server got a request for %s", r.Host)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// get returns the body of a response, or else the error.
func get(through http.RoundTripper, location string) string {
	response, err := (&http.Client{Transport: through}).Get(location)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

const refused = "is not the address of another machine"

func TestZeroGuardRefusesLoopback(t *testing.T) {
	location := forbiddenServer(t)
	transport := Guard{}.Restrict(&http.Transport{DialContext: new(net.Dialer).DialContext})
	for _, location := range []string{location, strings.Replace(location, "127.0.0.1", "localhost", 1)} {
		if got := get(transport, location); !strings.Contains(got, refused) {
			t.Errorf("%s: %s", location, got)
		}
	}
}

func TestRedirectIsChecked(t *testing.T) {
	server := httptest.NewServer(http.RedirectHandler(forbiddenServer(t), http.StatusFound))
	defer server.Close()
	first := true
	allowFirst := func(address netip.Addr) error {
		if first {
			first = false
			return nil
		}
		return RequireRemote(address)
	}
	got := get(Guard{Allow: allowFirst}.Restrict(&http.Transport{}), server.URL)
	if first || !strings.Contains(got, refused) {
		t.Error(got)
	}
}

// TestBehindProxy has a proxy on the loopback that answers all requests itself.
func TestBehindProxy(t *testing.T) {
	forbidden := forbiddenServer(t)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/redirect" {
			http.Redirect(w, r, forbidden, http.StatusFound)
			return
		}
		fmt.Fprint(w, "proxied")
	}))
	defer proxy.Close()
	via, err := url.Parse(proxy.URL)
	if err != nil {
		t.Fatal(err)
	}
	transport := Guard{}.Restrict(&http.Transport{Proxy: func(r *http.Request) (*url.URL, error) {
		if r.URL.Host == via.Host {
			return nil, nil
		}
		return via, nil
	}})
	defer transport.CloseIdleConnections()
	for location, want := range map[string]string{
		"http://203.0.113.77/":         "proxied",
		"http://203.0.113.77/redirect": refused,
		forbidden:                      refused,
		proxy.URL:                      refused, // as a destination
	} {
		if got := get(transport, location); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", location, got, want)
		}
	}
}

func TestConfine(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "proxied "+r.Host)
	}))
	defer proxy.Close()
	direct := forbiddenServer(t)
	behind := forbiddenServer(t)
	base := &http.Transport{Proxy: func(r *http.Request) (*url.URL, error) {
		if r.URL.String() == direct {
			return nil, nil
		}
		return url.Parse(proxy.URL)
	}}
	Guard{}.Confine(base)
	// The proxy is a mock, which forwards nothing.
	for location, want := range map[string]string{"http://192.0.2.1": "proxied", direct: refused, behind: refused} {
		if got := get(base.Clone(), location); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", location, got, want)
		}
	}
}
