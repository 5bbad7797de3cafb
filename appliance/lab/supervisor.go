package lab

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Values of argv[0] with which this program executes itself.
const (
	supervisorName = "roost-lab-keeper"
	initName       = "roost-lab-init"
	execName       = "roost-lab-visitor"
)

// Helper runs a helper process of a container if args, the arguments of this process, select one. A program that
// creates containers calls it first, and exits with status if done is true.
func Helper(args []string) (status int, done bool) {
	if len(args) < 2 {
		return 0, false
	}
	if isRuntime(args) {
		fmt.Fprintln(os.Stderr, "roost:", runRuntime(args)) // it returns only on failure
		return 1, true
	}
	var err error
	switch args[0] {
	case supervisorName:
		err = supervise(args[1], os.NewFile(3, "ready"))
	case initName:
		err = runInit(args[1], os.NewFile(3, "inventory"), os.NewFile(4, "failure"))
	case bmcName:
		err = serveBMC(args[1], os.NewFile(3, "listener"))
	case delayName:
		err = endDelay(args[1])
	case driveName:
		err = delayMedium(args[1])
	case uplinkName:
		err = serveUplink(args[1], os.NewFile(3, "near"), os.NewFile(4, "far"))
	case execName:
		status, err = execIn(args[1], args[2:])
	default:
		return 0, false
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "roost:", err)
		return 1, true
	}
	return status, true
}

// supervisor owns the resources of one running container.
type supervisor struct {
	container
	cgroup  cgroup
	console *terminal
	disks   []loop
	signals chan os.Signal
}

// supervise runs the container, again after each reboot, until it powers off or the supervisor is terminated. It
// closes ready when the container has started; on failure it first writes the error there.
func supervise(dir string, ready *os.File) error {
	runtime.LockOSThread() // the container lives as long as the thread that started it
	s, err := openSupervisor(dir)
	if err != nil {
		fmt.Fprint(ready, err)
		return err
	}
	defer s.close()
	for {
		again, err := s.run(ready)
		if err != nil {
			fmt.Fprint(ready, err) // after a reboot there is no reader
			return err
		}
		if !again {
			return nil
		}
	}
}

// openSupervisor acquires the resources that outlive a reboot: terminal, loop devices and cgroup.
func openSupervisor(dir string) (s *supervisor, err error) {
	m, err := readMachine(dir)
	if err != nil {
		return nil, err
	}
	s = &supervisor{container: container{m}, signals: make(chan os.Signal, 4)}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	signal.Notify(s.signals, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1)
	if err := os.WriteFile(m.pidPath(), []byte(strconv.Itoa(os.Getpid())+"\n"), 0o600); err != nil {
		return s, err
	}
	s.console, err = openTerminal(m.consolePath(), m.ConsoleLog())
	if err != nil {
		return s, err
	}
	for n := range m.Disks {
		d, err := attachLoop(m.DataPath(n), m.diskName(n))
		if err != nil {
			return s, err
		}
		s.disks = append(s.disks, d)
	}
	if err := m.addSpares(); err != nil {
		return s, err
	}
	s.cgroup, err = openCgroup(m, m.cgroupMountPath())
	return s, err
}

// close releases all resources.
func (s *supervisor) close() {
	if s.cgroup.path != "" {
		if err := s.cgroup.remove(); err != nil {
			fmt.Fprintln(os.Stderr, "roost:", err)
		}
	}
	if err := s.removeSpares(); err != nil {
		fmt.Fprintln(os.Stderr, "roost:", err)
	}
	for _, d := range s.disks {
		d.file.Close()
	}
	if s.console != nil {
		s.console.close()
	}
	os.Remove(s.initPath())
	os.Remove(s.pidPath())
}

// run runs one boot, and reports whether the container rebooted.
func (s *supervisor) run(ready *os.File) (again bool, err error) {
	watchdog, err := s.openWatchdog()
	if err != nil {
		return false, err
	}
	defer watchdog.Close()
	expired := make(chan bool, 1)
	go func(out chan<- bool) { out <- watchdogExpires(watchdog) }(expired)
	cmd, err := s.launch()
	if err != nil {
		return false, err
	}
	ended := make(chan *os.ProcessState, 1)
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		ended <- cmd.ProcessState
	}()
	ready.Close()
	defer os.Remove(s.initPath())
	for reset := false; ; {
		select {
		case state := <-ended:
			err := s.cgroup.recreate()
			s.clearSpares()
			return reset || restarted(state), err
		case due := <-expired:
			if due {
				reset = true
				_ = cmd.Process.Kill() // it may have exited already
				s.console.print([]byte("\r\nlab: the watchdog expired; resetting the machine\r\n"))
			}
		case received := <-s.signals:
			how := syscall.SIGKILL
			if received == syscall.SIGUSR1 {
				how = powerButton
			} else {
				// The watchdog must not undo a power-off.
				expired = nil
				reset = received == syscall.SIGHUP
			}
			if err := cmd.Process.Signal(how); err != nil && !errors.Is(err, os.ErrProcessDone) {
				return false, err
			}
		}
		if err := s.eachMedium(medium.thaw); err != nil {
			return false, err
		}
	}
}

// restarted reports whether a namespace's init process exited by requesting a restart (reboot(2)).
func restarted(state *os.ProcessState) bool {
	status, ok := state.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGHUP
}

// powerButton asks systemd to power off: SIGRTMIN+4 (systemd(1)).
const powerButton = syscall.Signal(34 + 4)

// launch starts the container's init process in new namespaces, and connects its NICs.
func (s *supervisor) launch() (*exec.Cmd, error) {
	inventoryIn, inventoryOut, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer inventoryOut.Close()
	failureIn, failureOut, err := os.Pipe()
	if err != nil {
		inventoryIn.Close()
		return nil, err
	}
	defer failureIn.Close()
	cmd, err := s.clone(inventoryIn, failureOut)
	inventoryIn.Close()
	failureOut.Close()
	if err != nil {
		return nil, fmt.Errorf("cannot create namespaces: %v", err)
	}
	failure, err := s.setUp(cmd.Process.Pid, inventoryOut, failureIn)
	if err == nil && len(failure) > 0 {
		err = errors.New(string(failure))
	}
	if err != nil {
		_ = cmd.Process.Kill() // it may have exited already
		_ = cmd.Wait()
		return nil, err
	}
	return cmd, nil
}

func (s *supervisor) clone(inventory, failure *os.File) (*exec.Cmd, error) {
	group, err := os.Open(s.cgroup.path)
	if err != nil {
		return nil, err
	}
	defer group.Close()
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{initName, s.dir}
	cmd.Env = []string{}
	cmd.Stdin = s.console.slave
	cmd.Stdout = s.console.slave
	cmd.Stderr = s.console.slave
	cmd.ExtraFiles = []*os.File{inventory, failure}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC |
			syscall.CLONE_NEWNET,
		UseCgroupFD: true, CgroupFD: int(group.Fd()),
		Setsid: true, Pdeathsig: syscall.SIGKILL,
	}
	return cmd, cmd.Start()
}

// setUp connects the NICs, sends the inventory to the init process, and waits until that has mounted its file systems.
// It returns the process's error message, if any.
func (s *supervisor) setUp(pid int, inventory io.Writer, failure io.Reader) ([]byte, error) {
	if err := plug(Bridge, s.portName(), guestNIC, s.MAC(), pid); err != nil {
		return nil, err
	}
	for n := 1; n <= s.ExtraNICs; n++ {
		port := s.nicPort(n)
		if err := errors.Join(plug(cmp.Or(s.ExtraBridge, Bridge), port, fmt.Sprintf("eth%d", n), s.ExtraMAC(n), pid),
			disableChecksumOffload(port)); err != nil {
			return nil, err
		}
	}
	hardware := s.hardware()
	for n, d := range s.disks {
		hardware.Disks = append(hardware.Disks, d.describe(s.Disks[n]))
	}
	if err := json.NewEncoder(inventory).Encode(hardware); err != nil {
		return nil, fmt.Errorf("cannot send the inventory to the container: %v", err)
	}
	message, err := io.ReadAll(failure)
	if err != nil || len(message) > 0 {
		return message, err
	}
	return nil, os.WriteFile(s.initPath(), []byte(strconv.Itoa(pid)+"\n"), 0o600)
}

const guestNIC = "eth0" // name in the container

// plug creates a veth pair: port on the bridge master, and name in the network namespace of process pid.
func plug(master, port, name, mac string, pid int) error {
	address, err := net.ParseMAC(mac)
	if err != nil {
		return err
	}
	bridge, err := netlink.LinkByName(master)
	if err != nil {
		return fmt.Errorf("cannot find bridge %s: %v", master, err)
	}
	if old, err := netlink.LinkByName(port); err == nil {
		// The kernel removes the links of an exited namespace asynchronously.
		if err := netlink.LinkDel(old); err != nil && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("cannot unplug %s: %v", port, err)
		}
	}
	pair := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: port, MTU: mtu, MasterIndex: bridge.Attrs().Index},
		PeerName:  name, PeerHardwareAddr: address, PeerNamespace: netlink.NsPid(pid),
	}
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("cannot create veth pair %s: %v", port, err)
	}
	if bridge.Attrs().Flags&net.FlagUp == 0 { // the switch is off
		return nil
	}
	return linkUp(port)
}

// readMachine loads the machine in dir.
func readMachine(dir string) (*Machine, error) {
	spec, err := os.ReadFile(filepath.Join(dir, "machine.json"))
	if err != nil {
		return nil, err
	}
	l := &Lab{dir: filepath.Dir(dir)}
	name, err := os.ReadFile(filepath.Join(l.dir, "name"))
	if err != nil {
		return nil, fmt.Errorf("cannot determine the lab of %s: %v", dir, err)
	}
	l.name = string(name)
	m := &Machine{lab: l, dir: dir}
	return m, json.Unmarshal(spec, &m.Spec)
}
