package document

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"roost/images/userfile"
)

// form is like what people write: texts, lists, groups, maps, and a type that reads itself.
type form struct {
	Schema     int               `json:"schema"`
	Hostname   string            `json:"hostname"`
	DNS        []string          `json:"dns"`
	Interfaces []port            `json:"interfaces"`
	Flavors    map[string]flavor `json:"flavors"`
	Since      time.Time         `json:"since"`
	Cloud      *flavor           `json:"cloud"`
}

type port struct {
	MAC       string   `json:"mac"`
	DHCP      bool     `json:"dhcp"`
	Addresses []string `json:"addresses"`
}

type flavor struct {
	CPUs int `json:"cpus"`
}

func TestRead(t *testing.T) {
	for text, want := range map[string]form{
		"hostname: w1\ndns: [10.0.0.1]\n":             {Hostname: "w1", DNS: []string{"10.0.0.1"}},
		`{"hostname": "w1", "cloud": {}}`:             {Hostname: "w1", Cloud: &flavor{}},
		"interfaces: [{dhcp: No}, {dhcp: ON}]\n":      {Interfaces: []port{{}, {DHCP: true}}},
		"hostName: 0042\n":                            {Hostname: "0042"},
		"\xef\xbb\xbfhostname: w1\r\nschema: 1\r\n":   {Hostname: "w1", Schema: 1},
		"since: 2026-12-20T10:00:00Z\ncloud:\n":       {Since: time.Date(2026, 12, 20, 10, 0, 0, 0, time.UTC)},
		"interfaces: [&a {dhcp: true}, {<<: *a}]\n":   {Interfaces: []port{{DHCP: true}, {DHCP: true}}},
		"flavors: {big: {cpus: 4}, yes: {cpus: 1}}\n": {Flavors: map[string]flavor{"big": {4}, "yes": {1}}},
	} {
		var got form
		if err := Read([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v, want %+v", text, got, err, want)
		}
	}
}

// TestWrite: what is written is read as it was, also where YAML would take a text for something else.
func TestWrite(t *testing.T) {
	have := form{Schema: 1, Hostname: "0042", DNS: []string{"10.0.0.1", "no"}, Flavors: map[string]flavor{"yes": {4}}}
	var b strings.Builder
	if err := userfile.WriteYAML(&b, have); err != nil {
		t.Fatal(err)
	}
	var got form
	if err := Read([]byte(b.String()), &got); err != nil || !reflect.DeepEqual(got, have) {
		t.Errorf("%v, %+v of\n%s", err, got, b.String())
	}
	if !strings.Contains(b.String(), "dns:\n  - 10.0.0.1\n") {
		t.Errorf("people read\n%s", b.String())
	}
}

// TestMistakes: what is wrong is told with its line and what to write.
func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"":              "the file is empty",
		"hostnam: w1\n": `line 1: unknown field "hostnam"; did you mean hostname?`,
		"hostname: w1\ninterfaces:\n  - mac: x\n    adresses: [a]\n": `line 4: unknown field "adresses"; did you mean addresses?`,
		"cloud: {colour: blue}\n":                                    `line 1: unknown field "colour"; valid fields are cpus`,
		"flavors: {big: {cpu: 4}}\n":                                 `line 1: unknown field "cpu"; did you mean cpus?`,
		"hostname: [w1]\n":                                           "line 1: hostname is a list; want a string",
		"hostname: w1\nschema: \"1\"\n":                              `line 2: schema is "1"; want a number, without quotes`,
		"hostname: w1\nschema: 2.5\n":                                `line 2: schema is 2.5; want an integer`,
		"hostname: w1\nschema: 9k\n":                                 `line 2: schema is "9k"; want a number, without a unit`,
		"interfaces:\n  - dhcp: \"true\"\n":                          `line 2: dhcp is "true"; want true or false, without quotes`,
		"dns: 10.0.0.1\n":                                            `line 1: dns is "10.0.0.1"; want a list`,
		"# site\nschema: 1\ndns:\n  - a\n hostname: b\n":             "line 5: did not find expected key; check the indentation",
		"cloud: yes\n":                                               `line 1: cloud is "yes"; want a mapping: cpus`,
		"hostname: w1\ninterfaces:\n\t- dhcp\n":                      "line 3: found character that cannot start any token; check for a tab",
		"hostname: w1\ndns: [\"n\xfcrnberg\"]\n":                     "line 2 is not UTF-8; save the file as UTF-8",
	} {
		err := Read([]byte(text), &form{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// TestUnquotedPassword reads a password as it was typed, or refuses it without repeating it.
func TestUnquotedPassword(t *testing.T) {
	for _, password := range []string{
		"!Winter2027", "!!Winter", "!Winter 2027", "!Win!Winter", "!Winter%zz", "!Winter#1", "*Winter2026", "*Winter!",
		"&Winter2027", "&Winter 2027", "&Winter!", "#Winter", "@Winter", "%Winter", "|Winter", ">Winter",
	} {
		for _, rest := range []string{"", "dns: [a]\n"} {
			err := Read([]byte("proxy:\n  user: a\n  password: "+password+"\n"+rest), &settings{})
			if err == nil || !strings.HasPrefix(err.Error(), "line 3: ") || !strings.Contains(err.Error(), "quote ") ||
				strings.Contains(err.Error(), "Winter") {
				t.Errorf("%s: %v", password, err)
			}
		}
		var got settings
		err := Read([]byte("proxy: {password: '"+password+"'}"), &got)
		if err != nil || got.Proxy.Password != password {
			t.Errorf("%s in quotes: %+v, %v", password, got.Proxy, err)
		}
	}
	for _, text := range []string{
		"proxy: {user: &a x, password: *a}", "proxy: {password: !!str 1}", "proxy:\n  password: # unchanged\n",
	} {
		if err := Read([]byte(text), &settings{}); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestLocateDevice(t *testing.T) {
	text := "flavors: {a: {devices: {edu: 1}}}\ndevices:\n  - name: edu\n"
	err := Locate([]byte(text), errors.New(`cannot use device "edu" (devices): it has no owner`))
	if !strings.HasPrefix(err.Error(), "line 3: ") {
		t.Error(err)
	}
}

func TestWarnings(t *testing.T) {
	for text, want := range map[string]string{
		"---\nhostname: 0042\nschema: 01\n---\n# end\n": "",
		"flavors: {big: {cpus: 4}, Big: {cpus: 8}}\n":   "",
		"hostname: w1\n---\ndns: [a]\n":                 "line 3: this line and the rest of the file are ignored",
		"# site\n hostname: w1\ndns: [a]\n":             "line 3: this line and the rest of the file are ignored",
		"dns: [a]\nDNS: [b]\n":                          "line 2: DNS repeats the field on line 1",
		"cloud: {cpus: 010}\n":                          "line 1: cpus is 010, which YAML reads as an octal number",
	} {
		if err := Read([]byte(text), &form{}); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		got := strings.Join(Warnings([]byte(text), &form{}), "\n")
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("hostname: w1\na: &a {<<: *a}\n")
	f.Add("interfaces: &a [*a]\n")
	f.Add("flavors: {a: &b {cpus: 1}, c: *b}\n")
	f.Fuzz(func(t *testing.T, text string) {
		var got form
		if err := Read([]byte(text), &got); err != nil && err.Error() == "" {
			t.Errorf("%q: an error without words", text)
		}
	})
}
