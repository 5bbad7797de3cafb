package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/updater/labdisk"
)

// bootRecord is /run/roost/boot.json, as the initrd writes it on other machines.
type bootRecord struct {
	Origin     string          `json:"origin"` // container
	RootHash   string          `json:"rootHash"`
	Trial      bool            `json:"trial"`
	Release    string          `json:"release,omitempty"`
	Interface  string          `json:"interface"`
	MAC        string          `json:"mac"`
	Address    string          `json:"address,omitempty"` // address with prefix length
	BootServer string          `json:"bootServer,omitempty"`
	Site       json.RawMessage `json:"site,omitempty"`
	Hardware   *api.Inventory  `json:"hardware"`
}

// guest is a container's init process before it executes systemd. It does the initrd's work.
type guest struct {
	*Machine
	root     string // directory where the container's root is assembled
	started  labdisk.Started
	hardware *api.Inventory
	spares   []int // numbers of its unused loop devices
}

// runInit is the main function of a container's init process. It returns only on failure.
func runInit(dir string, inventory io.Reader, failure io.WriteCloser) error {
	runtime.LockOSThread() // cgroup namespace and capabilities are per thread
	// So is the parent-death signal, which only the first thread has, and this one is about to replace it.
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("cannot bind the container to its supervisor: %v", err)
	}
	unix.CloseOnExec(3)
	unix.CloseOnExec(4)
	g, err := newGuest(dir, inventory)
	if err == nil {
		err = g.assemble()
	}
	if err != nil {
		fmt.Fprint(failure, err)
		return err
	}
	failure.Close()
	time.Sleep(g.bootDelay())
	if err := g.join(); err != nil {
		return err
	}
	if err := g.enter(); err != nil {
		return err
	}
	return execSystemd()
}

func newGuest(dir string, inventory io.Reader) (*guest, error) {
	m, err := readMachine(dir)
	if err != nil {
		return nil, err
	}
	g := &guest{Machine: m, root: m.mountPath(), hardware: &api.Inventory{}, spares: m.readSpares()}
	if err := json.NewDecoder(inventory).Decode(g.hardware); err != nil {
		return nil, fmt.Errorf("cannot read the machine's inventory: %v", err) // the supervisor has exited
	}
	return g, nil
}

func (g *guest) in(name string) string { return filepath.Join(g.root, name) }

// assemble mounts the container's file systems.
func (g *guest) assemble() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("cannot make mounts private: %v", err)
	}
	if err := unix.Sethostname([]byte("(none)")); err != nil {
		// A freshly booted kernel has this name; otherwise the host's would be inherited.
		return fmt.Errorf("cannot reset the host name: %v", err)
	}
	for _, step := range []func() error{g.mountRoot, g.mountState, g.mountEtc, g.mountKernel, g.mountCgroup,
		g.makeDevices, g.mountWatchdog, g.wrapRuntimes} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// mountRoot mounts the root image that the loader selected: directly from its file since Linux 6.12, otherwise through
// a loop device.
func (g *guest) mountRoot() (err error) {
	g.started, err = (&labdisk.Disk{Dir: g.slotsPath()}).Start()
	if err != nil {
		return err
	}
	err = unix.Mount(g.started.Root, g.root, "erofs", unix.MS_RDONLY|unix.MS_NODEV, "")
	if errors.Is(err, unix.ENOTBLK) {
		var d loop
		d, err = attachLoop(g.started.Root, "")
		if err == nil {
			err = unix.Mount(d.file.Name(), g.root, "erofs", unix.MS_RDONLY|unix.MS_NODEV, "")
			d.file.Close() // the mount keeps it attached
		}
	}
	if err != nil {
		return fmt.Errorf("cannot mount root image %s: %v", g.started.Root, err)
	}
	return nil
}

func (g *guest) mountState() error {
	if err := unix.Mount(g.statePath(), g.in("var"), "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("cannot mount %s on /var: %v", g.statePath(), err)
	}
	if err := unix.Mount("", g.in("var"), "",
		unix.MS_BIND|unix.MS_REMOUNT|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOATIME, ""); err != nil {
		return fmt.Errorf("cannot mount %s on /var: %v", g.statePath(), err)
	}
	if err := unix.Mount("tmpfs", g.in("run"), "tmpfs", unix.MS_NOSUID|unix.MS_NODEV,
		"mode=0755,size=20%"); err != nil {
		return fmt.Errorf("cannot mount tmpfs on /run: %v", err)
	}
	slots := g.in(labdisk.Path)
	err := os.MkdirAll(slots, 0o755)
	if err == nil {
		err = unix.Mount(g.slotsPath(), slots, "", unix.MS_BIND, "")
	}
	if err != nil {
		return fmt.Errorf("cannot mount %s: %v", labdisk.Path, err)
	}
	return nil
}

// mountEtc mounts a volatile overlay on /etc, and writes the machine's identity into it.
func (g *guest) mountEtc() error {
	layers := g.in("run/roost/etc")
	for _, dir := range []string{layers + "/upper", layers + "/work"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("cannot mount an overlay on /etc: %v", err)
		}
	}
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s/upper,workdir=%s/work", g.in("etc"), layers, layers)
	if err := unix.Mount("overlay", g.in("etc"), "overlay", unix.MS_NOSUID|unix.MS_NODEV, options); err != nil {
		return fmt.Errorf("cannot mount an overlay on /etc: %v", err)
	}
	for _, name := range []string{"machine-id", "hostname"} {
		b, err := os.ReadFile(g.in("var/lib/roost/identity/" + name))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err == nil {
			err = os.WriteFile(g.in("etc/"+name), b, 0o444)
		}
		if err != nil {
			return fmt.Errorf("cannot write the machine's identity: %v", err)
		}
	}
	return nil
}

// writeFile writes a file in the container, and creates its directory.
func (g *guest) writeFile(path, content string) error {
	if err := os.MkdirAll(filepath.Dir(g.in(path)), 0o755); err != nil {
		return err
	}
	return os.WriteFile(g.in(path), []byte(content), 0o644)
}

// mount is one entry of a table of mounts.
type mount struct {
	source, target, kind string
	flags                uintptr
	data                 string
}

func (g *guest) mountAll(table []mount) error {
	for _, m := range table {
		if err := unix.Mount(m.source, g.in(m.target), m.kind, m.flags, m.data); err != nil {
			return fmt.Errorf("cannot mount /%s: %v", m.target, err)
		}
	}
	return nil
}

// enter pivots into the container's root, and drops the capabilities that affect the host.
func (g *guest) enter() error {
	if err := unix.Chdir(g.root); err != nil {
		return fmt.Errorf("cannot enter the root: %v", err)
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("cannot enter the root: %v", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("cannot unmount the host's root: %v", err)
	}
	// Pods need mount propagation, and systemd does not enable it in a container.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil {
		return fmt.Errorf("cannot share mounts inside: %v", err)
	}
	for _, capability := range []uintptr{
		unix.CAP_SYS_MODULE, unix.CAP_SYS_TIME, unix.CAP_SYS_RAWIO, unix.CAP_WAKE_ALARM, unix.CAP_BLOCK_SUSPEND,
		unix.CAP_MAC_ADMIN, unix.CAP_MAC_OVERRIDE,
	} {
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0); err != nil {
			return fmt.Errorf("cannot drop capability %d: %v", capability, err)
		}
	}
	return nil
}

func execSystemd() error {
	unix.Umask(0o022)
	const init = "/usr/lib/systemd/systemd"
	err := unix.Exec(init, []string{init}, []string{"PATH=/usr/sbin:/usr/bin", "TERM=linux", "container=roost"})
	return fmt.Errorf("cannot start %s: %v", init, err)
}
