package command

import (
	"os"
	"path/filepath"
	"testing"
)

func TestUserData(t *testing.T) {
	file := filepath.Join(t.TempDir(), "data")
	for saved, want := range map[string]string{ // "": it is refused
		"\xef\xbb\xbf#cloud-config\r\na: 1\r\n": "#cloud-config\r\na: 1\r\n",
		"\xff\xfe#\x00!\x00\r\x00\n\x00":        "#!\n",
		"#!/bin/sh\nprintf '\r\n'":              "#!/bin/sh\nprintf '\r\n'",
		"\x1f\x8b\xff\r\n":                      "\x1f\x8b\xff\r\n",
		"#cloud-config\npackages: [vim\n":       "",
	} {
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readUserData(file); string(got) != want || (err != nil) != (want == "") || isHeaderless(got) {
			t.Errorf("%q becomes %q, want %q: %v", saved, got, want, err)
		}
	}
	if !isHeaderless([]byte("packages: [vim]\n")) {
		t.Error("YAML without #cloud-config gets no warning")
	}
}
