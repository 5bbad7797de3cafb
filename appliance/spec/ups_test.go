package spec

import (
	"encoding/json"
	"strings"
	"testing"
)

func configWithUPS(t *testing.T, section string) *Config {
	t.Helper()
	c := &Config{Schema: 1, Hostname: "a"}
	if err := json.Unmarshal([]byte(section), &c.UPS); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestUPSValidation(t *testing.T) {
	const card = `"driver": "snmp-ups", "port": "10.0.0.5"`
	for section, want := range map[string]string{
		`{"driver": "usbhid-ups", "options": {"pollonly": ""}, "recharge": "0s"}`: "",
		`{"server": "ups@[fd00::5]:3493"}`:                                        "",
		`{` + card + `, "password": "Winter"}`:                                    "",

		`{}`:                                   "either a driver",
		`{"driver": "a", "server": "ups@nas"}`: "either a driver",
		`{"driver": "../../bin/sh"}`:           "name of a NUT driver",
		`{"driver": "a -k"}`:                   "name of a NUT driver",
		`{"driver": "a", "port": "b\nc"}`:      "ups.port",
		`{"driver": "snmp-ups"}`:               "network card",
		`{"server": "nas"}`:                    "NAME@HOST",
		`{"server": "a b@nas"}`:                "NAME@HOST",
		`{"server": "ups@nas", "port": "1"}`:   "belong to a driver",
		`{"driver": "a", "reserve": "3m"}`:     "4m to 1h",
		`{"driver": "a", "recharge": "-1s"}`:   "0s to 4h",

		`{"driver": "a", "password": "Winter"}`:              "only the driver snmp-ups",
		`{"server": "ups@nas", "username": "a"}`:             "only the driver snmp-ups",
		`{"driver": "a", "options": {"user": "root"}}`:       "the site sets it",
		`{"driver": "a", "options": {"b": "c\nd"}}`:          "ups.options",
		`{` + card + `, "password": "Winter\n"}`:             "printable ASCII",
		`{` + card + `, "username": "a", "password": "Win"}`: "at least 8",
		`{` + card + `, "options": {"Community": "Winter"}}`: "not secret",
	} {
		got := ""
		if err := configWithUPS(t, section).Validate(); err != nil {
			got = err.Error()
		}
		if (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "Winter") {
			t.Errorf("%s: got %q, want %q", section, got, want)
		}
	}
}

func TestUPSPassword(t *testing.T) {
	have := configWithUPS(t, `{"driver": "snmp-ups", "port": "10.0.0.5", "password": "Winter"}`)
	shown := have.Public()
	if shown.UPS.Password != "" || have.WithoutAccounts().UPS != nil {
		t.Fatal("the community is shown")
	}
	if kept, err := shown.KeepPasswords(have); err != nil || kept.UPS.Password != "Winter" {
		t.Errorf("the community is not kept: %v", err)
	}
	shown.UPS.Port = "10.0.0.6"
	if _, err := shown.KeepPasswords(have); err == nil {
		t.Error("another device gets the stored community")
	}
}
