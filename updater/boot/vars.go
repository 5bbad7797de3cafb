package boot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

	"golang.org/x/sys/unix"
)

// Variables is a directory of EFI variables in efivarfs format: files named NAME-GUID that contain four bytes of
// attributes followed by the value.
type Variables struct {
	Dir string // normally EFIVars
}

// EFIVars is the mount point of efivarfs.
const EFIVars = "/sys/firmware/efi/efivars"

const (
	loaderGUID = "4a67b082-0a4c-41cf-b6c7-440b29bb8c4f" // variables of the Boot Loader Interface
	globalGUID = "8be4df61-93ca-11d2-aa0d-00e098032b8c" // EFI_GLOBAL_VARIABLE
)

// Started describes how the running system was booted.
type Started struct {
	Entry     Name   // name of the UKI; empty without loader variables
	Trial     bool   // the loader counted this start
	Addons    bool   // the copy of Entry was started that tries other add-ons; the release itself is committed
	Loader    bool   // likewise, the copy that tries another loader
	Partition string // lower-case UUID of the partition that the UKI was loaded from, or empty
	Option    int    // 0-based index of the boot option in BootOrder; -1 if unknown
}

// ReleaseTrial reports whether the release itself is on trial.
func (s Started) ReleaseTrial() bool { return s.Trial && !s.Addons && !s.Loader }

// Started reads how the running system was booted. Missing variables leave their fields empty.
//
// The loader's variables persist until a reset, even if the loader finds nothing to start or the firmware rejects its
// choice and continues with the next boot option. They are therefore used only if the running image came from the
// loader's own partition, or from EFI/Linux on the other one: LoaderDevicePartUUID names the first loader that ran.
func (v Variables) Started() (Started, error) {
	s := Started{Option: -1}
	loader, err := v.text("LoaderDevicePartUUID")
	if err != nil {
		return s, err
	}
	image, err := v.imagePartition(loader)
	if err != nil {
		return s, err
	}
	s.Partition = strings.ToLower(image)
	path, _ := v.text("StubImageIdentifier") // without it, the partitions decide
	if strings.EqualFold(loader, image) || image != "" && strings.Contains(strings.ToLower(path), `\efi\linux\`) {
		s.Entry, s.Trial, err = v.entry()
		if err != nil {
			return s, err
		}
		s.Entry.Base, s.Addons = strings.CutSuffix(s.Entry.Base, addonTrial)
		s.Entry.Base, s.Loader = strings.CutSuffix(s.Entry.Base, loaderTrial)
	}
	// The order is only used for diagnosis, so ignore read errors.
	current, _ := v.numbers("BootCurrent")
	order, _ := v.numbers("BootOrder")
	if len(current) == 1 {
		s.Option = slices.Index(order, current[0])
	}
	return s, nil
}

// stubReportsPartition is EFI_STUB_FEATURE_REPORT_STUB_PARTITION of systemd 257's efivars-fundamental.h.
const stubReportsPartition = 1 << 10

// imagePartition returns the UUID of the partition that the running image was loaded from, or "". Stubs before systemd
// 257 do not report it, so the loader's partition is assumed for them.
func (v Variables) imagePartition(loader string) (string, error) {
	features, err := v.read("StubFeatures", loaderGUID)
	if err != nil {
		return "", err
	}
	if len(features) != 8 || binary.LittleEndian.Uint64(features)&stubReportsPartition == 0 {
		return loader, nil
	}
	return v.text("StubDevicePartUUID")
}

// entry returns the name of the image that the loader started, and whether this boot was counted. LoaderBootCountPath
// alone is not enough: if the firmware rejected a trial and the loader then started an image without counters, it
// still refers to the trial.
func (v Variables) entry() (entry Name, trial bool, err error) {
	selected, err := v.text("LoaderEntrySelected")
	if err != nil {
		return Name{}, false, err
	}
	entry, _ = ParseName(selected)
	path, err := v.text("LoaderBootCountPath")
	if err != nil {
		return Name{}, false, err
	}
	counted, ok := ParseName(path[strings.LastIndexByte(path, '\\')+1:])
	if ok && strings.EqualFold(counted.Base, entry.Base) { // the loader folds the case of the selected entry
		return counted, true, nil
	}
	return entry, false, nil
}

// Measured reports whether systemd-stub has measured the running image into a TPM.
func (v Variables) Measured() bool {
	pcr, _ := v.text("StubPcrKernelImage") // one that cannot be read counts as missing
	return pcr != ""
}

// SetStarted writes the variables that Started reads, as systemd-boot and firmware would after booting a file in
// EFI/Linux through the first boot option. It is for machines without firmware.
func (v Variables) SetStarted(file string) error {
	counted := []byte(nil)
	if name, ok := ParseName(file); ok && name.Counted {
		counted = appendText(nil, `\EFI\Linux\`+file)
	}
	first := []byte{0, 0}
	return errors.Join(
		v.set("LoaderEntrySelected", loaderGUID, appendText(nil, file)),
		v.set("LoaderBootCountPath", loaderGUID, counted),
		v.set("BootCurrent", globalGUID, first), v.set("BootOrder", globalGUID, first))
}

// read returns the value of a variable; a missing one is empty.
func (v Variables) read(name, guid string) ([]byte, error) {
	data, err := os.ReadFile(v.file(name, guid))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(data) == 0 { // efivarfs keeps the file of a refused write
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read EFI variable %s: %w", name, err)
	}
	if len(data) < 4 {
		return nil, fmt.Errorf("cannot read EFI variable %s: %d bytes, want at least 4", name, len(data))
	}
	return data[4:], nil
}

func (v Variables) file(name, guid string) string { return filepath.Join(v.Dir, name+"-"+guid) }

func (v Variables) text(name string) (string, error) {
	data, err := v.read(name, loaderGUID)
	if err != nil {
		return "", err
	}
	text, err := parseText(data)
	if err != nil {
		return "", fmt.Errorf("cannot read EFI variable %s: %w", name, err)
	}
	return text, nil
}

func (v Variables) numbers(name string) ([]uint16, error) {
	data, err := v.read(name, globalGUID)
	if err != nil {
		return nil, err
	}
	if len(data)%2 != 0 {
		return nil, fmt.Errorf("cannot read EFI variable %s: %d bytes, want pairs", name, len(data))
	}
	numbers := make([]uint16, 0, len(data)/2)
	for i := 0; i < len(data); i += 2 {
		numbers = append(numbers, binary.LittleEndian.Uint16(data[i:]))
	}
	return numbers, nil
}

// parseText reads UTF-16LE up to the first NUL, or the end.
func parseText(data []byte) (string, error) {
	if len(data)%2 != 0 {
		return "", fmt.Errorf("UTF-16 of %d bytes", len(data))
	}
	var units []uint16
	for i := 0; i < len(data); i += 2 {
		unit := binary.LittleEndian.Uint16(data[i:])
		if unit == 0 {
			break
		}
		units = append(units, unit)
	}
	return string(utf16.Decode(units)), nil
}

// appendText appends UTF-16LE and a NUL.
func appendText(b []byte, text string) []byte {
	for _, unit := range append(utf16.Encode([]rune(text)), 0) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return b
}

// write sets a global variable.
func (v Variables) write(name string, value []byte) error { return v.set(name, globalGUID, value) }

// set sets a non-volatile variable with boot and runtime access. It skips the write if the value is unchanged, to
// limit flash wear.
func (v Variables) set(name, guid string, value []byte) error {
	if old, err := v.read(name, guid); err == nil && old != nil && slices.Equal(old, value) {
		return nil
	}
	path := v.file(name, guid)
	v.unlock(path)
	const nonVolatileBootRuntime = 7
	data := append(binary.LittleEndian.AppendUint32(nil, nonVolatileBootRuntime), value...)
	// Each write is one SetVariable call; the kernel does not accept partial writes.
	if err := os.WriteFile(path, data, 0o644); err != nil {
		return fmt.Errorf("cannot write EFI variable %s: %w", name, err)
	}
	return nil
}

// remove deletes a variable. A missing variable is not an error.
func (v Variables) remove(name, guid string) error {
	path := v.file(name, guid)
	v.unlock(path)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot delete EFI variable %s: %w", name, err)
	}
	return nil
}

const immutable = 0x10 // FS_IMMUTABLE_FL of linux/fs.h

// unlock clears the immutable flag that efivarfs sets on variables. It ignores errors, because the following write
// reports any problem.
func (v Variables) unlock(path string) {
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer f.Close()
	flags, err := unix.IoctlGetInt(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	if err == nil && flags&immutable != 0 {
		_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, flags&^immutable)
	}
}

// The variable with the key that identifies a machine until it is installed.
const (
	machineKey = "RoostMachineKey"
	roostGUID  = "6b1f0d5e-3c47-4f0a-9a52-8d2e7c41b9f3"
)

// MachineKey returns the value of [Variables.SetMachineKey], or nil.
func (v Variables) MachineKey() ([]byte, error) { return v.read(machineKey, roostGUID) }

// SetMachineKey stores the key that identifies a machine until it is installed. nil removes it.
func (v Variables) SetMachineKey(key []byte) error {
	if key == nil {
		return v.remove(machineKey, roostGUID)
	}
	return v.set(machineKey, roostGUID, key)
}
