package document

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestEncodingsOfWindows(t *testing.T) {
	read := func(text string) string {
		var out struct {
			Name string `json:"name" yaml:"name"`
		}
		err := Read([]byte(text), &out)
		return fmt.Sprint(out, err, Warnings([]byte(text), &out))
	}
	texts := []string{"name: Köln\n", `{"name": "Köln"}`, "name: |\n  a\n  b\n", "\nnmae: a\n", "\nname: [a\n"}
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
	if got := read("\nname: K\xf6ln\n"); !strings.Contains(got, "line 2 is not UTF-8") {
		t.Errorf("a code page: got %s", got)
	}
	if got := read("n\x00a\x00m\x00e\x00:\x00 \x00a\x00\n\x00"); !strings.Contains(got, "UTF-8") {
		t.Errorf("UTF-16 without a mark: got %s", got)
	}
}
