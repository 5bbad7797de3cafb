package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"unsafe"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Addresses of a lab. Every lab has a namespace of its own, so all use the same.
const (
	Subnet     = "10.77.0.0/24"
	Gateway    = "10.77.0.1" // the bridge's address
	Controller = "10.77.0.2" // a site's first controller, by convention
	Bridge     = "roost0"    // the bridge in the lab's namespace; a boot server listens there
	mtu        = 1500
)

// network is a lab's network namespace.
type network struct{ name string }

// up creates the namespace and its bridge, if they do not exist.
func (n network) up() error {
	if _, err := os.Stat(filepath.Join(namespaces, n.name)); err != nil {
		if err := shareNamespaces(); err != nil {
			return fmt.Errorf("cannot share %s: %v", namespaces, err)
		}
		if err := createNamespace(n.name); err != nil {
			return err
		}
	}
	return n.do(func() error {
		if err := linkUp("lo"); err != nil {
			return err
		}
		return addBridge(Bridge, Gateway)
	})
}

// namespaces is where ip-netns(8) looks for network namespaces.
const namespaces = "/run/netns"

// shareNamespaces makes that directory a shared mount, as ip-netns(8) does at its first use. If ip-netns did it later,
// it would hide our mounts, and the lab's namespace could be neither entered nor removed.
func shareNamespaces() error {
	if err := os.MkdirAll(namespaces, 0o755); err != nil {
		return err
	}
	err := unix.Mount("", namespaces, "none", unix.MS_SHARED|unix.MS_REC, "")
	if !errors.Is(err, unix.EINVAL) { // EINVAL: it is not a mount point yet
		return err
	}
	if err := unix.Mount(namespaces, namespaces, "none", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	return unix.Mount("", namespaces, "none", unix.MS_SHARED|unix.MS_REC, "")
}

// createNamespace creates a named network namespace without moving this process into it.
func createNamespace(name string) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	here, err := netns.Get()
	if err != nil {
		return fmt.Errorf("cannot create network namespace %s: %v", name, err)
	}
	defer here.Close()
	h, err := netns.NewNamed(name) // enters it
	if err != nil {
		return fmt.Errorf("cannot create network namespace %s: %v", name, err)
	}
	h.Close()
	if err := netns.Set(here); err != nil {
		return fmt.Errorf("cannot leave network namespace %s: %v", name, err)
	}
	return nil
}

func linkUp(name string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("cannot bring up %s: %v", name, err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("cannot bring up %s: %v", name, err)
	}
	return nil
}

// tap creates a persistent tap device on the bridge master.
func (n network) tap(master, name string) error {
	return n.do(func() error {
		if _, err := netlink.LinkByName(name); err == nil {
			return nil
		}
		bridge, err := netlink.LinkByName(master)
		if err != nil {
			return fmt.Errorf("cannot find bridge %s: %v", master, err)
		}
		tap := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: name, MTU: mtu, MasterIndex: bridge.Attrs().Index},
			Mode: netlink.TUNTAP_MODE_TAP}
		if err := netlink.LinkAdd(tap); err != nil {
			return fmt.Errorf("cannot create tap device %s: %v", name, err)
		}
		return linkUp(name)
	})
}

// disableChecksumOffload turns off TX checksum offload on a veth port (ETHTOOL_STXCSUM). A userspace switch in the
// container forwards packets unchanged, so they need valid checksums.
func disableChecksumOffload(port string) error {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("cannot set up %s: %v", port, err)
	}
	defer unix.Close(s)
	value := struct{ command, data uint32 }{0x17, 0}
	request := struct {
		name [unix.IFNAMSIZ]byte
		data unsafe.Pointer
		_    [16]byte
	}{data: unsafe.Pointer(&value)}
	copy(request.name[:], port)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(s), unix.SIOCETHTOOL,
		uintptr(unsafe.Pointer(&request))); errno != 0 {
		return fmt.Errorf("cannot set up %s: %v", port, errno)
	}
	return nil
}

// unplug removes a machine's port.
func (n network) unplug(name string) error {
	return n.do(func() error {
		link, err := netlink.LinkByName(name)
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			return nil
		}
		if err == nil {
			err = netlink.LinkDel(link)
		}
		if err != nil {
			return fmt.Errorf("cannot remove network port %s: %v", name, err)
		}
		return nil
	})
}

// setLink sets a machine's port up or down.
func (n network) setLink(name string, up bool) error {
	return n.do(func() error {
		link, err := netlink.LinkByName(name)
		if err != nil {
			return fmt.Errorf("cannot find port %s: %v", name, err)
		}
		if up {
			return netlink.LinkSetUp(link)
		}
		return netlink.LinkSetDown(link)
	})
}

// down removes the namespace and with it every device.
func (n network) down() error {
	if err := netns.DeleteNamed(n.name); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("cannot remove network namespace %s: %v", n.name, err)
	}
	return nil
}

// do runs f on a thread inside the namespace. Sockets that f opens and processes that it starts remain there.
func (n network) do(f func() error) error {
	result := make(chan error, 1)
	go func() {
		// If the thread cannot be moved back, it stays locked and exits with this goroutine.
		runtime.LockOSThread()
		result <- n.enter(f)
	}()
	return <-result
}

func (n network) enter(f func() error) error {
	here, err := netns.Get()
	if err != nil {
		return fmt.Errorf("cannot enter network namespace %s: %v", n.name, err)
	}
	defer here.Close()
	there, err := netns.GetFromName(n.name)
	if err != nil {
		return fmt.Errorf("cannot enter network namespace %s: %v", n.name, err)
	}
	defer there.Close()
	if err := netns.Set(there); err != nil {
		return fmt.Errorf("cannot enter network namespace %s: %v", n.name, err)
	}
	err = f()
	if back := netns.Set(here); back == nil {
		runtime.UnlockOSThread()
	}
	return err
}
