package boot

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// Next returns the first boot option in the firmware's order that refers to a disk partition: its description and the
// partition UUID in lower case. Both are empty if there is none, in which case the firmware scans the disks itself.
// Options for the network and for removable drives are transient and are ignored.
func (v Variables) Next() (description, partition string, err error) {
	order, err := v.numbers("BootOrder")
	if err != nil {
		return "", "", err
	}
	for _, number := range order {
		value, err := v.read(fmt.Sprintf("Boot%04X", number), globalGUID)
		if err != nil {
			return "", "", err
		}
		if partition := partitionOf(value); partition != "" {
			description, err = parseDescription(value)
			return description, partition, err
		}
	}
	return "", "", nil
}

// partitionOf returns the UUID of the GPT partition in an active EFI_LOAD_OPTION, or "" (UEFI 2.10 §3.1.3, §10.3.5.1).
func partitionOf(value []byte) string {
	const active, headers = 1, 6
	if len(value) < headers || binary.LittleEndian.Uint32(value)&active == 0 {
		return ""
	}
	path := value[headers:]
	for len(path) >= 2 && (path[0] != 0 || path[1] != 0) { // the description
		path = path[2:]
	}
	path = path[min(2, len(path)):]
	path = path[:min(len(path), int(binary.LittleEndian.Uint16(value[4:])))]
	for len(path) >= 4 {
		length := int(binary.LittleEndian.Uint16(path[2:]))
		if length < 4 || length > len(path) {
			return ""
		}
		if path[0] == deviceMedia && path[1] == mediaHardDrive && length == hardDriveLength &&
			path[41] == signatureGUID {
			return uuidOf(path[24:40])
		}
		path = path[length:]
	}
	return ""
}

// uuidOf is the inverse of [mixedEndian].
func uuidOf(raw []byte) string {
	raw = slices.Clone(raw)
	slices.Reverse(raw[0:4])
	slices.Reverse(raw[4:6])
	slices.Reverse(raw[6:8])
	text := hex.EncodeToString(raw)
	return strings.Join([]string{text[:8], text[8:12], text[12:16], text[16:20], text[20:]}, "-")
}
