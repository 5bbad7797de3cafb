package cli

import (
	"strings"
	"testing"
)

func TestWrap(t *testing.T) {
	word := strings.Repeat("x", 39)
	for text, want := range map[string]string{
		"one\ntwo\n\nthree\n\n  roost  build\n\nfour": "one two\n\nthree\n\n  roost  build\n\nfour",
		word + " " + word + " " + word:                word + " " + word + "\n" + word,
	} {
		if got := wrap(text, 0); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
	if got := wrap(word+" "+word, 10); got != word+"\n"+strings.Repeat(" ", 10)+word {
		t.Errorf("indented: %q", got)
	}
}
