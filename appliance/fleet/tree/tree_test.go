package tree

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

// TestRead adds one file to a directory. It is used, refused or harmless, but never lost in silence.
func TestRead(t *testing.T) {
	const dns = "dns: [192.0.2.1]\n"
	for _, test := range []struct{ name, text, refusal string }{
		{"sites/a.yaml", dns, ""},
		{"sites/a.yaml", dns + "---\nntp: [b.example]\n", "are ignored"},
		{"sites/a.yaml", "SearchDomains: [b.example]\n", "did you mean searchDomains?"},
		{"sites/a.yml", dns, "want fleet.yaml"}, {"sites/a.YAML", dns, "want fleet.yaml"},
		{"sites/a", dns, "want fleet.yaml"}, {"site/a.yaml", dns, "want fleet.yaml"},
		{"sites/shops/a.yaml", dns, "want fleet.yaml"}, {"a.yaml", dns, "want fleet.yaml"},
		{"sites/README", "?", ""}, {"sites/a.yaml~", "?", ""}, {".ci/run.yml", "?", ""}, {".ci.yml", "?", ""},
	} {
		files, err := Read(fstest.MapFS{
			"fleet.yaml": {Data: []byte("ntp: [a.example]\n")}, test.name: {Data: []byte(test.text)},
		})
		if (err == nil) != (test.refusal == "") || !strings.Contains(fmt.Sprint(err), test.refusal) {
			t.Errorf("%s with %q: got %v, want %q", test.name, test.text, err, test.refusal)
		}
		if got := files.For("shops", "a"); err == nil && (got["dns"] != nil) != (test.text == dns) {
			t.Errorf("%s: the site gets %v", test.name, got)
		}
	}
}

func TestValidateTimeZone(t *testing.T) {
	for zone, valid := range map[string]bool{"Europe/Berlin": true, "Europe/Berln": false, "Local": false} {
		if err := Validate(map[string]any{"timeZone": zone}); (err == nil) != valid {
			t.Errorf("%s: got %v", zone, err)
		}
	}
}

// TestSpellings gives an order the values that the site will store.
func TestSpellings(t *testing.T) {
	files, err := Read(fstest.MapFS{"fleet.yaml": {Data: []byte(
		"network: {ethernets: {a: {dhcp4: No}}}\nupdates: {window: {days: [Sat], from: 1:00, to: 2:00}}\n")}})
	order := files.For("", "")
	if got := fmt.Sprint(order); err != nil || Validate(order) != nil || !strings.Contains(got, "dhcp4:false") ||
		!strings.Contains(got, "days:[sat]") {
		t.Errorf("got %s, %v, %v", got, err, Validate(order))
	}
}

// TestValidateAsSite refuses the values that each site would refuse.
func TestValidateAsSite(t *testing.T) {
	for text, want := range map[string]string{
		"ntp: ['ntp://a.example']": "without scheme", "alarms: {host-ofline: {}}": "host-offline",
		"network: {ethernets: {a: {match: {name: b}}, b: {}}}": "same NIC",
	} {
		files, err := Read(fstest.MapFS{"fleet.yaml": {Data: []byte(text)}})
		if err != nil {
			t.Fatal(err)
		}
		if err := Validate(files.For("", "")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// TestBareKey keeps the meaning of a key without a value, unless it is what remains of an owned section.
func TestBareKey(t *testing.T) {
	read := func(text string) Tree {
		files, err := Read(fstest.MapFS{"fleet.yaml": {Data: []byte("ntp: [a.example]\n" + text)}})
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	const rate = "updates:\n  rate: 10Mbit\n"
	for _, test := range []struct{ before, after, want string }{
		{rate, "updates:\n#  rate: 10Mbit\n", "[] cannot use fleet.yaml, line 2: updates has no value"},
		{rate, "updates: null\n", "[] <nil>"},
		{rate, "updates:\n  rate:\n", "[fleet.yaml, line 3: updates.rate has no value"},
		{"", "updates:\n", "[fleet.yaml, line 2: updates has no value"},
		{"updates:\n", "updates:\n", "[] <nil>"},
	} {
		warnings, err := read(test.after).CheckBareKeys("", "", read(test.before).For("", ""))
		if got := fmt.Sprint(warnings, " ", err); !strings.HasPrefix(got, test.want) {
			t.Errorf("%q after %q: %s", test.after, test.before, got)
		}
	}
	got := Changes(read(rate).For("", ""), read("updates: null").For("", ""))
	if fmt.Sprint(got) != `[updates.rate: "10Mbit" is removed, with all else in updates updates: null]` {
		t.Errorf("the changes are %q", got)
	}
}

func TestDurations(t *testing.T) {
	files, err := Read(fstest.MapFS{"fleet.yaml": {Data: []byte(
		"network: {bonds: {b: {parameters: {up-delay: 1s, down-delay: 0ms}}}}")}})
	if got := show(files.For("", "")); err != nil || !strings.Contains(got, `{"down-delay":0,"up-delay":1000}`) {
		t.Errorf("got %s, %v", got, err)
	}
}
