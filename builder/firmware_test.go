package builder_test

import (
	"bytes"
	"encoding/binary"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"roost/builder"
	"roost/builder/deb/debtest"
)

// intelUpdate returns a valid microcode update.
func intelUpdate(revision uint32) string {
	b := make([]byte, 2048)
	for at, word := range map[int]uint32{0: 1, 4: revision, 16: -(2 + revision), 20: 1} {
		binary.LittleEndian.PutUint32(b[at:], word)
	}
	return string(b)
}

// addDrivers adds a NIC driver for the initrd, a driver for the image only, and one that the recipe drops.
func (w *world) addDrivers(t *testing.T) {
	t.Helper()
	kernel := &w.suite.Packages[2]
	tools := w.suite.Packages[4].Files
	for name, info := range map[string]string{
		"nic":   "firmware=nic.bin\x00firmware=absent.bin\x00firmware=unwanted.bin",
		"hba":   "firmware=hba-*.bin\x00firmware=packed.bin",
		"radio": "firmware=radio.bin",
	} {
		kernel.Files = append(kernel.Files, debtest.File{
			Name: "usr/lib/modules/6.12.1-test/kernel/" + name + ".ko", Body: string(debtest.Module(info)),
		})
	}
	tools[len(tools)-1].Body += "cd /usr/lib/modules/$1; for m in kernel/*; do echo $m:; done >modules.dep\n"
	w.offer(t, w.suite.Packages)
	text := strings.Replace(worldRecipe, "standard", `standard, modules: [drop: radio], initrdModules: [keep: nic],
  firmware: auto, firmwareFiles: [keep: extra.txt, drop: unwanted.bin, drop: intel-ucode/0f-*]`, 1)
	if err := os.WriteFile(w.recipe(), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func firmwarePackages(version string) []debtest.Package {
	const dir = "usr/lib/firmware/"
	control := func(name string) string {
		return "Package: " + name + "\nVersion: " + version + "\nArchitecture: amd64\nDepends: not-needed"
	}
	files := []debtest.File{{Name: dir + "nic.bin", Linkname: "nic-2.bin", Type: '2', Mode: 0o777}}
	for _, name := range strings.Fields("nic-2.bin hba-1.bin packed.bin.zst radio.bin extra.txt unwanted.bin") {
		files = append(files, debtest.File{Name: dir + name, Body: "content of " + name})
	}
	return []debtest.Package{
		{Control: control("firmware-qlogic"), Files: files},
		{Control: control("intel-microcode"), Files: []debtest.File{
			{Name: dir + "intel-ucode/06-01-01", Body: intelUpdate(1)},
			{Name: dir + "intel-ucode/06-01-02.initramfs", Body: intelUpdate(1) + intelUpdate(2)},
			{Name: dir + "intel-ucode/0f-01-01", Body: intelUpdate(3)},
		}},
		{Control: control("amd64-microcode"), Files: []debtest.File{
			{Name: "lib/firmware/amd-ucode/a.bin", Body: "Zen"}, {Name: "lib/firmware/amd-ucode/a.bin.asc", Body: "x"},
			{Name: "lib/firmware/amd-ucode/b.bin", Body: "Zen 2"},
		}},
	}
}

// TestFirmware builds with a lock that has no firmware, as those of earlier releases, and then with a new one.
func TestFirmware(t *testing.T) {
	w := newWorld(t)
	w.addDrivers(t)
	shop := w.shop(t, t.TempDir())
	warnings := ""
	shop.Watch = func(e builder.Event) {
		if e.Warning {
			warnings += e.Text + "\n"
		}
	}
	build := func(warning string) *builder.Result {
		t.Helper()
		warnings = ""
		if _, err := shop.Lock(t.Context(), w.recipe(), false); err != nil {
			t.Fatal(err)
		}
		built, err := shop.Build(t.Context(), w.order(""))
		if err != nil || !strings.Contains(warnings, "drivers are missing firmware: "+warning) {
			t.Fatalf("%v, with the warnings:\n%s", err, warnings)
		}
		return built
	}
	build("hba (hba-*.bin and 1 more), nic (absent.bin and 1 more); run roost lock")

	w.suite.Firmware = firmwarePackages("1")
	w.offer(t, w.suite.Packages)
	built := build("nic (absent.bin); add")
	checkInitrd(t, built.Artifacts.Initrd.Path)
	checkSBOM(t, built.Artifacts.SBOM.Path)

	w.suite.Firmware = append(w.suite.Firmware, firmwarePackages("2")...)
	w.offer(t, w.suite.Packages)
	if cached := build("nic (absent.bin); add"); cached.Release.UKI != built.Release.UKI {
		t.Error("the same recipe produced another UKI")
	}
	if changes, err := shop.Lock(t.Context(), w.recipe(), true); err != nil || len(changes) != 3 {
		t.Errorf("an update of the lock changed %v, %v", changes, err)
	}
	w.suite.Firmware = nil
	w.offer(t, w.suite.Packages)
	if _, err := shop.Lock(t.Context(), w.recipe(), true); err == nil {
		t.Error("a partial mirror removed the firmware from the lock")
	}
}

func firmwareNames(b []byte) string {
	var names []string
	for _, found := range regexp.MustCompile(`lib/firmware/([\w./-]+)`).FindAllSubmatch(b, -1) {
		names = append(names, string(found[1]))
	}
	return strings.Join(slices.Sorted(slices.Values(names)), " ")
}

func checkInitrd(t *testing.T, path string) {
	t.Helper()
	initrd, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	early, rest, _ := bytes.Cut(initrd, []byte("TRAILER!!!"))
	for vendor, want := range map[string]string{
		"AuthenticAMD": "ZenZen 2", "GenuineIntel": intelUpdate(1) + intelUpdate(2),
	} {
		_, got, _ := bytes.Cut(early, []byte("kernel/x86/microcode/"+vendor+".bin\x00"))
		got = bytes.TrimLeft(got, "\x00")
		if at := len(early) - len(got); at%16 != 0 || !bytes.HasPrefix(got, []byte(want+"070701")) {
			t.Errorf("the microcode of %s at offset %d is misaligned or wrong", vendor, at)
		}
	}
	rest, err = zstd.DecodeTo(nil, bytes.TrimLeft(rest, "\x00"))
	if got := firmwareNames(rest); got != "extra.txt nic.bin" || !bytes.Contains(rest, []byte("content of nic-2.bin")) {
		t.Errorf("the initrd has the firmware %q, %v", got, err)
	}
}

func checkSBOM(t *testing.T, path string) {
	t.Helper()
	sbom, err := os.ReadFile(path)
	if got := firmwareNames(sbom); got != "extra.txt hba-1.bin nic.bin packed.bin.zst" {
		t.Errorf("the image has the firmware %q, %v", got, err)
	}
	for _, p := range firmwarePackages("1") {
		if name := p.Field("Package"); !bytes.Contains(sbom, []byte("pkg:deb/debian/"+name+"@1")) {
			t.Errorf("the SBOM does not list %s", name)
		}
	}
}
