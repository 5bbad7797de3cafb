package charset_test

import (
	"testing"

	"roost/images/charset"
)

func TestDecode(t *testing.T) {
	for data, want := range map[string]string{
		"":                      "",
		"a":                     "a",
		"Köln":                  "Köln",
		"\xef\xbb\xbfKöln":      "Köln",
		"\xff\xfeK\x00\xf6\x00": "Kö",
		"\xfe\xff\x00K\x00\xf6": "Kö",
		"\xff\xfeK\x00\xf6":     "K\ufffd",
		"K\x00l\x00":            "K\x00l\x00",
		"K\xf6ln":               "K\xf6ln",
	} {
		if got := charset.Decode([]byte(data)); string(got) != want {
			t.Errorf("%q becomes %q, want %q", data, got, want)
		}
	}
}
