package config

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/linux"
	"roost/appliance/spec"
)

// TestConfigurationReplacesAnother gives a running machine one configuration after another: only what the last one
// means is left.
func TestConfigurationReplacesAnother(t *testing.T) {
	root := t.TempDir()
	for _, test := range []struct {
		config spec.Config
		want   string
	}{
		{spec.Config{Interfaces: []spec.Interface{
			{MAC: "52:54:00:00:00:01", DHCP: true}, {MAC: "52:54:00:00:00:02", DHCP: true},
		}, Shared: spec.Shared{DNS: []string{"10.0.0.1"}, NTP: []string{"10.0.0.1"}}},
			"10-roost-00.network 10-roost-01.network 90-roost-default.network resolved.conf.d/roost.conf timesyncd.conf.d/roost.conf"},
		{
			spec.Config{Interfaces: []spec.Interface{{MAC: "52:54:00:00:00:01", DHCP: true}}},
			"10-roost-00.network 90-roost-default.network",
		},
		{spec.Config{}, "90-roost-default.network"},
	} {
		if err := writeFiles(root, &test.config); err != nil {
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(root, "etc/systemd/*/*.[cn]*"))
		if err != nil {
			t.Fatal(err)
		}
		got := strings.NewReplacer(root+"/etc/systemd/network/", "", root+"/etc/systemd/", "").
			Replace(strings.Join(files, " "))
		if got != test.want {
			t.Errorf("got %s, want %s", got, test.want)
		}
	}
}

// TestUpdate disturbs only the services whose files change.
func TestUpdate(t *testing.T) {
	root := t.TempDir()
	c := &spec.Config{
		Interfaces: static(1, "10.77.0.2/24"),
		Shared:     spec.Shared{NTP: servers("a"), DNS: servers("::1")},
	}
	update := func() (string, os.FileInfo) {
		units, err := Update(root, c, nil, slog.New(slog.DiscardHandler))
		info, missing := os.Stat(filepath.Join(root, "etc/systemd/network/10-roost-00.network"))
		if err != nil || missing != nil {
			t.Fatal(err, missing)
		}
		return strings.Join(units, " "), info
	}
	_, before := update()
	c.NTP = nil
	if units, after := update(); units != Networkd+" systemd-timesyncd.service" || !os.SameFile(before, after) {
		t.Errorf("units %q; the network file is the same: %v", units, os.SameFile(before, after))
	}
}

// TestMatchInContainer selects the veth of a lab container by its MAC address.
func TestMatchInContainer(t *testing.T) {
	const mac = "52:54:00:00:00:01"
	c := &spec.Config{}
	c.Network = &spec.Network{Ethernets: map[string]spec.Ethernet{"up": {
		Match: spec.Match{MAC: mac}, LinkSettings: spec.LinkSettings{DHCP4: true},
	}}}
	for origin, want := range map[string]string{"container": "Name=eth0", "disk": "PermanentMACAddress=" + mac} {
		root := t.TempDir()
		record := `{"origin": "` + origin + `", "interface": "eth0", "mac": "` + mac + `"}`
		err := linux.Replace(filepath.Join(root, "run/roost/boot.json"), []byte(record), 0o644)
		if err == nil {
			err = writeFiles(root, c)
		}
		text, _ := os.ReadFile(filepath.Join(root, linkFiles+"up.network"))
		if err != nil || !strings.HasPrefix(string(text), "[Match]\n"+want+"\nType=ether\n") {
			t.Errorf("%s: %v\n%s", origin, err, text)
		}
	}
}
