package component

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/spec"
)

// TestUnit holds the text of a unit, and what it is to be restarted for.
func TestUnit(t *testing.T) {
	u := Unit{
		Name: "web.service", Description: "Web", Head: []string{"After=network.target"},
		Program:     []string{"/usr/bin/web", "--key=%d/key"},
		Credentials: [][2]string{{"key", "run/web/key"}}, Lines: []string{"Restart=always"},
		Reads: []string{"run/web/settings"},
	}
	const want = `[Unit]
Description=Web
After=network.target
[Service]
ExecStart=/usr/bin/web \
  --key=%d/key
LoadCredential=key:/run/web/key
Restart=always
`
	if f := u.File(); f.Path != "run/systemd/system/web.service" || f.Text != want {
		t.Errorf("%s:\n%s", f.Path, f.Text)
	}
	if got := strings.Join(u.Inputs(), " "); got != "run/systemd/system/web.service run/web/settings run/web/key" {
		t.Error(got)
	}
	image := Unit{Name: "containerd.service", Reads: []string{"run/settings"}}
	if got := image.Inputs(); !image.InImage() || !slices.Equal(got, image.Reads) {
		t.Error(got)
	}
}

func TestConfinement(t *testing.T) {
	plain := Confinement()
	more := Confinement("UMask=0027", "ProtectHome=read-only", "User=web")
	if len(more) != len(plain)+2 || more[0] != "User=web" || more[len(more)-1] != "UMask=0027" {
		t.Error(more)
	}
	if slices.Contains(more, "ProtectHome=yes") || !slices.Contains(more, "ProtectHome=read-only") {
		t.Error("a setting is not replaced")
	}
}

// network is a machine with addresses.
type network struct {
	Machine
	addresses []string
}

func (n network) Addresses() []string { return n.addresses }

// TestAddress compares where a node of Kubernetes is reached, which prefers no address, with what serves the site.
func TestAddress(t *testing.T) {
	lan := "192.168.5.2/24"
	site := "10.0.0.2/24"
	for name, test := range map[string]struct {
		configured  []string
		machine     []string
		controllers []string
		node, serve string
	}{
		"one network": {
			[]string{site}, []string{"10.0.0.2"}, []string{"https://10.0.0.2:7443"}, "10.0.0.2", "10.0.0.2",
		},
		"site's network first": {
			[]string{site, lan}, nil, []string{"https://10.0.0.2:7443"}, "10.0.0.2", "10.0.0.2",
		},
		"site's network second": {
			[]string{lan, site}, nil, []string{"https://10.0.0.2:7443"}, "192.168.5.2", "10.0.0.2",
		},
		"site's address by DHCP": {
			[]string{lan}, []string{"192.168.5.2", "10.0.0.2"}, []string{"https://10.0.0.2:7443"}, "192.168.5.2",
			"10.0.0.2",
		},
		"all by DHCP": {
			nil, []string{"fe80::1", "192.168.5.2", "10.0.0.2"}, []string{"https://10.0.0.2:7443"}, "192.168.5.2",
			"10.0.0.2",
		},
		"worker": {
			[]string{lan}, []string{"192.168.5.2", "10.0.0.3"}, []string{"https://10.0.0.2:7443"}, "192.168.5.2",
			"192.168.5.2",
		},
		"second controller": {
			[]string{lan, site}, nil, []string{"https://10.0.0.1:7443", "https://10.0.0.2:7443"}, "192.168.5.2",
			"10.0.0.2",
		},
		"controller by name": {
			[]string{lan, site}, nil, []string{"https://one.example:7443"}, "192.168.5.2", "192.168.5.2",
		},
		"machine without IPv4":            {nil, []string{"fd00::2"}, []string{"https://10.0.0.2:7443"}, "", ""},
		"machine without any address yet": {nil, nil, nil, "", ""},
	} {
		c := &spec.Config{}
		for _, address := range test.configured {
			c.Interfaces = append(c.Interfaces, spec.Interface{Addresses: []string{address}})
		}
		m := network{addresses: test.machine}
		node, nodeErr := Address(c, m)
		serve, err := Address(c, m, Controllers(test.controllers)...)
		if (nodeErr == nil) != (test.node != "") || (err == nil) != (test.serve != "") {
			t.Errorf("%s: %v, %v", name, nodeErr, err)
		}
		if err == nil && (node.String() != test.node || serve.String() != test.serve) {
			t.Errorf("%s: node %s, service %s, want %s and %s", name, node, serve, test.node, test.serve)
		}
	}
}
