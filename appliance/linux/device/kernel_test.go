package device

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// The cards of the fake machine.
const (
	nic        = "0000:01:00.0"
	management = "0000:02:00.0"
	nvme       = "0000:03:00.0"
	gpu        = "0000:04:00.0"
)

// kernel imitates the PCI core on a tree of files.
type kernel struct {
	t       *testing.T
	root    string
	drivers map[string]string // the kernel's own driver of each function
	busy    map[string]bool   // device nodes that are in use
	macs    []string
	writes  []string

	rejects string // vfio-pci fails to probe this function
	crashes bool   // unbinding a driver panics
	noACS   bool   // virtual functions join the group of their parent
	claims  int    // open claims
}

// boot gives the machine its hardware as it is after a boot.
func (k *kernel) boot() {
	k.check(os.RemoveAll(filepath.Join(k.root, "sys")))
	k.check(os.RemoveAll(filepath.Join(k.root, "run")))
	k.drivers = map[string]string{}
	k.busy = map[string]bool{}
	k.macs = nil
	k.writes = nil
	for n, address := range []string{nic, management} {
		k.plug(address, "020000", "10c9", "igb", strconv.Itoa(n+1))
		k.put(dirOf(address)+"sriov_totalvfs", "7")
		base := fmt.Sprintf("sys/class/net/eth%d/", n)
		k.put(base+"type", "1")
		k.put(base+"address", fmt.Sprintf("52:54:00:00:00:0%d", n))
		k.link(base+"device", dirOf(address))
	}
	k.plug(nvme, "010802", "0953", "nvme", "3")
	k.put(dirOf(nvme)+"nvme0n1/size", "1000")
	k.link("sys/block/nvme0n1", dirOf(nvme)+"nvme0n1")
	k.plug(gpu, "030000", "56a0", "i915", "4")
	k.put(dirOf(gpu)+"drm/renderD128/dev", "226:128")
}

func dirOf(address string) string { return pciDir + "devices/" + address + "/" }

func (k *kernel) check(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

func (k *kernel) put(name, text string) {
	k.check(os.MkdirAll(filepath.Dir(filepath.Join(k.root, name)), 0o755))
	k.check(os.WriteFile(filepath.Join(k.root, name), []byte(text), 0o644))
}

func (k *kernel) get(name string) string {
	text, _ := os.ReadFile(filepath.Join(k.root, name))
	return string(text)
}

func (k *kernel) link(name, target string) {
	k.check(os.MkdirAll(filepath.Dir(filepath.Join(k.root, name)), 0o755))
	k.check(os.Symlink(filepath.Join(k.root, target), filepath.Join(k.root, name)))
}

func (k *kernel) plug(address, class, id, driver, group string) {
	for name, value := range map[string]string{"class": class, "vendor": "8086", "device": id} {
		k.put(dirOf(address)+name, "0x"+value)
	}
	k.put(dirOf(address)+"numa_node", "1")
	k.link(dirOf(address)+"iommu_group", group)
	k.drivers[address] = driver
	k.probe(address)
}

func (k *kernel) driver(address string) string {
	target, _ := os.Readlink(filepath.Join(k.root, dirOf(address), "driver"))
	return strings.TrimPrefix(target, k.root+"/")
}

func (k *kernel) probe(address string) {
	override := k.get(dirOf(address) + "driver_override")
	held := override == "" && k.get(dirOf(address)+"physfn/sriov_drivers_autoprobe") == "0"
	if k.driver(address) == "" && !held && (override == "" || address != k.rejects) {
		k.link(dirOf(address)+"driver", cmp.Or(override, k.drivers[address]))
	}
}

func vf(n int) string { return fmt.Sprintf("0000:01:10.%d", n) }

func (k *kernel) Write(path, value string) error {
	name := strings.TrimPrefix(path, k.root+"/")
	k.writes = append(k.writes, name+"="+value)
	switch filepath.Base(name) {
	case "drivers_probe":
		k.probe(value)
		return nil
	case "unbind":
		if k.crashes {
			panic("kernel panic")
		}
		if value == nvme && k.driver(nvme) == "nvme" && k.claims == 0 {
			k.t.Error("the disk could have been mounted while its driver was unbound")
		}
		return os.Remove(filepath.Dir(path))
	case "sriov_numvfs":
		count, _ := strconv.Atoi(value)
		if count > 0 && cmp.Or(k.get(name), "0") != "0" {
			return syscall.EBUSY
		}
		for n := range 7 {
			k.check(os.RemoveAll(filepath.Join(k.root, dirOf(vf(n)))))
			if n < count {
				k.link(dirOf(vf(n))+"physfn", dirOf(nic))
				k.plug(vf(n), "020000", "10ca", "igbvf", map[bool]string{false: fmt.Sprint(10 + n), true: "1"}[k.noACS])
			}
		}
	}
	k.put(name, value)
	return nil
}

func (k *kernel) Claim(path string) (io.Closer, error) {
	if k.busy[strings.TrimPrefix(path, k.root)] {
		return nil, syscall.EBUSY
	}
	k.claims++
	return k, nil
}

func (k *kernel) Close() error {
	k.claims--
	return nil
}

func (k *kernel) SetMAC(netdev string, function int, mac net.HardwareAddr) error {
	if driver := k.driver(vf(function)); driver != "" {
		k.t.Errorf("%s already drives function %d", driver, function)
	}
	k.macs = append(k.macs, netdev+" "+mac.String())
	return nil
}
