package lab

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"roost/appliance/lab/redfish"
	"roost/appliance/linux"
)

const bmcName = "roost-lab-bmc" // argv[0] of a BMC's process

// BMC is the Redfish service of a machine. It is a process on the lab's bridge, which is started on first use.
type BMC struct {
	Address      string          `json:"address"` // host and port
	User         string          `json:"user"`
	PasswordFile string          `json:"passwordFile"`
	Faults       []redfish.Fault `json:"faults"`
	PID          int             `json:"pid"`
}

// URL returns the address for roost host bmc, or "" if the BMC was never started.
func (b BMC) URL() string {
	if b.Address == "" {
		return ""
	}
	return "https://" + b.Address
}

func (m *Machine) bmcPath() string { return filepath.Join(m.dir, "bmc.json") }

// BMC returns the state of the machine's BMC, without starting it.
func (m *Machine) BMC() BMC {
	b := BMC{User: redfish.User, PasswordFile: filepath.Join(m.dir, "bmc.password")}
	if text, err := os.ReadFile(m.bmcPath()); err == nil {
		_ = json.Unmarshal(text, &b) // a damaged file is replaced at the next start
	}
	if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", b.PID)); string(name) != bmcName+"\x00"+m.dir+"\x00" {
		b.PID = 0
	}
	return b
}

// StartBMC starts the machine's BMC unless it is running, and gives it exactly these faults. Its address, password and
// certificate last as long as the machine.
func (m *Machine) StartBMC(faults ...redfish.Fault) (b BMC, err error) {
	b = m.BMC()
	if !exists(b.PasswordFile) {
		err = os.WriteFile(b.PasswordFile, []byte(rand.Text()), 0o600)
	}
	b.Faults = faults
	if err == nil && b.PID == 0 {
		err = m.lab.network.do(func() error { return m.launchBMC(&b) })
	}
	if err == nil {
		text, _ := json.Marshal(b) // strings and numbers always marshal
		err = linux.Replace(m.bmcPath(), text, 0o600)
	}
	if err != nil {
		return b, fmt.Errorf("cannot start the BMC of %s: %w", m.Name, err)
	}
	return b, nil
}

func (m *Machine) launchBMC(b *BMC) error {
	listener, err := net.Listen("tcp", cmp.Or(b.Address, Gateway+":0"))
	if err != nil {
		return err
	}
	defer listener.Close()
	socket, err := listener.(*net.TCPListener).File()
	if err != nil {
		return err
	}
	defer socket.Close()
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{bmcName, m.dir}
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	b.Address = listener.Addr().String()
	b.PID = cmd.Process.Pid
	detach(cmd)
	return nil
}

func (m *Machine) stopBMC() error {
	if pid := m.BMC().PID; pid != 0 {
		return terminate(pid, syscall.SIGKILL)
	}
	return nil
}

// serveBMC is the process of a BMC.
func serveBMC(dir string, socket *os.File) error {
	listener, err := net.FileListener(socket)
	if err := errors.Join(err, socket.Close()); err != nil {
		return err
	}
	m, err := readMachine(dir)
	if err != nil {
		return err
	}
	m.lab, err = Open(Config{Name: m.lab.name, Dir: m.lab.dir})
	if err != nil {
		return err
	}
	password, err := os.ReadFile(m.BMC().PasswordFile)
	if err != nil {
		return err
	}
	b := &redfish.BMC{
		Machine: m, UUID: m.UUID(), Serial: m.lab.name + "-" + m.Name, Password: string(password),
		Faults: func() []redfish.Fault { return m.BMC().Faults },
	}
	return b.Server().ServeTLS(listener, "", "")
}

// PrepareNetworkBoot erases the system disk of a machine that is off, so that it boots from the network. A container
// has no boot order, and QEMU cannot override that of OVMF for a single boot. Data disks are not changed.
func (m *Machine) PrepareNetworkBoot() error {
	if m.Kind != Container {
		if m.Disk <= 0 {
			return nil
		}
		return errors.Join(os.Truncate(m.DiskPath(), 0), os.Truncate(m.DiskPath(), m.Disk))
	}
	return errors.Join(m.releaseState(), os.RemoveAll(m.statePath()), os.RemoveAll(medium{dir: m.statePath()}.image()),
		os.RemoveAll(m.slotsPath()), m.create())
}
