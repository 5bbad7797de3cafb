package firewall

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"roost/appliance/api"
)

// The host 10.0.0.1 listens on the ports 22, 9100 and, with IPv6, 9200. Its last connection in IPv4 is outgoing.
const (
	sockets4 = `  sl  local_address rem_address   st tx_queue rx_queue
   0: 00000000:0016 00000000:0000 0A 00000000:00000000
   1: 0100000A:238C 00000000:0000 0A 00000000:00000000
   2: 0100000A:0016 077100CB:C000 01 00000000:00000000
   3: 0100000A:238C 077100CB:C001 01 00000000:00000000
   4: 0100000A:238C 077100CB:C002 01 00000000:00000000
   5: 0100000A:238C 087100CB:C003 06 00000000:00000000
   6: 0100000A:238C 0100000A:C004 01 00000000:00000000
   7: 0100000A:C005 097100CB:01BB 01 00000000:00000000
`
	sockets6 = `   0: 00000000000000000000000000000000:23F0 00000000000000000000000000000000:0000 0A
   1: 0000000000000000FFFF00000100000A:23F0 0000000000000000FFFF0000077100CB:C006 01
   2: B80D0120000000000000000001000000:23F0 B80D0120FFFF00000000000007000000:C007 01
`
)

func TestAuditReportsOpenConnections(t *testing.T) {
	root := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(root, "proc/net"), 0o700))
	must(t, os.WriteFile(filepath.Join(root, "proc/net/tcp"), []byte(sockets4), 0o600))
	must(t, os.WriteFile(filepath.Join(root, "proc/net/tcp6"), []byte(sockets6), 0o600))
	all := []api.FirewallDenial{
		{Source: "203.0.113.7", Protocol: "tcp", Port: 9100, Packets: 2, Connected: true},
		{Source: "2001:db8:0:ffff::7", Protocol: "tcp", Port: 9200, Packets: 1, Connected: true},
		{Source: "203.0.113.7", Protocol: "tcp", Port: 9200, Packets: 1, Connected: true},
	}
	for config, want := range map[string][]api.FirewallDenial{
		"firewall: {mode: audit}":   all,
		"firewall: {mode: enforce}": nil,

		`firewall: {mode: audit, rules: {a: {port: "9200", from: [any]}}}`: all[:1],
	} {
		a := &Agent{Root: root, loaded: shipped(t, config), query: "1"}
		if got := a.status().Denials; !slices.Equal(got, want) {
			t.Errorf("%s: got %+v", config, got)
		}
	}
	counted := []api.FirewallDenial{{Source: "203.0.113.7", Protocol: "tcp", Port: 9100, Packets: 2}}
	if got := shipped(t, "firewall: {mode: audit}").withConnected(counted, readSockets(root)); !slices.Equal(got, all) {
		t.Errorf("with a counted denial: got %+v", got)
	}
}

func FuzzParseSockets(f *testing.F) {
	f.Add(sockets4)
	f.Add(sockets6)
	f.Fuzz(func(t *testing.T, text string) {
		for client := range clientsOf(parseSockets(text)) {
			if !client.IsValid() {
				t.Errorf("invalid client in %q", text)
			}
		}
	})
}
