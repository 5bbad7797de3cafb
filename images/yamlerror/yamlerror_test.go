package yamlerror

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"roost/images/charset"
)

func TestLocate(t *testing.T) {
	for text, want := range map[string]int{
		"# shop\nname: a\nunits:\n  enable: [a]\n define:\n    b: c\nx: y\n": 5,
		"schema: 1\ndns:\n  - a\n\n ntp: [b]\n":                              5,
		"schema: 1\r\ndns: [a]\r\n ntp: [b]":                                 3,
		"schema: 1\nrevision: 2\n ntp: [b]\n":                                3,
		"a: 1\nb:\n  - c: 1\n    d: 2\n   e: 3\n":                            5,
		"a: 1\nb:\n  c: 1\n\n\td: 2\n":                                       5,
		"a: 1\nb: |\n  one\n  two\n\tthree\n":                                5,
		"a: 1\nb: [c, d\ne: 1\n":                                             2,
	} {
		utf16 := "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
		for _, text := range []string{text, string(charset.Decode([]byte(utf16)))} {
			err := yaml.Unmarshal([]byte(text), new(yaml.Node))
			if err == nil {
				t.Fatalf("%q is valid", text)
			}
			if got := Locate([]byte(text), err); got.Line != want || !strings.Contains(got.Hint, "indent") {
				t.Errorf("%q: %+v, want line %d", text, got, want)
			}
		}
	}
}
