package powercut_test

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/images/disk/esp"
	"roost/test/powercut"
	"roost/test/scenario"
	"roost/updater/boot"
)

// recordLoaderUpdate records the first check of a host, a failed trial, a passed one, and the repair of a destroyed
// primary partition.
func recordLoaderUpdate(t *testing.T, old, next []byte) *loaderHost {
	h := newLoaderHost(t, old, next)
	h.history = []memory{}
	h.rejects = next
	h.restart()
	refused := h.try().Refused
	h.rejects = nil
	h.check(h.ClearLoader(refused))
	h.try()
	h.destroyPrimary()
	h.restart()
	h.requireLoader(next)
	return h
}

// cut is a host after a power cut.
type cut struct {
	state powercut.State
	disk  *powercut.Image
	memory
}

// cuts returns the torn disks of a recording. Of the variables and the journal, which change atomically, each has
// its value from any time between the surrounding flushes.
func (h *loaderHost) cuts(seeds int) iter.Seq[cut] {
	rebuilder := &powercut.Rebuilder{Log: h.Recorder.Log, Base: bytes.NewReader(nil), Size: hostSize}
	random := rand.New(rand.NewPCG(scenario.Seed(h.t), 0))
	return func(yield func(cut) bool) {
		for s := range h.Recorder.Log.States(seeds) {
			from := slices.IndexFunc(h.history, func(m memory) bool { return m.entry >= s.Cut })
			if from <= 0 { // the installation
				continue
			}
			to := from
			for to+1 < len(h.history) && h.history[to].entry == s.Cut && h.Recorder.Log.Entries[s.Cut-1].Flush {
				to++
			}
			for i := from; i <= to; i++ {
				c := cut{s, rebuilder.Image(s), memory{nvram: nvram{}, trial: h.history[i-random.IntN(2)].trial}}
				names := maps.Clone(h.history[i-1].nvram)
				maps.Copy(names, h.history[i].nvram)
				for _, name := range slices.Sorted(maps.Keys(names)) {
					if value, ok := h.history[i-random.IntN(2)].nvram[name]; ok {
						c.nvram[name] = value
					}
				}
				if !yield(c) {
					return
				}
			}
		}
	}
}

// TestLoaderPowerCut requires each torn state to boot, also with erased NVRAM. On a sample, fsck.vfat and the updater
// then have to complete the update.
func TestLoaderPowerCut(t *testing.T) {
	seeds := 1
	sample := 150
	least := 1000
	if scenario.Is("power-cut-model") {
		seeds = 12
		sample = 29
		least = 10_000
	}
	states := 0
	resumed := 0
	for name, pair := range map[string][2][]byte{
		"new signer": {oldLoader(), signed(tinyLoader("258"), 2)},
		"to shim":    {oldLoader(), tinyShim(4, "shim,4")},
		"new shim":   {tinyShim(4, "shim,4"), tinyShim(5, "shim,4")},
		"from shim":  {tinyShim(4, "shim,4"), newLoader()},
	} {
		h := recordLoaderUpdate(t, pair[0], pair[1])
		n := 0
		for c := range h.cuts(seeds) {
			for _, vars := range []nvram{c.nvram, nil} {
				if _, err := h.powerOn(c.disk, vars); err != nil {
					t.Fatalf("%s, %+v with %d variables: %v", name, c.state, len(vars), err)
				}
			}
			n++
			if n%sample == 0 {
				c.resume(t, pair[0], pair[1])
				resumed++
			}
		}
		states += n
	}
	if states < least {
		t.Errorf("only %d states", states)
	}
	scenario.Figure(t, "torn states that boot", fmt.Sprintf("%d of %[1]d", states))
	scenario.Figure(t, "of these, resumed to the end", fmt.Sprint(resumed))
}

// partitionFiles is a disk whose partitions are files, as fsck.vfat needs them.
type partitionFiles [2]*os.File

func (f partitionFiles) ReadAt(p []byte, at int64) (int, error) {
	return f[(at-mib)/esp.MinSize].ReadAt(p, (at-mib)%esp.MinSize)
}

func (f partitionFiles) WriteAt(p []byte, at int64) (int, error) {
	if at < mib || at >= hostSize-mib { // the partition table
		return len(p), nil
	}
	return f[(at-mib)/esp.MinSize].WriteAt(p, (at-mib)%esp.MinSize)
}

func (c cut) resume(t *testing.T, old, next []byte) {
	var files partitionFiles
	for i := range files {
		files[i] = must(os.Create(filepath.Join(t.TempDir(), "esp")))
		defer os.Remove(files[i].Name())
		defer files[i].Close()
	}
	defer func() {
		if t.Failed() {
			t.Logf("after %+v with %s", c.state, c.trial)
		}
	}()
	h := blankHost(t, files, old, next)
	h.check(files[0].Truncate(esp.MinSize), files[1].Truncate(esp.MinSize), c.disk.Overlay(files),
		h.journal.Write("loader.json", []byte(c.trial)))
	for _, f := range files {
		fsck := exec.Command("fsck.vfat", "-a", f.Name())
		if err := fsck.Run(); fsck.ProcessState.ExitCode() != 1 {
			h.check(err)
		}
	}
	c.nvram.write(t, h.vars)
	h.restart()
	h.check(h.ClearLoader(h.reconcile().Refused)) // a cut during the trial boot fails the trial
	h.restart()
	h.try()
	h.requireLoader(next)
}

// TestLoaderUpdateOnFirmware boots OVMF and systemd-boot on a torn state of each kind, and on trials of faulty loaders.
// The firmware must reach the kernel through the file that the model names.
func TestLoaderUpdateOnFirmware(t *testing.T) {
	scenario.Require(t, "firmware/loaders")
	real := must(os.ReadFile(loaderPath()))
	h := recordLoaderUpdate(t, signed(real, 1), signed(real, 2))
	seen := map[string]bool{}
	for c := range h.cuts(2) {
		for _, vars := range []nvram{c.nvram, nil} {
			up := must(h.powerOn(c.disk, vars))
			kind := fmt.Sprintf("%v %s with variables %t", up.option, up.name.Base, vars != nil)
			if !seen[kind] && (c.state.Mode == powercut.Torn512 || vars["BootNext"+globalVendor] != "") {
				seen[kind] = true
				t.Run(kind, func(t *testing.T) { bootFirmware(t, c.disk, vars, up.option, token(0)) })
			}
		}
	}
	scenario.Figure(t, "torn states booted by OVMF", fmt.Sprint(len(seen)))
	for name, c := range map[string]struct {
		loader []byte
		tokens string
	}{
		"empty loader":    {nil, token(0)},
		"crashing loader": {pe(7, program{outcome: boot.Reset}), token(7) + token(0)},
	} {
		t.Run(name, func(t *testing.T) {
			h := newLoaderHost(t, signed(real, 1), c.loader)
			h.restart()
			if !must(h.ArmLoader(t.Context(), false)) {
				t.Fatal(h.reconcile())
			}
			r := &powercut.Rebuilder{Log: h.Recorder.Log, Base: bytes.NewReader(nil), Size: hostSize}
			bootFirmware(t, r.Image(powercut.State{Cut: len(r.Log.Entries)}), readNVRAM(h.vars),
				option{0, esp.Loader("amd64")}, c.tokens)
		})
	}
}

func bootFirmware(t *testing.T, image *powercut.Image, vars nvram, want option, tokens string) {
	dir := t.TempDir()
	efivars := t.TempDir()
	f := must(os.Create(filepath.Join(dir, "disk")))
	if err := errors.Join(f.Truncate(hostSize), image.Overlay(f), f.Close()); err != nil {
		t.Fatal(err)
	}
	vars.write(t, efivars)
	got := runFirmware(t, dir, f.Name(), storeOf(t, dir, efivars), len(tokens))
	console := string(must(os.ReadFile(filepath.Join(dir, "console"))))
	last := console[max(0, strings.LastIndex(console, "BdsDxe: starting")):]
	named := strings.Contains(last, fmt.Sprintf("HD(%d,", want.partition+1)) &&
		strings.Contains(last, strings.ReplaceAll(want.path, "/", `\`))
	if got != tokens || vars != nil && !named { // for a default path, OVMF prints only the disk
		t.Errorf("started %q, want %q through %v; console: %q", got, tokens, want, console)
	}
}
