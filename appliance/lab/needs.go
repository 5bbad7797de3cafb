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

// recent is the major version of QEMU that is fast enough.
const recent = 10

// Debian's packages that virtual machines need on this computer. Containers need none.
const (
	emulatorPackage = "qemu-system-x86"
	firmwarePackage = "ovmf"
)

// CheckNeeds names all that is missing for machines of a kind, and how to get it.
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
		"cannot run virtual machines: this computer lacks %s; install it with\n\n    sudo apt install %s\n\n"+
			"or make containers, which need nothing: roost lab up --kind container",
		strings.Join(missing, " and "), strings.Join(missing, " "))
}

// FindEmulator returns the QEMU that roost lab emulator has unpacked for the lab or beside this program, else the
// first on the path.
func FindEmulator() (string, error) {
	var places []string
	if dir, err := EmulatorDir(); err == nil {
		places = append(places, dir)
	}
	if self, err := os.Executable(); err == nil {
		places = append(places, filepath.Dir(self))
	}
	for _, dir := range places {
		if program := filepath.Join(dir, Emulator); exists(program) && exists(filepath.Join(dir, "qemu")) {
			return program, nil
		}
	}
	return exec.LookPath(Emulator)
}

// Slow tells whether a QEMU is older than the one that roost lab emulator unpacks, or not there at all.
func Slow(ctx context.Context, program string) bool {
	version, err := exec.CommandContext(ctx, program, "--version").Output()
	return err != nil || major(string(version)) < recent
}

var versionLine = regexp.MustCompile(`QEMU emulator version (\d+)\.`)

// major reads the major version of what QEMU says of itself; 0 if it does not say.
func major(text string) int {
	found := versionLine.FindStringSubmatch(text)
	if found == nil {
		return 0
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

// EmulatorDir is where the lab looks for an unpacked emulator first.
func EmulatorDir() (string, error) {
	state, err := stateDir()
	return filepath.Join(state, "emulator"), err
}

// stateDir is where labs are, and what they share.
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
