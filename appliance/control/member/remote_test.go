package member

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestRouted(t *testing.T) {
	urls := func(hosts string) (list []string) {
		for host := range strings.FieldsSeq(hosts) {
			list = append(list, "https://"+host+":7444")
		}
		return list
	}
	for name, c := range map[string]struct{ own, prefixes, others, want string }{
		"one subnet":     {"10.77.0.2", "10.77.0.2/24", "10.77.0.3 10.77.0.4", ""},
		"server":         {"10.77.0.2", "10.77.0.2/24", "10.77.0.3 10.79.0.2", "10.79.0.2"},
		"witness":        {"10.79.0.2", "10.79.0.2/24", "10.77.0.2 10.77.0.3", "10.77.0.2 10.77.0.3"},
		"moving site":    {"10.78.0.2", "10.77.0.2/24 10.78.0.2/24", "10.77.0.3 10.78.0.4", ""},
		"link is down":   {"10.77.0.2", "10.78.0.2/24", "10.77.0.3 10.77.0.4", ""},
		"DHCPv6":         {"[fd00::2]", "fd00::2/128", "[fd00::3] [fd01::2]", "[fd01::2]"},
		"name of a peer": {"10.77.0.2", "10.77.0.2/24", "controller.example", ""},
	} {
		var prefixes []netip.Prefix
		for text := range strings.FieldsSeq(c.prefixes) {
			prefixes = append(prefixes, netip.MustParsePrefix(text))
		}
		if got := routed(urls(c.own)[0], urls(c.others), prefixes); !slices.Equal(got, urls(c.want)) {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
