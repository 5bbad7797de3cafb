package luks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// Name is the name of the open volume in the device mapper.
	Name = "roost-state"
	// Mapped is its device.
	Mapped = "/dev/mapper/" + Name
	// HeaderSize is the number of bytes before the data.
	HeaderSize = 16 << 20

	cipher      = "aes-xts-plain64"
	cryptsetup  = "/usr/sbin/cryptsetup"
	cryptenroll = "/usr/bin/systemd-cryptenroll"
)

// ErrWrongKey means that no key slot accepts a key.
var ErrWrongKey = errors.New("no key slot accepts the key")

// Volume is a state partition, encrypted or not.
type Volume struct {
	Device string   // a block device or a file, as the programs see it
	Root   string   // root directory of the programs; empty for that of this process
	Env    []string // added to their environment
	// Verify makes Open and Unseal only test the key, which needs no device mapper.
	Verify bool
}

// input returns the path under which a program reads its nth input.
func input(n int) string { return "/proc/self/fd/" + strconv.Itoa(3+n) }

// run runs a program with inputs in anonymous memory, and returns its output.
func (v Volume) run(ctx context.Context, inputs []string, program string, args ...string) ([]byte, error) {
	command := exec.CommandContext(ctx, program, args...)
	for _, content := range inputs {
		fd, err := unix.MemfdCreate("input", unix.MFD_CLOEXEC)
		if err != nil {
			return nil, fmt.Errorf("cannot run %s: %w", program, err)
		}
		f := os.NewFile(uintptr(fd), "input")
		defer f.Close()
		if _, err := f.WriteString(content); errors.Join(err, f.Chmod(0o600)) != nil {
			return nil, fmt.Errorf("cannot run %s: out of memory", program)
		}
		command.ExtraFiles = append(command.ExtraFiles, f)
	}
	var stderr bytes.Buffer
	command.Stdin = strings.NewReader("") // the initrd has no /dev/null at this time
	command.Dir = "/run"                  // for temporary files
	command.Stderr = &stderr
	command.SysProcAttr = &unix.SysProcAttr{Chroot: v.Root}
	command.Env = append([]string{"PATH=/usr/sbin:/usr/bin", "LC_ALL=C", "TSS2_LOG=all+none"}, v.Env...)
	command.Cancel = func() error { return command.Process.Signal(unix.SIGTERM) } // a device may be suspended
	out, err := command.Output()
	message := strings.Join(strings.Fields(stderr.String()), " ")
	switch {
	case err == nil:
		return out, nil
	case program == cryptsetup && command.ProcessState.ExitCode() == 2:
		return nil, fmt.Errorf("%w: %s", ErrWrongKey, message)
	}
	return nil, fmt.Errorf("cannot run %s: %v: %s", filepath.Base(program), err, message)
}

// withKey runs cryptsetup with a key, which further inputs follow.
func (v Volume) withKey(ctx context.Context, inputs []string, args ...string) error {
	_, err := v.run(ctx, inputs, cryptsetup, append([]string{"--batch-mode", "--key-file=" + input(0)}, args...)...)
	return err
}

// keyOptions selects the cheapest key derivation, because all keys have 256 random bits.
func keyOptions() []string { return []string{"--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000"} }

// formatOptions keeps the sector size of the disk, on which direct I/O depends. The default metadata area has room for
// only five TPM slots.
func formatOptions(sector int) []string {
	return append(keyOptions(), "--type=luks2", "--cipher="+cipher, "--key-size=512", "--label=state",
		"--luks2-metadata-size="+strconv.Itoa(metadataSize), "--offset="+strconv.Itoa(HeaderSize/512),
		"--sector-size="+strconv.Itoa(sector))
}

// Format creates an empty volume that a key opens. sector is the logical sector size of the disk in bytes.
func (v Volume) Format(ctx context.Context, key string, sector int) error {
	return v.withKey(ctx, []string{key}, append(formatOptions(sector), "luksFormat", v.Device)...)
}

func (v Volume) openArguments() []string {
	if v.Verify {
		return []string{"open", "--test-passphrase", v.Device}
	}
	return []string{"open", "--allow-discards", v.Device, Name}
}

// Open opens the volume with a recovery key.
func (v Volume) Open(ctx context.Context, key string) error {
	_, header, err := v.checkedHeader(ctx)
	if err != nil {
		return err
	}
	return v.withKey(ctx, []string{key, header}, append(v.openArguments(), "--header="+input(1))...)
}

// Unseal opens the volume with the TPM. It tries each slot separately, because libcryptsetup gives up at the first one
// that has another policy key.
func (v Volume) Unseal(ctx context.Context) error {
	h, header, err := v.checkedHeader(ctx)
	if err != nil {
		return err
	}
	if len(h.Slots) == 0 {
		return errors.New("the LUKS header has no key slot for the TPM")
	}
	var failures []string
	for _, s := range h.Slots {
		_, err := v.run(ctx, []string{header}, cryptsetup,
			append(v.openArguments(), "--header="+input(0), "--token-only", "--token-id="+s.token)...)
		if err == nil {
			return nil
		}
		if !slices.Contains(failures, err.Error()) {
			failures = append(failures, err.Error())
		}
	}
	return fmt.Errorf("%w: %s", ErrRefused, strings.Join(failures, "; "))
}

// ErrRefused means that the TPM has opened no key slot.
var ErrRefused = errors.New("the TPM has not released the key")

// checkedHeader returns a copy of the header that is safe to use with a key. The header is not authenticated: with the
// null cipher, the real key would open a file system that an attacker has written (CVE-2025-59054).
func (v Volume) checkedHeader(ctx context.Context) (*Header, string, error) {
	f, err := os.Open(v.Root + v.Device)
	if err != nil {
		return nil, "", err
	}
	defer f.Close()
	var header strings.Builder
	header.Grow(HeaderSize)
	if _, err := io.CopyN(&header, f, HeaderSize); err != nil {
		return nil, "", fmt.Errorf("cannot read the LUKS header: %w", err)
	}
	h, err := v.dump(ctx, []string{header.String()}, input(0))
	if err == nil && !h.complete {
		err = errors.New("the LUKS header was changed so that it does not encrypt all data")
	}
	return h, header.String(), err
}

// Close closes the open volume.
func (v Volume) Close(ctx context.Context) error {
	_, err := v.run(ctx, nil, cryptsetup, "close", Name)
	return err
}

// Grow extends the open volume to the end of its partition.
func (v Volume) Grow(ctx context.Context, key string) error {
	return v.withKey(ctx, []string{key}, "--disable-external-tokens", "resize", Name)
}

// AddKey makes the key next open the volume, unless it already does.
func (v Volume) AddKey(ctx context.Context, key, next string) error {
	err := v.withKey(ctx, []string{next}, "open", "--disable-external-tokens", "--test-passphrase", v.Device)
	if !errors.Is(err, ErrWrongKey) {
		return err
	}
	return v.withKey(ctx, []string{key, next},
		slices.Concat(keyOptions(), []string{"luksAddKey", v.Device, input(1)})...)
}

// RemoveKey wipes the slot of a key, if it has one.
func (v Volume) RemoveKey(ctx context.Context, key string) error {
	if err := v.withKey(ctx, []string{key}, "luksRemoveKey", v.Device); !errors.Is(err, ErrWrongKey) {
		return err
	}
	return nil
}
