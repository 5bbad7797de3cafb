package hypervisor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

func TestSharedBridge(t *testing.T) {
	const host = `{"ifname": "eth0", "master": "br-lan", "mtu": 9000},
		{"ifname": "br-lan", "mtu": 1500, "linkinfo": {"info_kind": "bridge"}, "addr_info": [{"scope": "global"}]}`
	pair := func(master string, mtu int) string {
		return fmt.Sprintf(`, {"ifname": "vms-lan", "mtu": %d, "flags": ["UP"]}, {"ifname": "vmb-lan", "mtu": %[1]d,
			"flags": ["UP"], "master": %q, "linkinfo": {"info_kind": "veth"}}`, mtu, master)
	}
	const attach = "ip link set dev vmb-lan mtu 9000 master br-lan up"
	for name, test := range map[string]struct {
		links, ports, trunks string
		change               func(*spec.OpenStack)
		want                 []string
	}{
		"boot": {want: []string{"ip link add name vmb-lan type veth peer name vms-lan", attach,
			"add-port phy-lan vms-lan -- set Port vms-lan trunks=[0,20]"}},
		"connected":    {links: pair("br-lan", 9000), ports: "vms-lan", trunks: "[0, 20]"},
		"a new bridge": {links: pair("", 9000), ports: "vms-lan", trunks: "[0, 20]", want: []string{attach}},
		"a new MTU":    {links: pair("br-lan", 1500), ports: "vms-lan", trunks: "[0, 20]", want: []string{attach}},
		"a VLAN is gone": {links: pair("br-lan", 9000), ports: "vms-lan", trunks: "[0, 20, 40]",
			want: []string{"=[0,20]"}},
		"only a VLAN": {change: func(o *spec.OpenStack) { delete(o.Networks, "lan") }, want: []string{"=[20]"}},
		"no network":  {change: func(o *spec.OpenStack) { o.Networks = nil }, want: []string{"trunks=[4095]"}},
		"a bridge's port": {change: func(o *spec.OpenStack) { o.Physical["lan"] = "eth0" },
			want: []string{"of br-lan"}},
		"no longer shared": {links: pair("br-lan", 9000), ports: "vms-lan",
			change: func(o *spec.OpenStack) { o.Physical["lan"] = "" },
			want:   []string{"ip link delete dev vmb-lan", "del-port phy-lan vms-lan"}},
	} {
		o := spec.NewOpenStack()
		o.Networks["office"] = spec.CloudNetwork{Physical: "lan", VLAN: 20, DHCP: spec.ExternalDHCP}
		if test.change != nil {
			test.change(o)
		}
		m := &openstacktest.Responder{Outputs: map[string]string{"-json address": "[" + host + test.links + "]",
			"list-br":    "phy-lan",
			"list-ports": test.ports, "trunks": test.trunks, "ovn-bridge-mappings": "lan:phy-lan"}}
		r := reconcilerOf(&Agent{Part: deployment.Part{Root: t.TempDir(), Machine: m}}, deployment.Plan{Spec: *o})
		commands, err := r.uplinks(t.Context())
		got := fmt.Sprint(commands, err)
		if test.want == nil && (len(commands) > 0 || err != nil) {
			t.Errorf("%s: got %s, want no command", name, got)
		}
		for _, want := range test.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
	}
}

// plugBridge creates br-lan in sysfs, with the port of VMs and a NIC that has the given carrier.
func plugBridge(t *testing.T, root, carrier string) {
	t.Helper()
	dir := filepath.Join(root, "sys/class/net")
	for file, text := range map[string]string{
		"br-lan/carrier": "1", "br-lan/bridge/bridge_id": "8000.0", "vmb-lan/carrier": "1", "eth0/carrier": carrier,
	} {
		path := filepath.Join(dir, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, port := range []string{"vmb-lan", "eth0"} {
		if err := os.Symlink("../br-lan", filepath.Join(dir, port, "master")); err != nil && !os.IsExist(err) {
			t.Fatal(err)
		}
	}
}
