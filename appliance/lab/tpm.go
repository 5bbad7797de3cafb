package lab

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

func (m *Machine) tpmPath(suffix string) string { return filepath.Join(m.dir, "tpm"+suffix) }

// startTPM starts the VM's TPM, if it has one, and returns the arguments for QEMU.
func (m vm) startTPM(ctx context.Context) ([]string, error) {
	if !m.TPM {
		return nil, nil
	}
	if err := errors.Join(m.stopTPM(), os.MkdirAll(m.tpmPath(""), 0o700)); err != nil {
		return nil, err
	}
	out, err := exec.CommandContext(ctx, "swtpm", "socket", "--tpm2", "--daemon", "--terminate",
		"--tpmstate", "dir="+m.tpmPath(""), "--ctrl", "type=unixio,path="+m.tpmPath(".sock"),
		"--pid", "file="+m.tpmPath(".pid"), "--log", "file="+m.tpmPath(".log")).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, fmt.Errorf("cannot start the TPM of %s: install its emulator with sudo apt install swtpm", m.Name)
	} else if err != nil {
		return nil, fmt.Errorf("cannot start the TPM of %s: %v: %s", m.Name, err, lastLine(out))
	}
	device := "tpm-crb"
	if m.Architecture == Arm64 {
		device = "tpm-tis-device"
	}
	return []string{
		"-chardev", "socket,id=swtpm,path=" + m.tpmPath(".sock"), "-tpmdev", "emulator,id=tpm,chardev=swtpm",
		"-device", device + ",tpmdev=tpm",
	}, nil
}

func (m *Machine) stopTPM() error {
	if pid := readPID(m.tpmPath(".pid"), m.dir); pid != 0 {
		return terminate(pid, syscall.SIGKILL)
	}
	return nil
}

// FirmwareChange is a change in the firmware's setup menu, or one that its update makes.
type FirmwareChange string

// The changes.
const (
	ClearTPM      FirmwareChange = "clear-tpm"
	SecureBootOff FirmwareChange = "secure-boot-off"
	SecureBootOn  FirmwareChange = "secure-boot-on"
	UpdateDBX     FirmwareChange = "update-dbx" // revokes a program that does not exist
)

// ChangeFirmware changes the firmware of a VM that is off.
func (m *Machine) ChangeFirmware(change FirmwareChange) error {
	if m.Kind == Container || m.BIOS || m.Running() {
		return fmt.Errorf("cannot change the firmware of %s: want a VM with UEFI that is powered off", m.Name)
	}
	v := variable{"SecureBootEnable", guidSecureBootEnable, attrBoot, nil}
	value := func([]byte) []byte { return []byte{1} }
	switch change {
	case ClearTPM:
		return errors.Join(m.stopTPM(), os.RemoveAll(m.tpmPath("")))
	case SecureBootOn:
	case SecureBootOff:
		value = func([]byte) []byte { return []byte{0} }
	case UpdateDBX:
		v = variable{"dbx", guidImageSecurity, attrAuthenticated, nil}
		value = appendRandomHash
	default:
		return fmt.Errorf("cannot use change %q: want %s, %s, %s or %s", change, ClearTPM, SecureBootOff, SecureBootOn,
			UpdateDBX)
	}
	store, err := os.ReadFile(m.varsPath())
	if err == nil {
		store, err = setVariable(store, v, value)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(m.varsPath(), store, 0o600)
}

// appendRandomHash appends an EFI_SIGNATURE_LIST with one SHA-256 digest (UEFI 2.10, 32.4.1).
func appendRandomHash(lists []byte) []byte {
	entry := make([]byte, 16+32) // owner and digest
	rand.Read(entry)             // never fails
	sizes, _ := binary.Append(nil, binary.LittleEndian, []uint32{28 + 48, 0, 48})
	return bytes.Join([][]byte{lists, mustGUID("c1c41626-504c-4092-aca9-41f936934328"), sizes, entry}, nil)
}
