package inventory

import (
	"strings"
	"testing"
	"unicode"
)

func FuzzParseNeighbors(f *testing.F) {
	const reply = `{"parameters":{"Neighbors":[{"InterfaceIndex":2,"InterfaceName":"eno1","Neighbors":[` +
		`{"ChassisID":"52:54:00:00:00:09","PortID":"ge-0/0/7","SystemName":"tor\u001b[2J"}]}]}}` + "\x00"
	if got := parseNeighbors(strings.NewReader(reply))["eno1"]; got != "tor?[2J ge-0/0/7" {
		f.Errorf("the neighbor is %q", got)
	}
	f.Add(reply)
	f.Fuzz(func(t *testing.T, reply string) {
		for _, text := range parseNeighbors(strings.NewReader(reply)) {
			if strings.ContainsFunc(text, unicode.IsControl) || len([]rune(text)) > 105 {
				t.Errorf("the neighbor is %q", text)
			}
		}
	})
}
