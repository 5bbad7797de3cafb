package tunnel

import (
	"net/url"
	"path"
	"strings"
	"testing"
)

func TestParseTarget(t *testing.T) {
	for text, want := range map[string]Target{
		"vm/web:22":           {Kind: VM, Name: "web", Port: 22},
		"vm/a b/c:d:3389":     {Kind: VM, Name: "a b/c:d", Port: 3389},
		"service/shop/web:80": {Kind: Service, Namespace: "shop", Name: "web", Port: 80},
		"bmc/worker-0":        {Kind: BMC, Name: "worker-0"},
		"bmc/worker-0:5900":   {Kind: BMC, Name: "worker-0", Port: 5900},
		"openstack":           {Kind: OpenStack},
	} {
		if got, err := ParseTarget(text); got != want || err != nil || got.String() != text {
			t.Errorf("%s: got %#v, %v", text, got, err)
		}
	}
	const syntax, port = "want vm/NAME:PORT", "want a port from 1 to 65535"
	for text, want := range map[string]string{
		"": syntax, "vm": syntax, "vm/web": syntax, "vm/:22": syntax, "vm/..:22": syntax, "bmc/": syntax,
		"service/web:80": syntax, "service/a/b/c:80": syntax, "service/../b:80": syntax, "service/a/b": syntax,
		"openstack/nova": syntax, "localhost:22": syntax, "192.0.2.1:22": syntax,
		"vm/web:0": port, "vm/web:65536": port, "vm/web:ssh": port, "vm/web:-1": port, "bmc/worker-0:": port,
	} {
		if _, err := ParseTarget(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// FuzzParseTarget checks that a target survives its text, and that no name leads to another route.
func FuzzParseTarget(f *testing.F) {
	for _, text := range []string{"vm/../hosts?x#y:22", "service/a/b:80", "bmc/%2e", "openstack:5000"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		target, err := ParseTarget(text)
		if err != nil {
			return
		}
		if again, err := ParseTarget(target.String()); again != target || err != nil {
			t.Errorf("%#v becomes %#v, %v", target, again, err)
		}
		u, err := url.Parse(target.Path())
		segments := map[Kind]int{VM: 4, Service: 6, BMC: 5, OpenStack: 3}[target.Kind]
		if err != nil || strings.Count(path.Clean(u.EscapedPath()), "/") != segments {
			t.Errorf("%#v has the path %s: %v", target, target.Path(), err)
		}
	})
}
