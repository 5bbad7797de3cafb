package command

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRecoveryKeyEncodings(t *testing.T) {
	key := strings.Repeat("abcdefgh-", 7) + "abcdefgh"
	text := key + "\r\n" + fingerprintLabel + " 1234\r\n"
	wide := strings.Join(strings.Split(text, ""), "\x00") + "\x00"
	file := filepath.Join(t.TempDir(), "key")
	for saved, want := range map[string]string{
		text:              "[" + key + "] 1234 <nil>",
		"\ufeff" + text:   "[" + key + "] 1234 <nil>",
		"\xff\xfe" + wide: "[" + key + "] 1234 <nil>",
		wide:              "saved as UTF-8",
	} {
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintln(readRecoveryKeys(file)); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", saved, got, want)
		}
	}
}
