package document

import (
	"fmt"
	"strings"
	"testing"
)

func TestNetplanForms(t *testing.T) {
	type link struct {
		Interval  uint16   `json:"mii-monitor-interval"`
		Delay     int      `json:"forward-delay"`
		Addresses []string `json:"addresses"`
	}
	for text, want := range map[string]string{
		"{mii-monitor-interval: 100ms, forward-delay: 4s}": "{100 4 []} [] <nil>",
		"mii-monitor-interval: '1s'":                       "{1000 0 []} [] <nil>",
		"forward-delay: 1500ms":                            "want a multiple of 1s",
		"addresses: [10.0.0.1/24: {lifetime: forever}]":    "{0 0 [10.0.0.1/24]} [] <nil>",
		"addresses: [10.0.0.1/24: {label: 'eth0:0'}]":      "[10.0.0.1/24]} [line 1: the label of address",
		"addresses: [10.0.0.1/24: {lifetime: 0}]":          "cannot use lifetime of address 10.0.0.1/24",
	} {
		var l link
		err := Read([]byte(text), &l)
		if got := fmt.Sprint(l, Warnings([]byte(text), &l), err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s", text, got)
		}
	}
}
