package install

import (
	"bytes"
	"strings"
	"testing"
)

// TestDescribe holds what people read of a disk.
func TestDescribe(t *testing.T) {
	for name, test := range map[string]struct {
		parts []part
		json  string
		want  string
	}{
		"nothing":         {nil, `{"signatures": [ ]}`, ""},
		"nothing, before": {nil, ``, ""},
		"a file system": {nil, `{"signatures": [{"device":"sdb","offset":"0x438","type":"ext4","uuid":null,"label":"photos"}]}`,
			`ext4 "photos"`},
		"one kind, in several places": {nil, `{"signatures": [{"type":"zfs_member","label":"tank"},{"type":"zfs_member","label":"tank"}]}`,
			`ZFS "tank"`},
		"partitions, and what claims the disk": {[]part{{text: "partition 1", kind: "NTFS"}, {text: "partition 2"}},
			`{"signatures": [{"type":"gpt"},{"type":"PMBR"},{"type":"isw_raid_member"}]}`,
			"partition 1, NTFS; partition 2; Intel RAID"},
		"a table without partitions": {
			nil, `{"signatures": [{"type":"gpt"}]}`, "partition table (GPT) without partitions, or a damaged one",
		},
		"a label that would steer a terminal": {nil, `{"signatures": [{"type":"ext4","label":"\u001b[2J"}]}`,
			`ext4 "\x1b[2J"`},
	} {
		signatures, err := parseSignatures([]byte(test.json))
		if got := strings.Join(describe(test.parts, signatures), "; "); err != nil || got != test.want {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, test.want)
		}
	}
}

func FuzzSignatures(f *testing.F) {
	f.Add(
		[]byte(`{"signatures": [{"device":"sdb","offset":"0x438","type":"ext4","uuid":null,"label":"photos"}]}`),
		[]byte(nil),
	)
	f.Add([]byte(`{}`), bytes.Repeat([]byte{0x55, 0xaa, 0x83}, 200))
	f.Fuzz(func(t *testing.T, out, sector []byte) {
		signatures, err := parseSignatures(out)
		if err != nil {
			return
		}
		parts := mbr(append(sector, make([]byte, 512)...))
		for _, line := range describe(parts, signatures) {
			if line == "" {
				t.Errorf("%q gives an empty line", out)
			}
		}
	})
}
