package vm

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"roost/appliance/api"
)

func compressed(text string) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write([]byte(text))
	w.Close()
	return out.Bytes()
}

const biosDomain = `<domain><os><type machine="pc-i440fx-10.0"/><boot dev="hd"/></os><devices>
	<interface><mac address="a"/><model type="e1000"/></interface></devices></domain>`

func TestSavedHardware(t *testing.T) {
	local := func(fields string) string { return `{"server": {"image": {"id": "deleted"}, ` + fields + `}}` }
	const root = `"OS-EXT-SRV-ATTR:root_device_name": `
	for name, c := range map[string]struct {
		definition string
		files      map[string][]byte
		want       string
	}{
		"nova's copy outlasts a change of the image": {
			`{"server": {"image": {"properties": {"hw_firmware_type": "uefi", "hw_machine_type": "q35",
			"hw_vif_model": null}}}, "image": {"hw_firmware_type": "bios"}}`, nil,
			"firmware uefi, machine q35, disk bus virtio and NIC model virtio",
		},
		"libvirt corrects a volume whose properties were changed": {
			`{"volumes": {"sda": {"id": "a", "volume_image_metadata": {"hw_firmware_type": "uefi",
			"hw_machine_type": "q35", "os_secure_boot": "required"}}}}`,
			map[string][]byte{domainFile: []byte(biosDomain)},
			"firmware bios, machine pc, disk bus virtio and NIC model e1000",
		},
		"0.4, with its image": {
			`{"image": {"hw_disk_bus": "sata"}}`, nil, "firmware bios, machine pc, disk bus sata and NIC model virtio",
		},
		"0.4, Windows": {
			local(root + `"/dev/sda", "metadata": {"roost:os": "windows-2022", "roost:iso": "setup"}`),
			map[string][]byte{variablesFile: compressed("\xaaK\x00E\x00K\x00\x00\x00")},
			"inferred firmware uefi with Secure Boot, machine q35, disk bus sata and NIC model e1000e",
		},
		"0.4, Windows with BIOS": {
			local(root + `"/dev/sda", "metadata": {"roost:os": "windows-2022"}`), nil,
			"inferred firmware bios, machine q35, disk bus sata and NIC model e1000e",
		},
		"0.4, imported with IDE": {
			local(root + `"/dev/hda", "metadata": {"roost:os": "linux"}`), nil,
			"inferred firmware bios, machine pc, disk bus ide and NIC model virtio",
		},
		"0.4, from another client": {
			local(root + `"/dev/vda"`), map[string][]byte{variablesFile: compressed("")},
			"inferred firmware uefi, machine q35, disk bus virtio and NIC model virtio",
		},
	} {
		properties, inferred, err := SavedHardware([]byte(c.definition), c.files, "sda")
		if got := either(inferred, "inferred ", "") + hardware(properties).String(); got != c.want || err != nil {
			t.Errorf("%s:\ngot  %s, %v\nwant %s", name, got, err, c.want)
		}
	}
}

// TestOverridesAreConsistent checks that any valid choice takes effect, and gives hardware that nova accepts.
func TestOverridesAreConsistent(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	choose := func() api.VMHardware {
		pick := func(values ...string) string { return append(values, "")[random.IntN(len(values)+1)] }
		for {
			h := api.VMHardware{
				Firmware: pick("bios", "uefi"), Machine: pick("pc", "q35"), DiskBus: pick(api.VMDiskBuses()...),
			}
			if h.Validate() == nil {
				return h
			}
		}
	}
	for range 2000 {
		before := hardware{keyCDROMBus: "ide"}
		choice := choose()
		before.override(choose())
		r := &restoration{creation: &creation{}, in: restorationOf("", ""), saved: saved{Image: map[string]any{}}}
		for key, value := range before {
			r.saved.Image[key] = value
		}
		r.in.Hardware = choice
		if r.planHardware() != nil {
			if before.firmware() != "uefi" || choice.Firmware != "" {
				t.Fatalf("%v refuses %+v", before, choice)
			}
			continue
		}
		h := hardware(r.hardware)
		isApplied := func(key, value string) bool { return value == "" || h[key] == value }
		if !isApplied(keyFirmware, choice.Firmware) || !isApplied(keyMachine, choice.Machine) ||
			!isApplied(keyDiskBus, choice.DiskBus) || h.firmware() == "uefi" && !h.isQ35() ||
			h.isQ35() && slices.Contains([]string{h[keyDiskBus], h[keyCDROMBus]}, "ide") {
			t.Fatalf("%v with %+v gives %v", before, choice, h)
		}
	}
}

func TestReplacementNeedsSameFirmware(t *testing.T) {
	const definition = `{"server": {"image": {"properties": {"hw_firmware_type": %q}}}}`
	s := newSite(t, false)
	s.find("servers", "other")["OS-EXT-STS:vm_state"] = "stopped"
	in := restorationOf(fmt.Sprintf(definition, "uefi"), "")
	in.Replaced = &Source{
		Kind: KindVM, ID: "other", Disks: []SourceDisk{{Name: "sda"}}, Definition: fmt.Appendf(nil, definition, "bios"),
	}
	if err := s.tryRestore(in); !api.Conflict.In(err) {
		t.Errorf("got %v", err)
	}
}

func FuzzSavedHardware(f *testing.F) {
	f.Add([]byte(savedVM), []byte(biosDomain), compressed("variables"))
	f.Add([]byte(`{"server": {"image": {}}}`), []byte("<a/>"), []byte{})
	f.Fuzz(func(t *testing.T, definition, domain, variables []byte) {
		files := map[string][]byte{domainFile: domain, variablesFile: variables}
		if properties, _, err := SavedHardware(definition, files, "sda"); err == nil && properties == nil {
			t.Error("there is neither hardware nor an error")
		}
	})
}
