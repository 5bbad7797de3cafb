package install

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"roost/images/disk"
	"roost/images/subprocess"
)

// Inspect describes the content of a disk or disk image for an operator: its partitions, and every file system, RAID,
// pool, volume group and encryption signature that util-linux recognizes, anywhere on the disk. An empty list means
// that nothing was recognized, not that the disk is blank.
func Inspect(ctx context.Context, path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("cannot inspect disk: %w", err)
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, fmt.Errorf("cannot inspect disk %s: %w", path, err)
	}
	found, err := partitions(f, size)
	if err != nil {
		return nil, fmt.Errorf("cannot inspect disk %s: %w", path, err)
	}
	for i := range found {
		found[i].kind = contents(ctx, path, found[i])
	}
	out, err := run(ctx, "wipefs", "--no-act", "--json", "--", path)
	if err != nil {
		return nil, fmt.Errorf("cannot inspect disk: %w", err)
	}
	signatures, err := parseSignatures(out)
	if err != nil {
		return nil, fmt.Errorf("cannot inspect disk %s: %w", path, err)
	}
	return describe(found, signatures), nil
}

// part is a partition table entry. Its offset and size are in bytes.
type part struct {
	text         string
	offset, size int64
	kind         string // content type; empty if unknown
}

func partitions(r io.ReaderAt, size int64) (found []part, err error) {
	table, err := disk.Read(r, size)
	if err == nil {
		for _, p := range table.Partitions {
			found = append(
				found,
				part{text: fmt.Sprintf("partition %d %q, %d MiB", p.Number, p.Name, p.Size>>20),
					offset: p.Offset, size: p.Size},
			)
		}
		return found, nil
	}
	sector := make([]byte, 512)
	if _, err := r.ReadAt(sector, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return mbr(sector), nil
}

// mbr lists the entries of an MBR partition table, except for the protective entry of a GPT.
func mbr(sector []byte) (found []part) {
	if sector[510] != 0x55 || sector[511] != 0xaa {
		return nil
	}
	const protective = 0xee
	for i := range 4 {
		entry := sector[446+16*i:][:16]
		first := int64(binary.LittleEndian.Uint32(entry[8:]))
		sectors := int64(binary.LittleEndian.Uint32(entry[12:]))
		if kind := entry[4]; kind != 0 && kind != protective && sectors != 0 {
			text := fmt.Sprintf("partition %d (MBR), type %02x, %d MiB", i+1, kind, sectors>>11)
			found = append(found, part{text: text, offset: first * 512, size: sectors * 512})
		}
	}
	return found
}

// contents returns the content type of a partition, or "" if it is unknown.
func contents(ctx context.Context, path string, p part) string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	out, err := run(ctx, "blkid", "--probe", "--offset", number(p.offset), "--size", number(p.size),
		"--match-tag", "TYPE",
		"--output", "value", "--", path)
	if err != nil { // it found nothing, or more than one thing
		return ""
	}
	return displayName(strings.TrimSpace(string(out)))
}

// signature is one entry of the output of wipefs.
type signature struct {
	Type  string `json:"type"`
	Label string `json:"label"`
}

func parseSignatures(out []byte) ([]signature, error) {
	var list struct {
		Signatures []signature `json:"signatures"`
	}
	if len(out) == 0 { // older versions print nothing if there are no signatures
		return nil, nil
	}
	if err := json.Unmarshal(out, &list); err != nil {
		return nil, fmt.Errorf("cannot parse the output of wipefs: %w", err)
	}
	return list.Signatures, nil
}

// describe lists partitions and signatures, each kind of signature once.
func describe(parts []part, signatures []signature) (lines []string) {
	for _, p := range parts {
		line := p.text
		if p.kind != "" {
			line += ", " + p.kind
		}
		lines = append(lines, line)
	}
	for _, s := range signatures {
		table := s.Type == "gpt" || s.Type == "PMBR" || s.Type == "dos"
		if table && len(parts) > 0 {
			continue
		}
		line := cmp.Or(displayName(s.Type), "a signature of an unknown kind")
		if s.Label != "" {
			line += fmt.Sprintf(" %q", s.Label) // quoted, because a label may contain terminal escapes
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// displayName returns the common name for a libblkid signature type.
func displayName(kind string) string {
	names := map[string]string{
		"linux_raid_member": "Linux RAID", "zfs_member": "ZFS", "LVM2_member": "LVM", "crypto_LUKS": "LUKS",
		"ceph_bluestore": "Ceph BlueStore",
		"vfat":           "FAT", "iso9660": "ISO 9660", "ntfs": "NTFS", "xfs": "XFS", "apfs": "APFS",
		"VMFS_volume_member": "VMFS",
		"isw_raid_member":    "Intel RAID", "ddf_raid_member": "hardware RAID (DDF)",
		"gpt": "partition table (GPT) without partitions, or a damaged one", "dos": "boot sector",
		"PMBR": "boot sector",
	}
	if name, ok := names[kind]; ok {
		return name
	}
	return kind
}

// run runs a program and returns its standard output.
func run(ctx context.Context, name string, args ...string) ([]byte, error) {
	out, err := subprocess.Output(exec.CommandContext(ctx, name, args...))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return out, nil
}
