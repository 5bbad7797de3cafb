package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Emulator is the program that runs virtual machines.
const Emulator = "qemu-system-x86_64"

// minQEMU is the oldest major version of QEMU that is fast enough.
const minQEMU = 10

// Debian packages that VMs need on the host. Containers need none.
const (
	emulatorPackage = "qemu-system-x86"
	firmwarePackage = "ovmf"
)

// CheckNeeds returns an error that names the missing packages for machines of a kind.
func CheckNeeds(kind Kind) error {
	if kind == Container {
		return nil
	}
	var missing []string
	if _, err := findFirmware(); err != nil {
		missing = append(missing, firmwarePackage)
	}
	if _, err := FindEmulator(); err != nil {
		missing = append(missing, emulatorPackage)
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf(
		"cannot run virtual machines: missing package %s; install it with\n\n    sudo apt install %s\n\n"+
			"or use containers, which need nothing: roost lab up --kind container",
		strings.Join(missing, " and "), strings.Join(missing, " "))
}

// FindEmulator returns the QEMU that roost lab emulator has unpacked for the lab or beside this program, else the
// first on the path.
func FindEmulator() (string, error) {
	var dirs []string
	if dir, err := EmulatorDir(); err == nil {
		dirs = append(dirs, dir)
	}
	if self, err := os.Executable(); err == nil {
		dirs = append(dirs, filepath.Dir(self))
	}
	for _, dir := range dirs {
		if program := filepath.Join(dir, Emulator); exists(program) && exists(filepath.Join(dir, "qemu")) {
			return program, nil
		}
	}
	return exec.LookPath(Emulator)
}

// Slow reports whether a QEMU is missing, or older than the one that roost lab emulator unpacks.
func Slow(ctx context.Context, program string) bool {
	version, err := exec.CommandContext(ctx, program, "--version").Output()
	return err != nil || major(string(version)) < minQEMU
}

var versionLine = regexp.MustCompile(`QEMU emulator version (\d+)\.`)

// major returns the major version in QEMU's --version output, or 0.
func major(text string) int {
	found := versionLine.FindStringSubmatch(text)
	if found == nil {
		return 0
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

// EmulatorDir returns the directory that is searched first for an unpacked QEMU.
func EmulatorDir() (string, error) {
	state, err := stateDir()
	return filepath.Join(state, "emulator"), err
}

// stateDir returns the directory of all labs and their shared files.
func stateDir() (string, error) {
	if state := os.Getenv("XDG_STATE_HOME"); state != "" {
		return filepath.Join(state, "roost"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", errors.New("there is no home directory to keep state in: set HOME or XDG_STATE_HOME")
	}
	return filepath.Join(home, ".local", "state", "roost"), nil
}
