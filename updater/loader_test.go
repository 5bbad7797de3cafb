package updater_test

import (
	"context"
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"unicode/utf16"

	"roost/updater"
	"roost/updater/boot"
)

// firmware is a machine that knows how it was started from EFI variables alone, which are as systemd-boot 257 leaves
// them. Its disk comes behind other boot options, such as the network, when place is above 0.
type firmware struct {
	*machine
	vars  boot.Variables
	place int
	tries int // boot options that lead to the disk and failed this time

	silent bool // a kernel that crashes leaves no record
}

func onFirmware(t *testing.T, place int) *firmware {
	t.Helper()
	f := &firmware{machine: start(t), vars: boot.Variables{Dir: t.TempDir()}, place: place}
	f.updater.Host = f
	f.write(t, "")
	return f
}

func (f *firmware) Facts(ctx context.Context) (updater.Facts, error) {
	facts, err := f.machine.Facts(ctx)
	if err == nil {
		facts.Started, err = f.vars.Started()
	}
	return facts, err
}

func (f *firmware) Evidence(ctx context.Context, id string) (updater.BootLogs, error) {
	found, err := f.machine.Evidence(ctx, id)
	if f.silent {
		found.Pstore = nil
	}
	return found, err
}

// write leaves the variables of a start. The last counted image is named until a reset, whatever is started then.
func (f *firmware) write(t *testing.T, counted string) {
	t.Helper()
	text := func(s string) (b []byte) {
		for _, unit := range append(utf16.Encode([]rune(s)), 0) {
			b = binary.LittleEndian.AppendUint16(b, unit)
		}
		return b
	}
	const loader, global = "-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f", "-8be4df61-93ca-11d2-aa0d-00e098032b8c"
	order := []byte{0, 0, 1, 0, 2, 0, 3, 0, 4, 0}
	for name, value := range map[string][]byte{
		"LoaderEntrySelected" + loader: text(f.file), "LoaderBootCountPath" + loader: text(`\EFI\Linux\` + counted),
		"BootOrder" + global: order, "BootCurrent" + global: order[2*(f.place+f.tries):][:2],
	} {
		if err := os.WriteFile(filepath.Join(f.vars.Dir, name), append([]byte{6, 0, 0, 0}, value...),
			0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// update brings the machine to a reference and lets it go on, through one reboot, until there is nothing to do.
func (f *firmware) update(t *testing.T, reference string, force bool) {
	t.Helper()
	if err := f.updater.Update(t.Context(), reference, force); err != nil {
		t.Fatal(err)
	}
	advance := func() {
		for range 50 {
			if more, err := f.updater.Advance(t.Context()); err != nil {
				t.Fatal(err)
			} else if !more {
				return
			}
		}
		t.Fatal("no end")
	}
	advance()
	if !f.rebooting {
		t.Fatalf("no reboot:\n%s", f.describe())
	}
	file, version, ok := f.esp.PowerOn(3, 20, func(v string) boot.Outcome {
		if f.behaviours[v].outcome == boot.Refused {
			f.tries++
		}
		return f.behaviours[v].outcome
	})
	if !ok {
		t.Fatal("nothing starts")
	}
	f.file = file
	f.version = version
	f.rebooting = false
	f.boots++
	counted := ""
	for _, name := range slices.Sorted(maps.Keys(f.esp.Files())) {
		if n, _ := boot.ParseName(name); n.Counted {
			counted = name
		}
	}
	f.write(t, counted)
	if err := f.updater.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	advance()
}

// rebuilt offers version 1 built anew as 1.1: the same root, another UKI.
type rebuilt struct{ *firmware }

func (r rebuilt) Open(ctx context.Context, _ string) (*updater.Source, error) {
	source, err := r.firmware.Open(ctx, "1.1")
	if err == nil {
		source.Release.Version = "1"
	}
	return source, err
}

// TestRefusedRebuild: the firmware refuses the running version built anew, signed with a key that it does not know.
// With equal root hashes the name of the image decides which of the two runs, and the loader's variables still hold
// both.
func TestRefusedRebuild(t *testing.T) {
	f := onFirmware(t, 0)
	f.behaviours["1.1"] = behaviour{outcome: boot.Refused}
	f.updater.Fetcher = rebuilt{f}
	f.update(t, "1", true)
	want(t, f.machine, "runs 1 by edge_1.efi", "rolled-back", "left: firmware")
	if _, version, ok := f.esp.PowerOn(1, 1, func(v string) boot.Outcome { return f.behaviours[v].outcome }); !ok ||
		version != "1" {
		t.Errorf("the next power-on starts %q, %t", version, ok)
	}
}

// TestCauseBehindNetwork: that the disk is not the firmware's first option says nothing of the image on it.
func TestCauseBehindNetwork(t *testing.T) {
	for _, test := range []struct {
		outcome boot.Outcome
		silent  bool
		want    string
	}{{boot.Reset, false, "left: panic"}, {boot.Reset, true, "left: hang"}, {boot.Refused, false, "left: firmware"}} {
		f := onFirmware(t, 1)
		f.silent = test.silent
		f.behaviours["2"] = behaviour{outcome: test.outcome}
		f.update(t, "2", false)
		want(t, f.machine, "runs 1", "rolled-back", test.want)
	}
}
