package main

import (
	"fmt"
	"os"
	"time"

	"roost/updater/boot"
)

func main() {
	if os.Getpid() != 1 {
		fmt.Fprintln(os.Stderr, "initrd: this program is the init of a Roost boot image and runs only as process 1")
		os.Exit(2)
	}
	con := openConsole()
	m := &machine{con: con, start: time.Now()}
	err := m.boot()
	// boot returns only on failure. On success, systemd replaces this process.
	m.fail(err)
}

// machine is the state of one boot. Each step fills in the fields that the next one needs.
type machine struct {
	con   *console
	start time.Time

	args          cmdline
	bootPartition string // UUID of the partition that this UKI was loaded from; empty if none
	trial         bool   // systemd-boot counts this boot
	started       boot.Started
	modules       *moduleIndex
	matched       map[string]bool // device aliases whose drivers are loaded
	network       bool            // the boot needs the network, so NIC drivers are loaded
	record        bootRecord
	root          rootSource

	stateFull  bool // neither the state partition nor its file system can grow
	converting bool // the partition is being encrypted
}

// rootSource is the pair of block devices that hold the root image and its verity data, and the state partition if the
// machine has one.
type rootSource struct {
	data, verity string // device paths
	state        string // device path, empty without a disk
	stateSize    int64  // bytes
}

func (m *machine) boot() error {
	if err := mountEarly(); err != nil {
		return err
	}
	m.con.reopen()
	m.record.Began = uptime()
	m.con.step("Roost boots")
	args, err := readCmdline()
	if err != nil {
		return err
	}
	m.args = args
	m.record.RootHash = args.rootHash
	if err := m.loadDrivers(); err != nil {
		return err
	}
	setClockFloor(m.con)
	started, err := boot.Variables{Dir: boot.EFIVars}.Started()
	if err != nil {
		return err
	}
	m.bootPartition = started.Partition
	m.trial = started.Trial
	m.started = started
	if err := m.findRoot(); err != nil {
		return err
	}
	m.awaitTPM()
	if err := m.openRoot(); err != nil {
		return err
	}
	return m.switchRoot()
}

// findRoot fills in m.root from the source that the machine booted from: a medium, a disk or the network.
func (m *machine) findRoot() error {
	if startedFromMedium(boot.EFIVars) {
		return m.findRootOnMedium()
	}
	if m.bootPartition != "" {
		return m.findRootOnDisk(m.bootPartition)
	}
	if err := m.modules.load("loop"); err != nil { // not loaded for a disk, to spare udev its eight devices
		return err
	}
	return m.fetchRoot()
}

// fail prints the error and reboots. A trial boot reboots quickly, so that the boot loader can fall back. Other boots
// wait, to avoid overloading a broken site and to let an operator read the screen.
func (m *machine) fail(err error) {
	wait := 60 * time.Second
	if m.trial {
		wait = 5 * time.Second
	}
	if startedFromMedium(boot.EFIVars) { // a damaged medium that is left in must not keep a host down
		if err := (boot.Variables{Dir: boot.EFIVars}).BootDiskNext(); err != nil {
			m.con.warn("%v", err)
		}
	}
	m.con.failure(fmt.Sprintf("%v; rebooting in %d s", err, int(wait.Seconds())))
	time.Sleep(wait)
	reboot()
}
