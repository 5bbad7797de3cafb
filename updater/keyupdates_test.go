package updater_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/images"
	"roost/test/scenario"
	"roost/updater"
	"roost/updater/secureboot"
)

// keyStore is the Secure Boot state of a machine whose versions 1.1, 2 and 3 are the phases of a rotation.
// test/powercut has the real replacement of the loader.
type keyStore struct {
	m              *machine
	keys           secureboot.Keys
	loader, rescue images.Digest
	announced      int // boot in which BeforeFirmwareChange has last succeeded

	hookError, writeError error
}

func newRotatingMachine(t *testing.T) *machine {
	m := newMachine(t)
	m.firmware = &keyStore{m: m, loader: "old", rescue: "old",
		keys: secureboot.Keys{Enforced: true, KEK: []images.Digest{"kek"}, DB: []images.Digest{"old"}}}
	updates := []images.KeyUpdate{
		{Variable: "db", Certificate: "new", KEK: "kek"}, {Variable: "dbx", Certificate: "old", KEK: "kek"},
	}
	signers := map[string]images.Digest{"0.9": "other", "1": "old", "1.1": "old", "2": "new", "3": "new"}
	for version, signer := range signers {
		r := m.documents[version]
		r.Signers = &images.Signers{SecureBoot: signer}
		r.KeyUpdates = updates[:map[string]int{"1.1": 1, "2": 1, "3": 2}[version]]
		m.documents[version] = r
	}
	return m
}

func (k *keyStore) boots(version string) bool {
	return k == nil || !slices.ContainsFunc(
		[]images.Digest{k.loader, k.rescue, k.m.documents[version].Signers.SecureBoot},
		func(id images.Digest) bool { return !slices.Contains(k.keys.DB, id) || slices.Contains(k.keys.DBX, id) })
}

func (k *keyStore) attach(u *updater.Updater) {
	if k == nil {
		return
	}
	u.SecureBoot = k
	u.Signers = k.m.documents[k.m.version].Signers
	u.BeforeFirmwareChange = func(context.Context, string) error {
		err := errors.Join(k.hookError, k.m.disk.Tick())
		if err == nil {
			k.announced = k.m.boots
		}
		return err
	}
}

func (k *keyStore) Keys() (secureboot.Keys, error) { return k.keys, nil }

func (k *keyStore) Files(context.Context) (secureboot.Files, error) {
	f := secureboot.Files{Loaders: []images.Digest{k.loader}, Rescue: []images.Digest{k.rescue}}
	for _, image := range k.m.esp.Model(1).Images {
		if image.Listed && strings.HasSuffix(strings.ToLower(image.File), ".efi") {
			f.Kernels = append(f.Kernels, k.m.documents[image.Version].Signers.SecureBoot)
		}
	}
	return f, nil
}

func (k *keyStore) Append(u images.KeyUpdate) error {
	if k.announced != k.m.boots {
		panic("the keys change without BeforeFirmwareChange")
	}
	if err := errors.Join(k.writeError, k.m.disk.Tick()); err != nil {
		return err
	}
	list := map[string]*[]images.Digest{"db": &k.keys.DB, "dbx": &k.keys.DBX}[u.Variable]
	*list = append(*list, u.Certificate)
	return nil
}

// take performs a step of a rotation: a version, "back" or "loader". It reports false after a power cut.
func (m *machine) take(t *testing.T, step string) bool {
	t.Helper()
	if !m.work(t) {
		return false
	}
	var err error
	switch {
	case step == "loader":
		m.firmware.loader = m.updater.Signers.SecureBoot
		m.firmware.rescue = m.updater.Signers.SecureBoot
	case step != "back":
		err = errors.Join(m.updater.Clear(manifest(step)), m.updater.Update(t.Context(), step, true))
	case m.updater.Status().Phase == updater.Committed:
		err = m.updater.Rollback(t.Context())
	}
	if err != nil && !cut(err) {
		t.Fatalf("%s: %v\n%s", step, err, m.describe())
	}
	return m.work(t)
}

// TestRotationResumes cuts the power at each durable operation of a rotation that rolls each phase back once. The
// machine must boot, complete the rotation, and refuse the old key.
func TestRotationResumes(t *testing.T) {
	stride := 11
	seeds := uint64(1)
	runs := 0
	if scenario.Is("power-cut-model") {
		stride = 1
		seeds = 6
	}
	for seed := range seeds {
		for at, wasCut := 1, true; wasCut; at += stride {
			m := newRotatingMachine(t)
			m.on(t, 0)
			m.disk.CutAt(at, seed%2 == 1)
			wasCut = false
			for _, step := range strings.Fields("1.1 back 1.1 2 loader back loader 2 loader 3 back 3") {
				for !m.take(t, step) {
					wasCut = true
					runs++
					m.restart(seed)
					if !m.on(t, seed) {
						t.Fatalf("cut at %d, seed %d: nothing boots:\n%s", at, seed, m.describe())
					}
				}
			}
			err := m.updater.Update(t.Context(), "1.1", true)
			if m.version != "3" || !errors.Is(err, secureboot.ErrSigner) {
				t.Fatalf("cut at %d, seed %d: the old key gives %v:\n%s", at, seed, err, m.describe())
			}
		}
	}
	scenario.Figure(t, "power cuts after which the rotation completes", fmt.Sprintf("%d of %[1]d", runs))
}

func TestKeyUpdatesAreSkipped(t *testing.T) {
	failure := errors.New("failure")
	for _, c := range []struct {
		steps         string
		hook, write   error
		runs, because string
	}{
		{"3", nil, nil, "3", "the fallback release still needed it"},
		{"3 back", nil, nil, "1", "the fallback release still needed it"},
		{"2 3", nil, nil, "3", "the boot loader still needed it"},
		{"1.1", failure, nil, "1.1", "not added to db: failure"},
		{"1.1", nil, failure, "1.1", "the firmware refused"},
		{"2", failure, nil, "1", "not added to db: failure"},
		{"2", nil, failure, "1", "the firmware refused"},
	} {
		m := newRotatingMachine(t)
		m.firmware.hookError = c.hook
		m.firmware.writeError = c.write
		m.on(t, 0)
		if err := m.updater.Update(t.Context(), "0.9", true); !errors.Is(err, secureboot.ErrSigner) {
			t.Errorf("an unknown signer gives %v", err)
		}
		for _, step := range strings.Fields(c.steps) {
			m.take(t, step)
		}
		reason := fmt.Sprint(m.updater.Status().Reason, m.updater.SkippedKeyUpdate(m.firmware.keys))
		if m.version != c.runs || !strings.Contains(reason, c.because) || m.firmware.keys.DBX != nil {
			t.Errorf("%+v: %s runs with %+v: %s", c, m.version, m.firmware.keys, reason)
		}
	}
}
