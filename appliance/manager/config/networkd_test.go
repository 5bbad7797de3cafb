package config

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"roost/appliance/spec"
	yaml "roost/appliance/spec/document"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// firstHost reads a configuration, and gives it the first address of each pool.
func firstHost(text []byte) (*spec.Config, error) {
	c := &spec.Config{}
	err := yaml.Read(text, c)
	if err == nil {
		err = c.Network.Validate()
	}
	if err == nil {
		err = cmp.Or(c.AssignAddresses(true, nil, func(netip.Addr) bool { return false }), c.Validate())
	}
	return c, yaml.Locate(text, err)
}

func examples(t testing.TB) map[string][]byte {
	texts := map[string][]byte{}
	paths, _ := filepath.Glob("testdata/networks/*.yaml")
	for _, path := range paths {
		texts[strings.TrimSuffix(path, ".yaml")], _ = os.ReadFile(path)
	}
	if len(texts) != 10 {
		t.Fatalf("found %d examples", len(texts))
	}
	return texts
}

func TestRenderNetworks(t *testing.T) {
	for name, text := range examples(t) {
		windows := append([]byte("\ufeff"), bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...)
		for _, text := range [][]byte{text, windows} {
			c, err := firstHost(text)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			var got bytes.Buffer
			for _, f := range Render(c) {
				if strings.HasPrefix(f.Path, linkFiles) || strings.Contains(f.Path, "resolved") {
					fmt.Fprintf(&got, "-- %s --\n%s", filepath.Base(f.Path), f.Text)
				}
			}
			if *update {
				err = os.WriteFile(name+".golden", got.Bytes(), 0o644)
			}
			if want, _ := os.ReadFile(name + ".golden"); err != nil || !bytes.Equal(got.Bytes(), want) {
				t.Errorf("%s renders as\n%s%v", name, &got, err)
			}
		}
	}
}

// TestRefusedNetworks makes one mistake at a time in the rack's file.
func TestRefusedNetworks(t *testing.T) {
	rack := string(examples(t)["testdata/networks/10-rack"])
	for _, test := range []struct {
		old, new string
		line     int
		want     string
	}{
		{"[enp0s6, back1]", "[enp0s6, front1]", 13, "front1 is already a member of bond0"},
		{"[enp0s6, back1]", "[enp0s6, eno9]", 13, `no link is named "eno9"`},
		{"[enp0s6, back1]", "[enp0s6, bond0]", 13, "bond0 is a bond"},
		{"  bonds:", "  vlans: {v: {id: 5, link: b}}\n  bridges: {b: {interfaces: [v]}}\n  bonds:", 9, "b on v on b"},
		{"  bonds:", "  vlans: {v.5: {id: 5, link: bond0, mtu: 9000}}\n  bonds:", 8, "above the MTU of bond0, 1500"},
		{"vlan: 10", "vlan: 10\n      mtu: 9000", 28, "above the MTU of bond0, 1500"},
		{"cidr: 10.77.20.0/24", "cidr: 10.77.0.0/16", 35, "overlaps 10.77.0.0/24 of subnet boot"},
		{"10.77.20.2-10.77.20.99", "10.77.20.1-10.77.20.1", 36, "is exhausted"},
		{"10.77.0.2-10.77.0.9", "10.77.0.2-10.77.0.130", 22, "overlaps the pool"},
		{"[external]", "[management]", 32, "subnet mgmt also has the role"},
		{"[management]", "[]", 16, "none has the role management"},
		{"gateway: 10.77.20.1", "gateway: 10.77.21.1", 37, "in no subnet of the link"},
		{"vlan: 10", "vlan: 10\n      gateway: 10.77.10.1", 38, "give the backup a higher metric"},
		{"link: bond0\n      vlan: 10", "link: front0\n      vlan: 10", 26, "put the VLAN on the bond"},
		{"enp0s6: {}", "enp0s6: {dhcp4: true}", 6, "it is a member of bond1"},
		{"mode: 802.3ad", "mode: balance-tcp", 11, "want 802.3ad"},
		{"virtio_net", `"virtio_net\nName=*"`, 5, "want one name or driver"},
	} {
		_, err := firstHost([]byte(strings.Replace(rack, test.old, test.new, 1)))
		if got := fmt.Sprint(err); !strings.HasPrefix(got, fmt.Sprintf("line %d: ", test.line)) ||
			!strings.Contains(got, test.want) {
			t.Errorf("%s: %s; want line %d and %q", test.new, got, test.line, test.want)
		}
	}
}

// TestLineBreaks appends a line break to each key and value of each example.
func TestLineBreaks(t *testing.T) {
	texts := examples(t)
	texts["all settings"] = []byte(allSettings)
	for name, text := range texts {
		c, _ := firstHost(text)
		text, _ = json.Marshal(c)
		for _, at := range regexp.MustCompile(`"[^"]*"`).FindAllIndex(text, -1) {
			if _, err := firstHost(slices.Concat(text[:at[1]-1], []byte(`\n`), text[at[1]-1:])); err == nil {
				t.Errorf("%s: a line break after %s is accepted", name, text[at[0]:at[1]])
			}
		}
	}
}

// FuzzNetwork checks that an accepted section renders only plain settings, into files of its own.
func FuzzNetwork(f *testing.F) {
	for _, text := range examples(f) {
		f.Add(text)
	}
	f.Add([]byte(allSettings))
	plain := regexp.MustCompile(`^((\[\w+\]|\w+=[\w !*?+:./=~\[\]-]+|)\n)+$`)
	f.Fuzz(func(t *testing.T, text []byte) {
		if c, err := firstHost(text); err == nil {
			for _, file := range renderLinks(c) {
				if !plain.MatchString(file.Text) || filepath.Dir(file.Path) != filepath.Dir(linkFiles) {
					t.Errorf("%s:\n%s", file.Path, file.Text)
				}
			}
		}
	})
}

func TestStaleLinks(t *testing.T) {
	root := t.TempDir()
	rack := string(examples(t)["testdata/networks/10-rack"])
	c, err := firstHost([]byte(rack))
	if err := cmp.Or(err, writeFiles(root, c)); err != nil {
		t.Fatal(err)
	}
	for _, test := range [][3]string{
		{"metric: 50", "metric: 60", ""},
		{"layer3+4", "layer2", "bond0"},
		{"vlan: 20", "vlan: 21", "bond0.20"},
		{rack, "dns: []", "bond0.10 bond0.20 bond0 bond1.30 bond1.40 bond1"},
	} {
		next, err := firstHost([]byte(strings.Replace(rack, test[0], test[1], 1)))
		if got := strings.Join(StaleLinks(root, next), " "); err != nil || got != test[2] {
			t.Errorf("%s: %q are stale, %v; want %q", test[1], got, err, test[2])
		}
	}
}

// TestMTUOfControllersSubnet checks a worker's VLAN on a link that has its MTU from a subnet of the controllers.
func TestMTUOfControllersSubnet(t *testing.T) {
	c, err := firstHost([]byte(strings.NewReplacer("controllers-only: true", "controllers-only: true\n      mtu: 9000",
		"vlan: 10", "vlan: 10\n      mtu: 9000").Replace(string(examples(t)["testdata/networks/10-rack"]))))
	if err != nil {
		t.Fatal(err)
	}
	delete(c.SubnetAddresses, "boot")
	for _, name := range []string{"front0", "bond0", "bond0.10"} {
		if mtu := c.Links().Named(name).MTU; mtu != 9000 {
			t.Errorf("%s has the MTU %d", name, mtu)
		}
	}
}
