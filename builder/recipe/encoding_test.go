package recipe

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestEncodingsOfWindows(t *testing.T) {
	read := func(text string) string {
		r, err := Loader{FS: fstest.MapFS{"a.yaml": {Data: []byte(text)}}}.Load("a.yaml")
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(r.Name, r.Packages, r.warnings)
	}
	const valid = "name: a # Köln\nversion: '1.0'\narchitecture: amd64\npackages: [vim]\n" +
		"base: {suites: [{name: trixie, components: [main]}]}\n"
	if got := read(valid); strings.HasPrefix(got, "a.yaml") {
		t.Fatal(got)
	}
	texts := []string{valid, "\nKöln: a\n", "\nname: [a\n"}
	for name, saveAs := range map[string]encoding.Encoding{
		"UTF-8":    unicode.UTF8BOM,
		"UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		for _, text := range texts {
			saved, err := saveAs.NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n"))
			if err != nil {
				t.Fatal(err)
			}
			if got, want := read(saved), read(text); got != want {
				t.Errorf("%s of %q: got %s, want %s", name, text, got, want)
			}
		}
	}
	for _, text := range []string{"name: a # K\xf6ln\n", "n\x00a\x00m\x00e\x00:\x00 \x00a\x00\n\x00"} {
		if got := read(text); !strings.Contains(got, "UTF-8") {
			t.Errorf("%q: got %s", text, got)
		}
	}
}
