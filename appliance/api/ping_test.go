package api

import (
	"strings"
	"testing"
)

func TestPingTarget(t *testing.T) {
	type target struct {
		name string
		port uint16
	}
	for text, want := range map[string]target{
		"nas": {"nas", 0}, "nas.example.:445": {"nas.example.", 445}, "192.0.2.1:65535": {"192.0.2.1", 65535},
		"2001:db8::1": {"2001:db8::1", 0}, "[2001:db8::1]:443": {"2001:db8::1", 443},
		"": {}, ":80": {}, "nas:0": {}, "nas:65536": {}, "nas:smb": {}, "-f": {}, "a b": {}, "fe80::1%eth0": {},
		"https://nas.example": {}, "192.0.2.0/24": {}, strings.Repeat("a.", 130): {},
	} {
		name, port, err := (&PingRequest{Target: text}).Parse()
		if (target{name, port}) != want || Invalid.In(err) != (want == target{}) {
			t.Errorf("%q: %q, %d, %v", text, name, port, err)
		}
	}
}

func FuzzPingTarget(f *testing.F) {
	f.Add("[2001:db8::1]:443")
	f.Add("nas.example:445")
	f.Fuzz(func(t *testing.T, text string) {
		name, _, err := (&PingRequest{Target: text}).Parse()
		if err == nil && (name == "" || !strings.Contains(text, name) || Sanitize(text, 300) != text) {
			t.Errorf("%q has the name %q", text, name)
		}
	})
}
