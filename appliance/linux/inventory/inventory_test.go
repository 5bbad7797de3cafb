package inventory

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/tools/txtar"

	"roost/test/scenario"
)

var update = flag.Bool("update", false, "rewrite the expected inventories")

// TestRead reads recorded machines: a txtar archive each, in which a line "-> TARGET" makes a symbolic link.
func TestRead(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no machines: %v", err)
	}
	for _, name := range archives {
		t.Run(filepath.Base(name), func(t *testing.T) {
			archive, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			root := plant(t, archive)
			i := Read(root)
			i.CPU.Architecture = "amd64"
			got, err := json.MarshalIndent(i, "", "  ")
			if err != nil {
				t.Fatal(err)
			}
			want := strings.TrimSuffix(name, ".txtar") + ".json"
			if *update {
				if err := os.WriteFile(want, append(got, '\n'), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			expected, err := os.ReadFile(want)
			if err != nil {
				t.Fatal(err)
			}
			if string(expected) != string(got)+"\n" {
				t.Errorf("inventory:\n%s", got)
			}
		})
	}
}

// escaped is a byte that no text has, as \x80.
var escaped = regexp.MustCompile(`\\x[0-9a-f]{2}`)

func unescape(text []byte) []byte {
	b, err := hex.DecodeString(string(text[2:]))
	if err != nil {
		panic(err) // the expression above is wrong
	}
	return b
}

func plant(t *testing.T, archive *txtar.Archive) string {
	t.Helper()
	root := t.TempDir()
	for _, file := range archive.Files {
		path := filepath.Join(root, file.Name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		text := string(file.Data)
		if target, ok := strings.CutPrefix(strings.TrimSpace(text), "-> "); ok {
			if err := os.MkdirAll(filepath.Join(filepath.Dir(path), target), 0o755); err != nil &&
				!strings.Contains(target, ".") {
				t.Fatal(err)
			}
			if err := os.Symlink(target, path); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if err := os.WriteFile(path, escaped.ReplaceAllFunc(file.Data, unescape), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// TestReadHere reads the machine the test runs on: it must report at least its CPUs and memory.
func TestReadHere(t *testing.T) {
	begin := time.Now()
	i := Read("/")
	scenario.Figure(t, "inventory", fmt.Sprintf("%.3f s", time.Since(begin).Seconds()))
	if i.CPU.Threads == 0 || i.Memory == 0 {
		t.Errorf("processors %d, memory %d", i.CPU.Threads, i.Memory)
	}
	if again := Read("/"); fmt.Sprint(again.Disks, again.PCI, again.NUMA) != fmt.Sprint(i.Disks, i.PCI, i.NUMA) {
		t.Error("two readings differ")
	}
}

func TestReadNothing(t *testing.T) {
	i := Read(t.TempDir())
	if i.Firmware.Kind != "bios" || i.Disks == nil || i.NICs == nil {
		t.Errorf("an empty tree gives %+v", i)
	}
}

// TestFiller tells what makers leave in SMBIOS from what they mean.
func TestFiller(t *testing.T) {
	for _, text := range []string{"", "To Be Filled By O.E.M.", "To be filled by OEM", "Default_string", "N/A",
		"00000000", "XXXXXXXX", "0123456789",
		"123456789", "..............", "Chassis Serial Number", "éééé", "12345", "BSN12345678901234567",
		"SYS-1234567890", "All Series", "*"} {
		if !isPlaceholder(text) {
			t.Errorf("%q is taken for real", text)
		}
	}
	for _, text := range []string{"1", "A", "CH-0042", "12", "ProLiant DL380", "S1234567", "7777B"} {
		if isPlaceholder(text) {
			t.Errorf("%q is not taken for real", text)
		}
	}
}

func FuzzUnitSerial(f *testing.F) {
	f.Add([]byte("\x00\x80\x00\x0cSERIAL000042"))
	f.Add([]byte("\x00\x80\xff\xff"))
	f.Add([]byte("\x00\x80\x00\x04\x1b[2J"))
	f.Fuzz(func(t *testing.T, page []byte) {
		serial := unitSerial(page)
		if strings.ContainsFunc(serial, unicode.IsControl) || strings.TrimSpace(serial) != serial ||
			len(serial) > 3*len(page) {
			t.Errorf("% x gives %q", page, serial)
		}
	})
}

// TestInterfaceAddresses leaves an address out that the machine holds for its site, in a network namespace.
func TestInterfaceAddresses(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root, for a network namespace")
	}
	runtime.LockOSThread() // for good: the thread ends with this test
	ns, err := netns.New()
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	own := netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(10, 77, 0, 2), Mask: net.CIDRMask(24, 32)}}
	site := netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(10, 77, 0, 100), Mask: net.CIDRMask(32, 32)}, ValidLft: 600}
	if err := errors.Join(netlink.AddrAdd(lo, &own), netlink.AddrAdd(lo, &site)); err != nil {
		t.Fatal(err)
	}
	if got := interfaceAddresses("/")["lo"]; !slices.Equal(got, []string{"10.77.0.2/24"}) {
		t.Errorf("addresses %q, want the host's own alone", got)
	}
}
