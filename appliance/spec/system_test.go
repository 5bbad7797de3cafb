package spec

import (
	"encoding/json"
	"strings"
	"testing"
)

const allSettings = `{
	"proxy": {"url": "http://p.example:3128^", "username": "u^", "password": "secret^", "noProxy": [".a.example^"]},
	"timeZone": "Etc/GMT+1^", "sysctl": {"net.ipv4.conf.eth0/7.rp_filter^": "1\t2^"},
	"modules": [{"name": "vfio-pci^", "options": ["ids=8086:1,8086:2^"]}], "syslog": {"server": "2001:db8::1^"},
	"ptp": {"interface": "eno1^", "transport": "L2^", "delayMechanism": "P2P^", "timestamping": "software^"}}`

func validateJSON(t *testing.T, text string) error {
	t.Helper()
	c := &Config{}
	if err := json.Unmarshal([]byte(strings.ReplaceAll(text, "^", "")), c); err != nil {
		t.Fatal(err)
	}
	return c.Validate()
}

// TestSystemLineBreaks puts a line break at each ^ in turn.
func TestSystemLineBreaks(t *testing.T) {
	if err := validateJSON(t, allSettings); err != nil {
		t.Fatal(err)
	}
	for i, r := range allSettings {
		if r != '^' {
			continue
		}
		for _, end := range []string{`\n`, `\r`, `\nx`} {
			err := validateJSON(t, allSettings[:i]+end+allSettings[i:])
			if err == nil || strings.ContainsAny(err.Error(), "\r\n") || strings.Contains(err.Error(), "secret") {
				t.Errorf("%s after %s: %v", end, allSettings[i-10:i], err)
			}
		}
	}
}

func TestSystemRefusals(t *testing.T) {
	for _, test := range [][2]string{
		{`"proxy": {"url": "p.example:3128"}`, `"p.example:3128"`},
		{`"proxy": {"url": "http://u:secret@p.example"}`, "move them"},
		{`"proxy": {"url": "http://p.example/a.pac"}`, "HOST:PORT"},
		{`"proxy": {"url": "http://p.example", "noProxy": ["a,b"]}`, `"a,b"`},
		{`"certificateAuthorities": "ca.pem"`, "PEM"},
		{`"timeZone": "../UTC"`, `"../UTC"`},
		{`"sysctl": {"net.//.a": "1"}`, `"net.//.a"`},
		{`"sysctl": {"vm.swappiness": ""}`, `"vm.swappiness"`},
		{`"modules": [{"name": "a-b"}, {"name": "a_b"}]`, "twice"},
		{`"modules": [{"name": "-r"}]`, `"-r"`},
		{`"ptp": {}`, "eno1"},
		{`"syslog": {"server": "tls://logs.example"}`, "scheme"},
	} {
		err := validateJSON(t, "{"+test[0]+"}")
		if err == nil || !strings.Contains(err.Error(), test[1]) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", test[0], err)
		}
	}
}
