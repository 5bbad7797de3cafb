package boot

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"roost/images"
)

// Option is a boot option of the firmware that loads a file from a GPT partition (UEFI 2.10 §3.1.3 and §10.3.5).
type Option struct {
	Description string
	Number      uint32 // 1-based partition number
	Start, Size uint64 // partition extent in logical blocks
	Partition   string // UUID
	Path        string // path with backslashes from the root of the partition
}

// LoaderPaths returns the two paths of the loader on the partition: its own, and the firmware's default path.
func LoaderPaths(architecture string) []string {
	efi := images.ArchitectureOf(architecture).EFI
	return []string{`\EFI\systemd\systemd-boot` + efi + ".efi", `\EFI\BOOT\BOOT` + strings.ToUpper(efi) + ".EFI"}
}

const firstOption = "Roost"

// BootOptions returns the firmware boot options for a disk. If the firmware rejects a UKI, systemd-boot 257 returns to
// the firmware, which continues with its next option, and each pass uses one try. There is one more option than a
// release has tries by default, so the old version is reached without a reset. If a UKI has run and returned, an
// encrypted host still needs one; see [Variables.BootCurrentNext].
func BootOptions(architecture string, partition Option) []Option {
	paths := LoaderPaths(architecture)
	options := []Option{partition, partition, partition}
	for i, description := range []string{firstOption, "Roost second try", "Roost third try"} {
		options[i].Description = description
		options[i].Path = paths[i%len(paths)]
	}
	return options
}

// loaderSettings returns the variables that override systemd-boot's configuration and entry order. A menu that waits
// for input, or a default entry, would prevent trial boots. They are stored in NVRAM, so values from a previous system
// survive a disk wipe.
func loaderSettings() []string {
	return []string{"LoaderConfigTimeout", "LoaderConfigTimeoutOneShot", "LoaderEntryDefault", "LoaderEntryOneShot"}
}

// SetFirst puts options, in order, at the front of the firmware's boot order, and clears the loader's override
// variables. It replaces options with the same description and keeps all others after them. BootOrder is written last,
// so that it never refers to a missing option.
func (v Variables) SetFirst(options []Option) error {
	for _, name := range loaderSettings() {
		if err := v.remove(name, loaderGUID); err != nil {
			return err
		}
	}
	existing, err := v.options()
	if err != nil {
		return err
	}
	order, err := v.numbers("BootOrder")
	if err != nil {
		return err
	}
	var first []uint16
	for _, option := range options {
		number, err := v.putOption(option, existing)
		if err != nil {
			return err
		}
		first = append(first, number)
	}
	for _, number := range order {
		if !slices.Contains(first, number) {
			first = append(first, number)
		}
	}
	return v.setOrder(first)
}

// putOption creates or replaces an option, adds it to existing, and returns its number.
func (v Variables) putOption(option Option, existing map[uint16]string) (uint16, error) {
	number, err := optionNumber(option.Description, existing)
	if err != nil {
		return 0, err
	}
	existing[number] = option.Description
	value, err := option.encode()
	if err != nil {
		return 0, err
	}
	return number, v.write(fmt.Sprintf("Boot%04X", number), value)
}

func (v Variables) setOrder(order []uint16) error {
	var value []byte
	for _, number := range order {
		value = binary.LittleEndian.AppendUint16(value, number)
	}
	return v.write("BootOrder", value)
}

// BootDiskNext selects the first of [BootOptions] for the next boot, if the firmware has it. That also works with
// firmware that restores its own order at each start, as a hypervisor's does.
func (v Variables) BootDiskNext() error {
	existing, err := v.options()
	for number, description := range existing {
		if description == firstOption {
			return v.write("BootNext", binary.LittleEndian.AppendUint16(nil, number))
		}
	}
	return err
}

// BootCurrentNext selects the option of this boot for the next one, if the firmware has passed over others to reach it.
// The next boot is then like this one, but without what those options have left in the PCRs of the TPM.
func (v Variables) BootCurrentNext() error {
	current, err := v.numbers("BootCurrent")
	if err != nil || len(current) != 1 {
		return err
	}
	order, err := v.numbers("BootOrder")
	if err != nil || slices.Index(order, current[0]) <= 0 {
		return err
	}
	return v.write("BootNext", binary.LittleEndian.AppendUint16(nil, current[0]))
}

// optionNumber returns the number of the option with that description, or else the lowest free number.
func optionNumber(description string, existing map[uint16]string) (uint16, error) {
	free := -1
	for n := range 1 << 16 {
		have, taken := existing[uint16(n)]
		if taken && have == description {
			return uint16(n), nil
		}
		if !taken && free < 0 {
			free = n
		}
	}
	if free < 0 {
		return 0, errors.New("cannot add a boot option: the firmware has no number left")
	}
	return uint16(free), nil
}

// options returns the descriptions of all boot options by number. One that cannot be parsed keeps its number.
func (v Variables) options() (map[uint16]string, error) {
	entries, err := os.ReadDir(v.Dir)
	if err != nil {
		return nil, fmt.Errorf("cannot list EFI variables: %w", err)
	}
	options := map[uint16]string{}
	for _, entry := range entries {
		name, ok := strings.CutSuffix(entry.Name(), "-"+globalGUID)
		digits, isBoot := strings.CutPrefix(name, "Boot")
		raw, err := hex.DecodeString(digits)
		if !ok || !isBoot || err != nil || len(raw) != 2 {
			continue
		}
		value, err := v.read(name, globalGUID)
		if err != nil {
			return nil, err
		}
		description, _ := parseDescription(value)
		options[binary.BigEndian.Uint16(raw)] = description
	}
	return options, nil
}

// parseDescription reads the description of an EFI_LOAD_OPTION.
func parseDescription(value []byte) (string, error) {
	if len(value) < 6 {
		return "", fmt.Errorf("cannot parse boot option: %d bytes", len(value))
	}
	text := value[6:]
	return parseText(text[:len(text)&^1])
}

const (
	deviceMedia      = 4
	mediaHardDrive   = 1
	mediaFilePath    = 4
	hardDriveLength  = 42
	partitionTypeGPT = 2
	signatureGUID    = 2
)

func (o Option) encode() ([]byte, error) {
	uuid, err := mixedEndian(o.Partition)
	if err != nil {
		return nil, err
	}
	le := binary.LittleEndian
	path := []byte{deviceMedia, mediaHardDrive, hardDriveLength, 0}
	path = le.AppendUint32(path, o.Number)
	path = le.AppendUint64(path, o.Start)
	path = le.AppendUint64(path, o.Size)
	path = append(path, uuid...)
	path = append(path, partitionTypeGPT, signatureGUID)
	file := appendText(nil, o.Path)
	path = append(path, deviceMedia, mediaFilePath)
	path = le.AppendUint16(path, uint16(len(file)+4))
	path = append(path, file...)
	path = append(path, 0x7f, 0xff, 4, 0) // end of the entire device path

	const active = 1
	value := le.AppendUint32(nil, active)
	value = le.AppendUint16(value, uint16(len(path)))
	value = appendText(value, o.Description)
	return append(value, path...), nil
}

// mixedEndian writes a UUID as EFI stores it: the first three fields little-endian.
func mixedEndian(uuid string) ([]byte, error) {
	raw, err := hex.DecodeString(strings.ReplaceAll(uuid, "-", ""))
	if err != nil || len(raw) != 16 {
		return nil, fmt.Errorf("cannot parse UUID %q: want 32 hexadecimal digits", uuid)
	}
	slices.Reverse(raw[0:4])
	slices.Reverse(raw[4:6])
	slices.Reverse(raw[6:8])
	return raw, nil
}
