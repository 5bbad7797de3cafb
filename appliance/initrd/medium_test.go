package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/images/disk/medium"
)

func TestStartedFromMedium(t *testing.T) {
	const loader = `LoaderInfo=systemd-boot LoaderImageIdentifier=\EFI\BOOT\BOOTX64.EFI`
	for variables, want := range map[string]bool{
		`StubImageIdentifier=\EFI\BOOT\BOOTX64.EFI`:         true,
		`LoaderImageIdentifier=\efi\boot/\bootaa64.efi`:     true,
		`StubImageIdentifier=/boot/ab.efi`:                  false,
		loader + ` StubImageIdentifier=\EFI\Linux\edge.efi`: false,
		loader: false,
		"":     false,
	} {
		dir := t.TempDir()
		for _, variable := range strings.Fields(variables) {
			name, value, _ := strings.Cut(variable, "=")
			data := []byte("\x06\x00\x00" + strings.ReplaceAll(value, "", "\x00"))
			if err := os.WriteFile(filepath.Join(dir, name+loaderVendor), data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := startedFromMedium(dir); got != want {
			t.Errorf("%s: got %t", variables, got)
		}
	}
}

func TestCheckMemory(t *testing.T) {
	h := medium.Header{Archive: medium.Extent{Size: 1 << 30}, Expanded: 3 << 30, Memory: 8 << 30}
	for total, want := range map[int64]string{5 << 30: "at least 8192 MiB", 6 << 30: ""} {
		if err := checkMemory(h, total); !errorHas(err, want) {
			t.Errorf("%d bytes: %v", total, err)
		}
	}
}
