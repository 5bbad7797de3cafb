package hypervisor

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component/openstack/deployment"
)

// TestAllowedNames checks the names that libvirt accepts before, during and after an update from release 0.4.
func TestAllowedNames(t *testing.T) {
	type peers = []api.CloudPeer
	a := api.CloudPeer{Name: "a", Key: "sha256:1"}
	reused := api.CloudPeer{Name: "b", Key: "sha256:2", Reused: true}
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
		p.Cloud = &api.Cloud{Peers: test.peers}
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
		p := deployment.Plan{NodeName: "a", Cloud: &api.Cloud{Peers: test.peers}}
		if err := p.HasPeerName([]byte(certificate.Encode(cert))); (err != nil) != test.replaced {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
