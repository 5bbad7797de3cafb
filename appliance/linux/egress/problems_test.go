package egress

import (
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/spec"
)

func TestSiteProblems(t *testing.T) {
	for settings, want := range map[string]string{
		`"syslog": {"server": "127.0.0.1:6514"}`:                                          "127.0.0.1 (syslog)",
		`"syslog": {"server": "localhost"}`:                                               "localhost (syslog)",
		`"syslog": {"server": "10.77.0.2"}`:                                               "",
		`"syslog": {"server": "logs.example"}`:                                            "",
		`"backup": {"smb": {"server": "10.77.0.2"}}`:                                      "10.77.0.2 (backup)",
		`"backup": {"smb": {"server": "10.77.0.3"}}`:                                      "",
		`"backup": {"s3": {"endpoint": "https://[fe80::1]:9000"}}`:                        "fe80::1 (backup)",
		`"backup": {"data": {"s3": {"endpoint": "https://10.77.0.10:30900"}}}`:            "10.77.0.10 (backup.data)",
		`"backup": {"data": {"readOnly": true, "s3": {"endpoint": "https://10.77.0.2"}}}`: "",
		`"backup": {"data": {"readOnly": true, "smb": {"server": "[::1]"}}}`:              "::1 (backup.data)",
	} {
		var site spec.SiteConfig
		if err := json.Unmarshal([]byte(`{"addresses": ["10.77.0.10/24"], `+settings+"}"), &site); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(Guard{}.SiteProblems(&site, []string{"10.77.0.2"}), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}
