package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

const delayName = "roost-lab-delay" // argv[0] of the process that starts the CPUs of a delayed VM

func (m *Machine) delayPath() string { return filepath.Join(m.dir, "boot-delay") }

// SetBootDelay makes the machine do nothing for a time after each power-on, like a server in its self-test. Its BMC
// reports it as on. A container also waits at each restart.
func (m *Machine) SetBootDelay(d time.Duration) error {
	if err := os.WriteFile(m.delayPath(), []byte(d.String()), 0o600); err != nil {
		return fmt.Errorf("cannot delay the boot of %s: %v", m.Name, err)
	}
	return nil
}

func (m *Machine) bootDelay() time.Duration {
	text, _ := os.ReadFile(m.delayPath()) // most machines have none
	d, _ := time.ParseDuration(string(text))
	return d
}

// startDelayed starts QEMU with stopped CPUs.
func (m vm) startDelayed(ctx context.Context) error {
	if err := m.launch(ctx, "-S"); err != nil {
		return err
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{delayName, m.dir}
	return m.lab.Spawn("delay-"+m.Name, cmd)
}

// endDelay starts the CPUs of the VM in dir after its delay, unless it is powered off first.
func endDelay(dir string) error {
	m, err := readMachine(dir)
	if err != nil {
		return err
	}
	qemu, err := pidfdOpen(m.pid())
	if err != nil {
		return err
	}
	defer qemu.Close()
	if awaitExit(qemu, m.bootDelay()) == nil {
		return nil
	}
	return vm{m}.control(context.Background(), qmpCommand{name: "cont"})
}
