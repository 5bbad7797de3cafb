package boot_test

import (
	"errors"
	"reflect"
	"testing"

	"roost/updater/boot"
	"roost/updater/boot/boottest"
)

// TestAddonTrialNames includes a version with a tilde, whose files must not be taken for FAT aliases of each other.
func TestAddonTrialNames(t *testing.T) {
	for _, version := range []string{"1.0.0", "2~rc1", "1a", "addons"} {
		p := &boottest.Partition{}
		esp := boot.ESP{Volume: p}
		files := boot.AddonFiles{"a.addon.efi": []byte("a")}
		uki, data := boottest.UKI("edge", version)
		p.Put(uki.Base+".efi", data)
		err := errors.Join(esp.ArmAddons(t.Context(), uki, files), esp.Commit(t.Context(), uki), esp.Collect(uki))
		want := uki.AddonTrialFiles(data, files)
		want[uki.Base+".efi"] = data
		if err != nil || !reflect.DeepEqual(p.Files(), want) {
			t.Fatalf("%s: %q, %v", version, p.Files(), err)
		}
		file, _, _ := p.PowerOn(1, 1, func(string) boot.Outcome { return boot.Up })
		vars := boot.Variables{Dir: t.TempDir()}
		if err := vars.SetStarted(file); err != nil {
			t.Fatal(err)
		}
		if s, err := vars.Started(); err != nil || !s.Addons || !s.Trial || s.Entry.Base != uki.Base {
			t.Errorf("%s: %+v, %v", file, s, err)
		}
		if err := errors.Join(esp.EndAddonTrial(t.Context(), uki), esp.MarkBad(uki)); err != nil {
			t.Fatal(err)
		}
		if esp.ArmAddons(t.Context(), uki, files) == nil {
			t.Error("a trial without a good fallback is armed")
		}
	}
}
