package hypervisor

import (
	"context"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
)

// The files domstats.txt and domstatus.xml are from libvirt 9.0. Their guest has no driver for its first NIC, and its
// firmware has sent DHCP requests on the second.
const (
	recordedVM  = "5c0e8f0a-6f0b-4d52-9d0e-3a1f6f1c2b7d"
	recordedPID = "19663"
	processStat = recordedPID + " (qemu-system-x86) S 1 19170 19170 0 -1 138412416 6576 0 5 0 1641 30 0 0 20 0 4 0 " +
		"76770 1586753536 11418 18446744073709551615 1 1 1 0 0 0 268444224 4096 16451 0 0 0 17 0 0 0 0 0 0 " +
		"1 1 1 1 1 1 1 0\n"
)

func recording(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// recordedHost returns a hypervisor that runs the recorded VM. It has the given files too, or instead.
func recordedHost(t *testing.T, stats string, files map[string]string) *Agent {
	root := t.TempDir()
	for _, files := range []map[string]string{{
		guestsDir + "/instance-00000001.xml": recording(t, "domstatus.xml"),
		"proc/uptime":                        "1367.70 2000.00\n",
		"proc/" + recordedPID + "/stat":      processStat,
		"proc/" + recordedPID + "/cmdline":   "qemu-system-x86_64\x00-name\x00guest=instance-00000001\x00",
	}, files} {
		for name, text := range files {
			openstacktest.WriteFile(t, root, name, text)
		}
	}
	machine := &openstacktest.Responder{Outputs: map[string]string{"domstats": stats}}
	return &Agent{Part: deployment.Part{Root: root, Machine: machine}}
}

func TestSampleOfRecordedVM(t *testing.T) {
	_, samples := recordedHost(t, recording(t, "domstats.txt"), nil).readStats(t.Context())
	want := map[string]api.VMSample{recordedVM: {
		Name: "till", Project: "admin", Uptime: 600, Booted: true,
		CPUs: 1, CPUSeconds: 14.49, Memory: 128 << 20, MemoryUsed: 45992 << 10,
		Disks: []api.DiskSample{{Name: "vda", Size: 1 << 20}, {Name: "vdb", Size: 2 << 20}},
		NICs: []api.NICSample{{
			MAC: "fa:16:3e:00:00:01", Interface: "tap11111111-11", Model: "virtio",
			Received: api.NICCounters{Packets: 1, Bytes: 90},
		}, {
			MAC: "fa:16:3e:00:00:02", Interface: "tap22222222-22", Model: "e1000",
			Sent: api.NICCounters{Packets: 10, Bytes: 2188}, Received: api.NICCounters{Packets: 8, Bytes: 656},
		}},
	}}
	if !reflect.DeepEqual(samples, want) {
		t.Errorf("got  %+v\nwant %+v", samples, want)
	}
}

func TestOnlyABootedGuestHasCompleteCounters(t *testing.T) {
	for name, cmdline := range map[string]string{
		"migrated or resumed": "qemu-system-x86_64\x00-incoming\x00defer\x00", "ending": "",
	} {
		files := map[string]string{"proc/" + recordedPID + "/cmdline": cmdline}
		h := recordedHost(t, recording(t, "domstats.txt"), files)
		if _, samples := h.readStats(t.Context()); len(samples) != 1 || samples[recordedVM].Booted {
			t.Errorf("%s: %+v", name, samples)
		}
	}
}

func TestArrivingVMHasNoSample(t *testing.T) {
	state := strings.Replace(recording(t, "domstatus.xml"), "<vcpus>", "<job async='migration in'/><vcpus>", 1)
	h := recordedHost(t, recording(t, "domstats.txt"), map[string]string{guestsDir + "/instance-00000001.xml": state})
	if _, samples := h.readStats(t.Context()); samples == nil || len(samples) > 0 {
		t.Errorf("got %#v, want an empty measurement", samples)
	}
}

// TestDevicesWithoutCounters: libvirt prints only the name of a device that it cannot measure. Zeros would be false.
func TestDevicesWithoutCounters(t *testing.T) {
	lines := slices.DeleteFunc(strings.Split(recording(t, "domstats.txt"), "\n"), func(line string) bool {
		return strings.Contains(line, "net.0.rx") || strings.Contains(line, "net.0.tx") ||
			strings.Contains(line, ".rd.")
	})
	_, samples := recordedHost(t, strings.Join(lines, "\n"), nil).readStats(t.Context())
	if s := samples[recordedVM]; len(s.Disks) != 0 || len(s.NICs) != 1 || s.NICs[0].Model != "e1000" {
		t.Errorf("got %+v", s)
	}
}

// commandLog is a machine that records the arguments of its programs.
type commandLog struct {
	openstacktest.Machine
	lines []string
}

func (m *commandLog) Run(_ context.Context, _ []byte, _ string, args ...string) ([]byte, error) {
	m.lines = append(m.lines, strings.Join(args, " "))
	return nil, nil
}

func TestDestroyEndsOnlyTheNamedVM(t *testing.T) {
	for id, want := range map[string][]string{
		recordedVM: {"--connect qemu:///system --quiet destroy " + recordedVM}, "stopped-already": nil, "": nil,
	} {
		h := recordedHost(t, "", nil)
		machine := &commandLog{}
		h.Machine = machine
		if _, err := h.destroy(t.Context(), id); err != nil || !slices.Equal(machine.lines, want) {
			t.Errorf("%q: got %q and %v", id, machine.lines, err)
		}
	}
}
