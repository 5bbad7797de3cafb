package lab

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestPackages: the Debian package suggests what virtual machines need, and make host installs it.
func TestPackages(t *testing.T) {
	for file, list := range map[string]string{"builder/install/deb.go": `(?m)^Suggests: (.*)$`,
		"Makefile": `(?m)^HOST := (.*)$`} {
		text, err := os.ReadFile(filepath.Join("../..", file))
		if err != nil {
			t.Fatal(err)
		}
		found := regexp.MustCompile(list).FindSubmatch(text)
		if found == nil {
			t.Fatalf("%s has no list of packages", file)
		}
		names := strings.Fields(strings.ReplaceAll(string(found[1]), ",", " "))
		for _, want := range []string{emulatorPackage, firmwarePackage} {
			if !slices.Contains(names, want) {
				t.Errorf("%s does not name %s", file, want)
			}
		}
	}
}

// TestUnpackedEmulator: what roost lab emulator has unpacked comes before what is on the path, and makes up for it.
func TestUnpackedEmulator(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	t.Setenv("PATH", t.TempDir())
	if err := CheckNeeds(VirtualMachine); err == nil || !strings.Contains(err.Error(), emulatorPackage+"\n") {
		t.Errorf("without QEMU it says %v", err)
	}
	if err := CheckNeeds(Container); err != nil {
		t.Errorf("containers need %v", err)
	}
	dir, err := EmulatorDir()
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, Emulator)
	if err := os.MkdirAll(filepath.Join(dir, "qemu"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(program, nil, 0o755); err != nil {
		t.Fatal(err)
	}
	if found, err := FindEmulator(); err != nil || found != program {
		t.Errorf("it finds %q, %v", found, err)
	}
}

func TestMajor(t *testing.T) {
	for text, want := range map[string]int{
		"QEMU emulator version 7.2.22 (Debian 1:7.2+dfsg-7+deb12u18)\nCopyright (c) 2003": 7,
		"QEMU emulator version 10.0.13 (Debian 1:10.0.13+ds-0+deb13u1)":                   10,
		"qemu-system-x86_64: no such thing":                                               0,
	} {
		if got := major(text); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
}
