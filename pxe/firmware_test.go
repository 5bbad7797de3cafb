package pxe_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/images/uki"
	"roost/pxe"
	"roost/test/scenario"
)

// firmware is OVMF in a virtual machine without disk on the hub of a wire.
type firmware struct {
	serial string
}

const pxe6Support = "name=opt/org.tianocore/IPv6PXESupport,string="

// power starts the machine; it runs until the test ends. bios takes QEMU's BIOS with its iPXE ROM instead of OVMF, rom
// leaves that ROM in the network card of OVMF's machine, which puts iPXE in the place of OVMF's own PXE. More are
// arguments for QEMU.
func (w *wire) power(httpOnly, bios, rom bool, more ...string) *firmware {
	w.t.Helper()
	hub := w.name + "-hub"
	dir := w.t.TempDir()
	run(w.t, "ip", "-n", hub, "tuntap", "add", "machine", "mode", "tap")
	run(w.t, "ip", "-n", hub, "link", "set", "machine", "master", "bridge", "up")
	f := &firmware{serial: filepath.Join(dir, "serial")}
	card := "virtio-net-pci,netdev=net,mac=52:54:00:00:00:42"
	if !bios && !rom {
		card += ",romfile="
	}
	arguments := []string{"qemu-system-x86_64", "-machine", "q35,graphics=off", "-accel", "tcg,thread=multi", "-m",
		"512", "-display", "none", "-serial", "file:" + f.serial,
		"-netdev", "tap,id=net,ifname=machine,script=no,downscript=no", "-device", card}
	if !bios {
		variables, err := os.ReadFile("/usr/share/OVMF/OVMF_VARS_4M.fd")
		if err != nil {
			w.t.Fatal(err)
		}
		if err := os.WriteFile(dir+"/vars", variables, 0o600); err != nil {
			w.t.Fatal(err)
		}
		arguments = append(arguments, "-drive", "if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd",
			"-drive", "if=pflash,format=raw,file="+dir+"/vars")
		if !slices.Contains(more, "-fw_cfg") {
			arguments = append(arguments, "-fw_cfg", pxe6Support+"n")
		}
	}
	if httpOnly {
		arguments = append(arguments, "-fw_cfg", "name=opt/org.tianocore/IPv4PXESupport,string=n")
	}
	w.background("hub", append(arguments, more...)...)
	return f
}

// shows waits for a text on the machine's serial console.
func (f *firmware) shows(t testing.TB, text string, within time.Duration) {
	t.Helper()
	var screen []byte
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		screen, _ = os.ReadFile(f.serial)
		if bytes.Contains(screen, []byte(text)) {
			return
		}
	}
	t.Fatalf("console does not show %q:\n%q", text, screen[max(0, len(screen)-2000):])
}

// bigUKI makes a UKI of 32 MiB whose kernel is noise: firmware loads and starts the stub in it, and the stub says what
// it thinks of the kernel.
func bigUKI(t testing.TB) string { return makeUKI(t, random(1, 16<<20)) }

func makeUKI(t testing.TB, kernel []byte) string {
	t.Helper()
	stub, err := os.ReadFile("/usr/lib/systemd/boot/efi/linuxx64.efi.stub")
	if err != nil {
		t.Fatal(err)
	}
	image, err := uki.Assemble(uki.Parts{Stub: stub, OSRelease: "ID=roost\n", CommandLine: "roothash=" +
		strings.Repeat("ab", 32), Uname: "6.12",
		SBAT: "roost,1,Roost,edge,1,https://example.org\n", Kernel: kernel, Initrd: random(2, 15<<20+800_000)})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "uki.efi")
	if err := os.WriteFile(path, image, 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// stubSpeaks is on the console once the UKI runs.
const stubSpeaks = "Bad kernel image"

// course is one boot of firmware through a server.
type course struct {
	name     string
	errand   errand
	dnsmasq  bool          // has the addresses
	http     bool          // firmware is told to try HTTP boot only
	answered pxe.EventKind // the last word of DHCP
}

// boot powers a machine on and waits until the UKI runs.
func (c course) boot(t *testing.T, image string) {
	t.Helper()
	info, err := os.Stat(image)
	if err != nil {
		t.Fatal(err)
	}
	w := newHub(t)
	if c.dnsmasq {
		w.dnsmasq("other", "--no-ping")
	}
	c.errand.UKI = image
	p := w.serve(c.errand)
	on := time.Now()
	machine := w.power(c.http, false, false)
	first := p.event(t, pxe.Discovered, time.Minute)
	p.event(t, c.answered, time.Minute)
	answered := time.Now()
	var took time.Duration
	if c.http {
		took = p.event(t, pxe.HTTPDone, 3*time.Minute).Took
	} else {
		done := p.event(t, pxe.TFTPDone, 3*time.Minute)
		took = done.Took
		if done.Bytes != info.Size() {
			t.Errorf("sent %d bytes of %d", done.Bytes, info.Size())
		}
	}
	machine.shows(t, stubSpeaks, time.Minute)
	if _, rest, ok := strings.Cut(p.log.String(), "repeats="); ok {
		t.Logf("windows sent again: %s", strings.Fields(rest)[0])
	}
	t.Logf("%s: first DISCOVER %v after power on, answered %v later, UKI of %d bytes in %v (%.1f MB/s), it runs at %v",
		c.name,
		first.Time.Sub(on).Round(time.Millisecond), answered.Sub(first.Time).Round(time.Millisecond), info.Size(),
		took.Round(time.Millisecond),
		float64(info.Size())/took.Seconds()/1e6, time.Since(on).Round(time.Millisecond))
	scenario.Figure(t, "UKI transfer, "+c.name, took.Round(time.Millisecond).String())
}

// TestFirmware boots OVMF through the server in each mode.
func TestFirmware(t *testing.T) {
	scenario.Require(t, "firmware/loaders")
	image := bigUKI(t)
	for _, c := range []course{
		{"proxy", errand{Interfaces: proxy()}, true, false, pxe.Offered},
		{"http", errand{Interfaces: own(nil)}, false, true, pxe.Acknowledged},
		{"proxy http", errand{Interfaces: proxy()}, true, true, pxe.Offered},
	} {
		t.Run(c.name, func(t *testing.T) { c.boot(t, image) })
	}
}

// TestUNDI boots a BIOS machine as one whose network card knows no iPXE: it starts undionly.kpxe, which has that
// card's driver do the work, and goes on from there. The driver is that of another iPXE, which is told to load the
// file.
func TestUNDI(t *testing.T) {
	scenario.Require(t, "firmware/loaders")
	script := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(script, []byte("#!ipxe\ndhcp && chain tftp://10.77.0.1/undionly.kpxe\n"),
		0o644); err != nil {
		t.Fatal(err)
	}
	w := newHub(t)
	p := w.serve(errand{Interfaces: own(nil), UKI: bigUKI(t), IPXE: "/usr/lib/ipxe/undionly.kpxe"})
	machine := w.power(false, true, false, "-kernel", "/usr/lib/ipxe/ipxe.lkrn", "-initrd", script)
	if e := p.event(t, pxe.TFTPDone, 2*time.Minute); e.File != "undionly.kpxe" {
		t.Errorf("loaded %s", e.File)
	}
	if e := p.event(t, pxe.HTTPDone, 2*time.Minute); !strings.HasPrefix(e.File, "/ipxe/") {
		t.Errorf("then it loaded %s", e.File)
	}
	machine.shows(t, "trying again in 10 s", time.Minute) // the kernel is noise
}

// TestIPXE boots QEMU's iPXE on a BIOS machine into the script and the kernel it names.
func TestIPXE(t *testing.T) {
	scenario.Require(t, "firmware/loaders")
	w := newHub(t)
	p := w.serve(errand{Interfaces: own(nil), UKI: bigUKI(t)})
	machine := w.power(false, true, false)
	script := p.event(t, pxe.HTTPDone, 2*time.Minute)
	kernel := p.event(t, pxe.HTTPDone, 2*time.Minute)
	if !strings.HasPrefix(script.File, "/ipxe/") || !strings.HasSuffix(kernel.File, "/vmlinuz") ||
		kernel.Bytes != 16<<20 {
		t.Errorf("loaded %s, then %d bytes of %s", script.File, kernel.Bytes, kernel.File)
	}
	machine.shows(t, "trying again in 10 s", time.Minute) // the kernel is noise
}

// TestIPXEOnUEFI boots a UEFI machine with iPXE in place, with Secure Boot off: with the ROM that QEMU's cards have by
// default, which some firmware puts behind its own PXE, and with iPXE started for certain. systemd's stub then has the
// kernel take what iPXE says as its command line: it must be the UKI's own.
func TestIPXEOnUEFI(t *testing.T) {
	scenario.Require(t, "firmware/loaders")
	image := makeUKI(t, tellingKernel())
	line := "roothash=" + strings.Repeat("ab", 32)
	t.Run("ROM", func(t *testing.T) {
		w := newHub(t)
		w.serve(errand{Interfaces: own(nil), UKI: image})
		w.power(false, false, true).shows(t, line, 2*time.Minute)
	})
	t.Run("program", func(t *testing.T) {
		w := newHub(t)
		p := w.serve(errand{Interfaces: own(nil), UKI: image})
		machine := w.power(false, false, false, "-kernel", "/usr/lib/ipxe/ipxe.efi")
		if script := p.event(t, pxe.HTTPDone, 2*time.Minute); !strings.HasSuffix(script.File, "-uefi.ipxe") {
			t.Errorf("loaded %s", script.File)
		}
		machine.shows(t, "roost.uki "+line, 2*time.Minute)
	})
}
