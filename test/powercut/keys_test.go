package powercut_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"roost/images"
	"roost/images/uki/authenticode"
	"roost/test/powercut"
	"roost/test/scenario"
	"roost/updater"
	"roost/updater/secureboot"
)

// rotationRelease is a release with real signatures.
type rotationRelease struct {
	kernel, loader []byte
	signers        *images.Signers
	updates        []images.KeyUpdate
}

// rotation has release 10, the three phases of a rotation of db as 11 to 13, and a later release.
var rotation = sync.OnceValue(func() map[string]rotationRelease {
	id := func(n int64) images.Digest { return certificateOf(signed(tinyLoader("257"), n)) }
	updates := []images.KeyUpdate{{Variable: "db", Certificate: id(2)}, {Variable: "dbx", Certificate: id(1)}}
	all := map[string]rotationRelease{}
	for i, signer := range []int64{1, 1, 2, 2, 2} {
		version := fmt.Sprint(10 + i)
		all[version] = rotationRelease{
			signed(unsignedKernel(version), signer), signed(tinyLoader("257"), signer),
			&images.Signers{SecureBoot: id(signer)}, updates[:(i+1)/2],
		}
	}
	return all
})

func certificateOf(program []byte) images.Digest {
	return images.DigestOf(must(authenticode.Certificate(program)).Raw)
}

// keyHost implements updater.SecureBoot. Its variables db and dbx are lists of digests.
type keyHost struct{ *loaderHost }

func (n nvram) certificates(name string) (list []images.Digest) {
	for _, id := range strings.Fields(n[name]) {
		list = append(list, images.Digest(id))
	}
	return list
}

func (h keyHost) Keys() (secureboot.Keys, error) {
	vars := readNVRAM(h.vars)
	return secureboot.Keys{
		Enforced: true, KEK: []images.Digest{""}, DB: vars.certificates("db"), DBX: vars.certificates("dbx"),
	}, nil
}

func (h keyHost) Append(u images.KeyUpdate) error {
	h.remember()
	nvram{u.Variable: readNVRAM(h.vars)[u.Variable] + " " + string(u.Certificate)}.write(h.t, h.vars)
	h.remember()
	return nil
}

func (h keyHost) Files(context.Context) (f secureboot.Files, err error) {
	var partitions [2]fstest.MapFS
	for i, x := range extents() {
		partitions[i] = fstest.MapFS{}
		files, _ := powercut.ReadFAT(h.Recorder, x.Offset, x.Size) // no file system has no files
		for _, file := range files {
			partitions[i][file.Path] = &fstest.MapFile{Data: file.Content()}
		}
	}
	loaders, kernels, failed := secureboot.Scan(partitions[1])
	f.Rescue = append(loaders, kernels...)
	f.Loaders, f.Kernels, err = secureboot.Scan(partitions[0])
	return f, errors.Join(err, failed)
}

// take installs a version, or rolls "back", or replaces the "loader".
func (h keyHost) take(step string) {
	if step == "loader" {
		h.try()
		return
	}
	h.SecureBoot = h
	h.BeforeFirmwareChange = nil
	want := updater.Committed
	if step == "back" {
		want = updater.RolledBack
		h.check(h.Rollback(h.t.Context()))
	} else {
		h.check(h.Clear(release(step).UKI.Digest), h.Update(h.t.Context(), step, false))
	}
	h.advance()
	h.restart()
	h.advance()
	if h.Status().Phase != want {
		h.t.Fatalf("%s: %+v", step, h.Status())
	}
	h.want = rotation()[h.up.version].loader
	h.reconcile()
}

// verifiedBoot is stricter than firmware, which would try the next file: db and dbx must admit the first choice.
func (h keyHost) verifiedBoot(d io.ReaderAt, options, keys nvram) error {
	up, err := h.powerOn(d, options)
	if err != nil {
		return err
	}
	for _, program := range [][]byte{up.loader.Program, kernel(up.version)} {
		id := certificateOf(program)
		if !slices.Contains(keys.certificates("db"), id) || slices.Contains(keys.certificates("dbx"), id) {
			return fmt.Errorf("the firmware refuses %v or %s", up.option, up.name)
		}
	}
	return nil
}

// TestRotationPowerCut requires each torn state of a rotation of db to boot, also without boot options.
func TestRotationPowerCut(t *testing.T) {
	scenario.Require(t, "power-cut-model")
	states := 0
	first := rotation()["10"]
	for name, steps := range map[string]string{
		"with rollbacks":  "11 back 11 12 loader back loader 12 loader 13 back 13",
		"host was off":    "13 back 13 loader 14",
		"loader was late": "11 12 13 loader 14",
	} {
		h := keyHost{newLoaderHost(t, first.loader, rotation()["12"].loader)}
		h.check(h.Append(images.KeyUpdate{Variable: "db", Certificate: first.signers.SecureBoot}))
		h.restart()
		h.take("10")
		h.check(h.esp(0).RemoveFile("EFI/Linux/edge_1.efi")) // it is unsigned
		h.history = []memory{}
		h.restart()
		for _, step := range strings.Fields(steps) {
			h.take(step)
		}
		h.SecureBoot = h
		if err := h.Update(t.Context(), "11", true); !errors.Is(err, secureboot.ErrSigner) {
			t.Errorf("%s: the old key gives %v", name, err)
		}
		for c := range h.cuts(8) {
			err := h.verifiedBoot(c.disk, c.nvram, c.nvram)
			if err == nil {
				err = h.verifiedBoot(c.disk, nil, c.nvram)
			}
			if err != nil {
				t.Fatalf("%s, %+v: %v", name, c.state, err)
			}
			states++
		}
	}
	if states < 10_000 {
		t.Errorf("only %d states", states)
	}
	scenario.Figure(t, "torn states that boot", fmt.Sprintf("%d of %[1]d", states))
}
