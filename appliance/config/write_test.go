package config

import (
	"path/filepath"
	"strings"
	"testing"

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
		{spec.Config{
			DNS: []string{"10.0.0.1"}, NTP: []string{"10.0.0.1"},
			Interfaces: []spec.Interface{
				{MAC: "52:54:00:00:00:01", DHCP: true}, {MAC: "52:54:00:00:00:02", DHCP: true},
			},
		},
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
