package seed

import (
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/trust"
)

func TestBootInterfaces(t *testing.T) {
	site := func(mode, addresses string) *trust.SiteFile {
		return &trust.SiteFile{Controller: "https://127.0.0.2:7443",
			Config: spec.Config{Provisioning: "52:54:00:00:00:01", PXE: mode, Range: addresses,
				Interfaces: []spec.Interface{{MAC: "52:54:00:00:00:01", Gateway: "127.0.0.9"}}}}
	}
	for _, test := range []struct {
		names string
		usual Serving
		site  *trust.SiteFile
		want  string // or a part of the error
	}{
		{"a", Serving{Range: "10.0.0.1-10.0.0.9"}, nil, "a (dhcp 10.0.0.1-10.0.0.9)"},
		{"a b=proxy", Serving{Mode: "dhcp", Range: "10.0.0.1-10.0.0.9"}, nil, "a (dhcp 10.0.0.1-10.0.0.9), b (proxy)"},
		{
			"a=dhcp:10.0.0.1-10.0.0.9 b=dhcp:10.1.0.1-10.1.0.9:10.1.0.254 c=off", Serving{}, nil,
			"a (dhcp 10.0.0.1-10.0.0.9), b (dhcp 10.1.0.1-10.1.0.9 via 10.1.0.254), c (off)",
		},
		{"a b", Serving{Mode: "proxy"}, nil, "a (proxy), b (proxy)"},
		{"a b", Serving{Range: "10.0.0.1-10.0.0.9"}, nil, "the same addresses on a and b"},
		{"a=dhcp:fd00::10-fd00::1f", Serving{}, nil, "a (dhcp fd00::10-fd00::1f)"},
		{"a", Serving{}, site("dhcp", "fd00::10-fd00::1f"), "a (dhcp fd00::10-fd00::1f)"},
		{"a=", Serving{}, nil, `mode ""`},
		{"", Serving{}, site("dhcp", "127.0.0.100-127.0.0.199"), "lo (dhcp 127.0.0.100-127.0.0.199 via 127.0.0.9)"},
		{
			"a", Serving{Range: "127.0.0.1-127.0.0.9"}, site("dhcp", "127.0.0.100-127.0.0.199"),
			"a (dhcp 127.0.0.1-127.0.0.9 via 127.0.0.9)",
		},
		{"", Serving{}, site("proxy", ""), "lo (proxy)"},
		{"", Serving{}, site("off", ""), "lo (proxy)"},
		{"a=off", Serving{}, site("dhcp", "127.0.0.100-127.0.0.199"), "a (off)"},
	} {
		got, err := BootInterfaces(strings.Fields(test.names), test.usual, test.site)
		if err != nil {
			if !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: %v, want %s", test.names, err, test.want)
			}
			continue
		}
		if text := DescribeServing(got); text != test.want {
			t.Errorf("%s: %s, want %s", test.names, text, test.want)
		}
	}
}
