package spec

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestFirewallRefusals(t *testing.T) {
	rule := func(fields string) string { return `{"rules": {"a": {` + fields + `}}}` }
	for text, want := range map[string]string{
		`{"mode": "on"}`:                            "want enforce, audit or off",
		`{"management": ["office"]}`:                "want an address",
		`{"management": ["fe80::1%eth0"]}`:          "want an address",
		`{"management": ["::ffff:10.0.0.1"]}`:       "want an address",
		`{"storage": ["10.0.0.7/24"]}`:              "write the network 10.0.0.0/24",
		`{"storage": ["subnet/san"]}`:               "network.subnets has no such entry",
		`{"rules": {"a b": {"from": ["any"]}}}`:     "want names",
		rule(`"port": "80"`):                        "want sources",
		rule(`"port": "90-80"`):                     "want a port",
		rule(`"port": "65536"`):                     "want a port",
		rule(`"port": "0"`):                         "want a port",
		rule(`"protocol": "icmp"`):                  "want tcp",
		rule(`"protocol": "gre", "port": "1"`):      "has no ports",
		rule(`"action": "drop"`):                    "want allow or deny",
		rule(`"action": "deny", "from": ["hosts"]`): "cannot be denied",
	} {
		c := &Config{}
		if err := json.Unmarshal([]byte(text), &c.Firewall); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.Validate(), c.Problems()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", text, got, want)
		}
	}
}
