package powercut_test

import (
	"errors"
	"strings"
	"testing"

	"roost/images"
	"roost/images/disk/esp"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/loader"
)

func oldLoader() []byte { return signed(tinyLoader("257"), 1) }
func newLoader() []byte { return signed(tinyLoader("258"), 1) }

// requireLoader checks that both partitions have a loader, and that the primary one boots.
func (h *loaderHost) requireLoader(program []byte) {
	h.t.Helper()
	l := loader.New("amd64", program)
	s := h.reconcile()
	if s.Digest != l.Digest() || !s.RescueReady || h.LoaderPending() ||
		!l.Installed(h.esp(0)) || !l.Installed(h.esp(1)) {
		h.t.Fatalf("want %s on both partitions, got %+v", l.Version(), s)
	}
	h.restart()
	if h.up.partition != 0 || !l.Equal(h.up.loader) {
		h.t.Fatalf("%v boots", h.up.option)
	}
}

func TestLoaderUpdate(t *testing.T) {
	for name, c := range map[string]struct {
		old, next []byte
		changes   int
	}{
		"same loader": {oldLoader(), oldLoader(), 0},
		"new version": {oldLoader(), newLoader(), 0},
		"new signer":  {oldLoader(), signed(tinyLoader("257"), 2), 1},
		"unsigned":    {tinyLoader("257"), newLoader(), 1},
		"to shim":     {oldLoader(), tinyShim(4, "shim,4"), 1},
		"new shim":    {tinyShim(4, "shim,4"), tinyShim(5, "shim,4"), 1},
		"from shim":   {tinyShim(4, "shim,4"), newLoader(), 1},
	} {
		t.Run(name, func(t *testing.T) {
			h := newLoaderHost(t, c.old, c.next)
			h.vars = t.TempDir() // a disk image has no boot options
			nvram{"SecureBoot" + globalVendor: "\x01"}.write(t, h.vars)
			h.restart()
			if s := h.try(); s.Pending || s.RescueBoot || h.changes != c.changes {
				t.Errorf("got %+v after %d changes of the measurements", s, h.changes)
			}
			h.requireLoader(c.next)
			before := len(h.Recorder.Log.Entries)
			h.reconcile()
			if len(h.Recorder.Log.Entries) != before {
				t.Error("a check of a healthy host writes to its disk")
			}
		})
	}
}

func TestFailedLoaderWaitsUntilCleared(t *testing.T) {
	next := signed(tinyLoader("258"), 2)
	for reason, fault := range map[string]func(*loaderHost){
		"ignored BootNext":         func(h *loaderHost) { h.ignoresNext = true },
		"rejected the new loader":  func(h *loaderHost) { h.rejects = next },
		"did not start the kernel": func(h *loaderHost) { h.returns = next },
		"does not count":           func(h *loaderHost) { h.ignoresCounters = true },
		"TPM in lockout":           func(h *loaderHost) { h.refusal = errors.New("TPM in lockout") },
	} {
		t.Run(reason, func(t *testing.T) {
			h := newLoaderHost(t, oldLoader(), next)
			h.restart()
			fault(h)
			s := h.try()
			if s.Refused != images.DigestOf(next) || !strings.Contains(s.Reason, reason) {
				t.Fatalf("got %+v", s)
			}
			h.firmware = firmware{loaders: h.loaders}
			h.refusal = nil
			h.requireLoader(oldLoader())
			if must(h.ArmLoader(t.Context(), false)) {
				t.Fatal("the trial is repeated")
			}
			h.check(h.ClearLoader(s.Refused))
			h.try()
			h.requireLoader(next)
		})
	}
}

func TestRevokingShimIsNotTried(t *testing.T) {
	for reason, next := range map[string][]byte{
		"would revoke the installed loader": tinyShim(5, "shim,5"),
		"would revoke edge_1.efi":           tinyShim(5, "roost,2"),
		"shim has generation 3, and 4":      tinyShim(3, "shim,3"),
	} {
		h := newLoaderHost(t, tinyShim(4, "shim,4"), next)
		nvram{"SecureBoot" + globalVendor: "\x01",
			"SbatLevelRT-605dab50-e046-4300-abb6-3dd810dd8b23": "sbat,1,2027\nshim,4\n"}.write(t, h.vars)
		h.restart()
		if id, s := h.bootID, h.reconcile(); !s.Pending || !strings.Contains(h.try().Reason, reason) || h.bootID != id {
			t.Errorf("want %q without a restart, got %+v", reason, h.reconcile())
		}
	}
}

func (h *loaderHost) destroyPrimary() {
	must(h.WriteAt(make([]byte, 4096), extents()[0].Offset))
	h.check(h.Sync())
}

func TestRescueRepairsPrimary(t *testing.T) {
	for name, damage := range map[string]func(*loaderHost){
		"file system": (*loaderHost).destroyPrimary,
		"loaders": func(h *loaderHost) {
			h.check(h.esp(0).RemoveFile(esp.Loader("amd64")), h.esp(0).RemoveFile(esp.FallbackLoader("amd64")))
		},
		"UKI": func(h *loaderHost) {
			h.check(h.esp(0).WriteFile(t.Context(), "EFI/Linux/edge_1.efi", append(kernel("1"), 0)))
		},
		"file system with an armed release": func(h *loaderHost) {
			h.check(h.Update(t.Context(), "2", false))
			h.advance()
			h.destroyPrimary()
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newLoaderHost(t, oldLoader(), oldLoader())
			h.restart()
			h.reconcile()
			damage(h)
			h.restart()
			h.advance()
			if !h.reconcile().RescueBoot {
				t.Fatal("the boot of the rescue partition is not reported")
			}
			h.update("2") // arms on the primary partition
			h.requireLoader(oldLoader())
		})
	}
}

func (h *loaderHost) update(version string) {
	h.t.Helper()
	h.check(h.Update(h.t.Context(), version, true))
	h.advance()
	h.restart()
	if _, err := h.ArmLoader(h.t.Context(), false); !errors.Is(err, updater.ErrBusy) {
		h.t.Fatalf("arming a loader during the trial of a release: %v", err)
	}
	h.advance()
	if h.up.version != version || h.up.partition != 0 || h.Status().Phase != updater.Committed {
		h.t.Fatalf("%v boots %s, phase %s", h.up.option, h.up.version, h.Status().Phase)
	}
}

func TestRescueFollowsTheCommittedRelease(t *testing.T) {
	h := newLoaderHost(t, oldLoader(), newLoader())
	has := func(want string) {
		t.Helper()
		if got := strings.Join(must(h.esp(1).Volume.Names()), " "); got != want {
			t.Fatalf("the rescue partition has %q, want %q", got, want)
		}
	}
	h.restart()
	must(h.ArmLoader(t.Context(), false))
	h.update("2") // takes the boot from the loader's trial
	h.try()
	has("edge_2.efi")
	h.check(h.Rollback(t.Context()))
	h.advance()
	has("")
	h.restart()
	h.advance()
	h.reconcile()
	has("edge_1.efi")
}

func TestLoaderTrialKeepsPendingAddons(t *testing.T) {
	h := newLoaderHost(t, oldLoader(), newLoader())
	h.restart()
	running := must(h.esp(0).Adopt("edge_1"))
	h.check(h.esp(0).ArmAddons(t.Context(), running, boot.AddonFiles{"other.addon.efi": []byte("other")}))
	if must(h.ArmLoader(t.Context(), true)) {
		t.Error("the loader takes the restart that the add-ons wait for")
	}
	s := h.try()
	if name, _, _ := h.esp(0).Find(running.AddonTrial()); s.Digest != images.DigestOf(newLoader()) || name.Left != 2 {
		t.Errorf("got %+v, and the add-ons' trial is %s", s, name)
	}
}
