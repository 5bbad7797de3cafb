package openstack

import (
	"context"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
)

// TestAllowedNames checks the names that libvirt accepts before, during and after an update from release 0.4.
func TestAllowedNames(t *testing.T) {
	type peers = []api.CloudPeer
	a, reused := api.CloudPeer{Name: "a", Key: "sha256:1"}, api.CloudPeer{Name: "b", Key: "sha256:2", Reused: true}
	earlier := api.CloudPeer{Name: "c", Key: "sha256:3", Earlier: true, Reused: true}
	for name, test := range map[string]struct {
		peers peers
		want  string
	}{
		"release 0.4 leads": {nil, ""},
		"all are forgotten": {peers{}, "[]"},
		"all are updated":   {peers{a, reused}, `["CN=a:1", "CN=b:2"]`},
		"one runs 0.4":      {peers{a, reused, earlier}, `["CN=a:1", "CN=a", "CN=b:2", "CN=c:3", "CN=c"]`},
	} {
		p := someHypervisor()
		p.cloud = &api.Cloud{Peers: test.peers}
		for _, f := range p.libvirtFiles() {
			_, got, _ := strings.Cut(f.Text, "tls_allowed_dn_list = ")
			if f.Path == libvirtConf && strings.TrimSpace(got) != test.want {
				t.Errorf("%s: got %s", name, got)
			}
		}
	}
}

// TestEarlierCertificate replaces a certificate of release 0.4, but only once the site would issue a better one.
func TestEarlierCertificate(t *testing.T) {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	listed := []api.CloudPeer{{Name: "a", Key: "sha256:1"}}
	for _, test := range []struct {
		subject  string
		peers    []api.CloudPeer
		replaced bool
	}{{"a", nil, false}, {"a", listed, true}, {"a:1", listed, false}} {
		cert, err := certificate.SelfSign(key, test.subject, "edge", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		p := plan{node: "a", cloud: &api.Cloud{Peers: test.peers}}
		if err := p.hasPeerName([]byte(certificate.Encode(cert))); (err != nil) != test.replaced {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

// staleUnits is a machine whose units are in a state, and started before all their files were written.
type staleUnits struct {
	Machine
	state string
}

func (m staleUnits) UnitState(context.Context, string) (string, error) { return m.state, nil }
func (staleUnits) UnitStarted(context.Context, string) (time.Time, error) {
	return time.Unix(1, 0), nil
}

// TestLibvirtRestartWaits restarts an outdated libvirtd beside running VMs, but not while one starts or migrates.
func TestLibvirtRestartWaits(t *testing.T) {
	domain := func(job string) component.File {
		return component.File{Path: guestsDir + "/a.xml", Mode: 0o600, Text: `<domstatus state="running"><job async="` +
			job + `"/><domain><name>a</name><uuid>1</uuid></domain></domstatus>`}
	}
	for name, test := range map[string]struct {
		state  string
		guest  component.File
		starts bool
	}{
		"running":    {"active", domain("none"), true},
		"leaving":    {"active", domain(jobOutgoing), false},
		"arriving":   {"active", domain(jobIncoming), false},
		"starting":   {"active", component.File{Path: startingDir + "/a", Mode: 0o600, Text: "1"}, false},
		"it is down": {"failed", domain(jobOutgoing), true},
	} {
		p := someHypervisor()
		b := &computeReconciler{reconciler{Host: &Host{Root: t.TempDir(), Machine: staleUnits{state: test.state}}}}
		b.deploy(p)
		for _, f := range append(p.files(), test.guest) {
			if err := f.Write(b.Root); err != nil {
				t.Fatal(err)
			}
		}
		if err := b.libvirtStep().Check(t.Context()); (err != nil) != test.starts {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
