package uki_test

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"roost/images/uki"
	"roost/images/uki/authenticode"
)

func FuzzLoader(f *testing.F) {
	plain, err := os.ReadFile("/usr/lib/systemd/boot/efi/systemd-bootx64.efi")
	if err != nil {
		f.Fatalf("%v: install systemd-boot-efi", err)
	}
	addon, _ := uki.Addon("amd64", "quiet")
	shim := uki.Shim{Program: addon, MokManager: []byte("manager"), Certificate: []byte("certificate")}
	loader, err := uki.AttachShim(plain, shim)
	if err != nil || uki.ShimOf(plain) != nil || !reflect.DeepEqual(uki.ShimOf(loader), &shim) ||
		!strings.HasPrefix(uki.LoaderInfo(loader), "systemd-boot 2") {
		f.Fatalf("got %q, %v", uki.LoaderVersion(loader), err)
	}
	if uki.SBATLevel("roost-addon,2\n").Check(addon) == nil ||
		uki.SBATLevel("roost-addon,1\ngrub,5").Check(addon) != nil {
		f.Error("SBAT does not compare the generations of an add-on")
	}
	f.Add(loader, "sbat,1,2025021800\nshim,4\n")
	f.Add(addon, ",\x00")
	f.Fuzz(func(_ *testing.T, program []byte, level string) {
		uki.LoaderVersion(program)
		_, _ = (&uki.Shim{Program: program}).Level()
		_, _ = authenticode.Certificate(program)
		_ = uki.SBATLevel(level).Check(program)
	})
}
