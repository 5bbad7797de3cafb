package install

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// plant makes a tree of files; a text that begins with "-> " is the target of a symbolic link.
func plant(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		var err error
		if target, link := strings.CutPrefix(text, "-> "); link {
			err = os.Symlink(target, path)
		} else {
			err = os.WriteFile(path, []byte(text), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// TestRelease takes apart what a system made of a disk by itself, and refuses a disk that is in use.
func TestRelease(t *testing.T) {
	// sdb has a partition in an array, and a volume on the array.
	array := map[string]string{
		"dev/sdb": "", "dev/disk/by-id/wwn-1": "-> ../../sdb",
		"sys/class/block/sdb/dev": "8:16\n", "sys/class/block/sdb/sdb1/partition": "1\n",
		"sys/class/block/sdb1/dev":           "8:17\n",
		"sys/class/block/sdb1/holders/md127": "", "sys/class/block/md127/dev": "9:127\n",
		"sys/class/block/md127/holders/dm-0": "",
		"sys/class/block/dm-0/dev":           "253:0\n", "sys/class/block/dm-0/dm/name": "vg-data\n",
	}
	for name, test := range map[string]struct {
		more  map[string]string
		apart bool
		says  string
		runs  []string
	}{
		"idle, and may be wiped": {apart: true, runs: []string{"dmsetup remove vg-data", "mdadm --stop /dev/md127"}},
		"idle":                   {says: "in use: /dev/mapper/vg-data is stacked on it; name another disk"},
		"a volume is mounted": {more: map[string]string{
			"proc/self/mountinfo": "36 35 253:0 / /srv rw,noatime shared:1 - ext4 /dev/mapper/vg-data rw\n",
		},
			apart: true, says: "in use: /dev/mapper/vg-data is mounted on /srv"},
		"a partition is mounted, btrfs": {more: map[string]string{
			"proc/self/mountinfo": "36 35 0:40 / /srv rw - btrfs /dev/sdb1 rw\n",
		},
			apart: true, says: "/dev/sdb1 is mounted on /srv"},
		"swap": {
			more:  map[string]string{"proc/swaps": "Filename Type Size Used Priority\n/dev/sdb partition 1 0 -2\n"},
			apart: true, says: "/dev/sdb is swap space",
		},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{}
			for _, part := range []map[string]string{array, test.more} {
				for name, text := range part {
					files[name] = text
				}
			}
			var runs []string
			s := system{root: plant(t, files), run: func(_ context.Context, name string,
				args ...string) ([]byte, error) {
				runs = append(runs, name+" "+strings.Join(args, " "))
				return nil, nil
			}}
			err := release(t.Context(), s, "/dev/disk/by-id/wwn-1", test.apart)
			if test.says == "" && err != nil || test.says != "" && (err == nil ||
				!strings.Contains(err.Error(), test.says)) {
				t.Errorf("got %v, want %q in it", err, test.says)
			}
			if !slices.Equal(runs, test.runs) {
				t.Errorf("ran %q, want %q", runs, test.runs)
			}
		})
	}
}
