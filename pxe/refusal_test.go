package pxe_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/iana"

	"roost/pxe"
	"roost/pxe/pxetest"
)

// TestFirmwareWithoutRelease: a machine whose firmware cannot start the release gets silence, and the operator the
// reason.
func TestFirmwareWithoutRelease(t *testing.T) {
	releases := shelf{}
	offer, _ := releases.stock(t, "1", 100_000)
	r := start(t, pxe.Config{Catalog: releases, Assigner: pxe.AssignAll(offer.Release)})
	reasons := map[iana.Arch]string{
		iana.EFI_IA32:     "release edge 1 is for amd64, the machine's firmware is 32-bit UEFI, which cannot start a 64-bit system",
		iana.EFI_X86_HTTP: "release edge 1 is for amd64, the machine's firmware is 32-bit UEFI, which cannot start a 64-bit system",
		iana.EFI_ARM64:    "release edge 1 is for amd64, the machine's firmware is EFI ARM64",
	}
	for arch := range reasons {
		m := r.machine(int(arch), arch)
		m.Tries = 1
		m.Wait = time.Second
		if _, err := m.Load(t.Context()); !errors.Is(err, pxetest.ErrIgnored) {
			t.Errorf("%s is answered: %v", arch, err)
		}
	}
	r.stop()
	for arch, want := range reasons {
		got := ""
		for _, e := range r.events {
			if e.Kind == pxe.Refused && bytes.Equal(e.Client.MAC, r.machine(int(arch), arch).MAC) {
				got = e.Reason
			}
		}
		if got != want {
			t.Errorf("%s is refused for %q, want %q", arch, got, want)
		}
	}
}

// TestFromDisk: a machine that is to start from its disk gets silence, too, and the operator is not told of a refusal.
func TestFromDisk(t *testing.T) {
	const why = "host controller-0 is installed and starts from its disk"
	r := start(t, pxe.Config{Catalog: shelf{},
		Assigner: pxe.AssignerFunc(func(context.Context, pxe.Client) pxe.Verdict {
			return pxe.Verdict{Refuse: why, FromDisk: true}
		})})
	m := r.machine(1, iana.EFI_X86_64)
	m.Tries = 1
	m.Wait = time.Second
	if _, err := m.Load(t.Context()); !errors.Is(err, pxetest.ErrIgnored) {
		t.Errorf("it is answered: %v", err)
	}
	r.stop()
	told := false
	for _, e := range r.events {
		told = told || e.Kind == pxe.FromDisk && e.Reason == why
		if e.Kind == pxe.Refused {
			t.Errorf("it is refused: %s", e.Reason)
		}
	}
	if !told {
		t.Errorf("nobody is told why: %+v", r.events)
	}
}
