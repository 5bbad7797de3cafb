package kubernetes

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/spec"
)

// TestProxy gives the API server the site's proxy only on request, and keeps the password out of its unit.
func TestProxy(t *testing.T) {
	h, _ := newHost(t)
	for _, use := range []bool{false, true} {
		c := configured(spec.Kubernetes{OIDC: &spec.OIDC{Issuer: "https://login.example", UseProxy: use}})
		c.Proxy = &spec.Proxy{URL: "http://proxy.example:3128", Username: "ann", Password: "hunter2"}
		p, err := h.plan(c)
		if err != nil || slices.Contains(p.apiserver().Inputs(), egressFile) != use {
			t.Fatalf("useProxy %v: reads %q, %v", use, p.apiserver().Inputs(), err)
		}
		found := false
		for _, f := range p.files() {
			if strings.Contains(f.Text, "hunter2") {
				found = true
				if f.Path != egressFile || f.Mode != 0o600 || !strings.Contains(f.Text, "10.96.0.0/16") {
					t.Errorf("%s, mode %o: %s", f.Path, f.Mode, f.Text)
				}
			}
		}
		if found != use {
			t.Errorf("useProxy %v: has the proxy: %v", use, found)
		}
	}
}

func TestExposeMetrics(t *testing.T) {
	p := plan{address: "10.77.0.2", spec: spec.Kubernetes{ExposeMetrics: true}}
	const flag = "--bind-address=10.77.0.2"
	if !slices.Contains(p.scheduler().Program, flag) || !slices.Contains(p.controllerManager().Program, flag) ||
		p.proxy()["metricsBindAddress"] != "10.77.0.2:10249" {
		t.Errorf("got %q, %q, %v", p.scheduler().Program, p.controllerManager().Program, p.proxy())
	}
}

// TestPodMTU uses the loopback interface as a link with an MTU of 65536.
func TestPodMTU(t *testing.T) {
	for configured, want := range map[int]int{0: 1500, 9000: 9000, 70000: 65536} {
		if got := podMTU(configured, "127.0.0.1"); got != want {
			t.Errorf("podMTU %d: got %d, want %d", configured, got, want)
		}
	}
}
