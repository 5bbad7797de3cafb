package released

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/component/openstack/vm"
	"roost/appliance/spec"
	"roost/test/definition"
)

// TestFourthHardware compares the hardware that a restore infers for each saved VM with what libvirt had for it.
func TestFourthHardware(t *testing.T) {
	s := openRepository(t, "shop")
	checked := map[string]bool{}
	for _, b := range s.backups {
		if b.Kind != spec.DataVM || checked[b.Name] {
			continue
		}
		checked[b.Name] = true
		dir := s.export(t, b.ID)
		files := map[string][]byte{}
		for _, name := range vm.DescriptiveFiles() {
			if content, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
				files[name] = content
			}
		}
		records := readFile(t, filepath.Join(dir, "openstack.json"))
		got, inferred, err := vm.SavedHardware(records, files, b.Disks[0].Name)
		if err != nil || !inferred {
			t.Fatalf("%s: inferred %t, %v", b.Name, inferred, err)
		}
		for key, want := range hardwareOf(t, s.read(t, "domains/"+b.Item+".xml")) {
			if got[key] != want {
				t.Errorf("%s has %s=%q, want %q", b.Name, key, got[key], want)
			}
		}
	}
	if len(checked) != 4 {
		t.Errorf("the repository has the VMs %v", checked)
	}
}

// hardwareOf returns the image properties that select the hardware in libvirt's XML.
func hardwareOf(t *testing.T, domain []byte) map[string]string {
	t.Helper()
	fields := definition.Fields{}
	if err := fields.AddXML("", domain); err != nil {
		t.Fatal(err)
	}
	value := func(path string) string { return strings.Trim(fields[path], `"`) }
	out := map[string]string{
		"hw_firmware_type": "bios", "os_secure_boot": "", "hw_machine_type": "pc", "hw_qemu_guest_agent": "",
		"hw_disk_bus": value("/devices/disk/target/@bus"), "hw_vif_model": value("/devices/interface/model/@type"),
	}
	if value("/os/loader") != "" {
		out["hw_firmware_type"] = "uefi"
	}
	if value("/os/loader/@secure") == "yes" {
		out["os_secure_boot"] = "required"
	}
	if strings.Contains(value("/os/type/@machine"), "q35") {
		out["hw_machine_type"] = "q35"
	}
	if value("/devices/channel/target/@name") != "" {
		out["hw_qemu_guest_agent"] = "yes"
	}
	return out
}
