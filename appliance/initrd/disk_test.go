package main

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"roost/images/disk"
)

func TestFillsDisk(t *testing.T) {
	const offset, size = 1 << 20, 96 << 20
	ext4 := func(bytes uint32) []byte {
		head := make([]byte, 2048)
		binary.LittleEndian.PutUint32(head[1024+4:], bytes/4096)
		head[1024+24] = 2
		head[1024+56] = 0x53
		head[1024+57] = 0xef
		return head
	}
	for name, tt := range map[string]struct {
		spare int64 // bytes of the disk after the partition
		head  []byte
		want  bool
	}{
		"full":               {1 << 20, ext4(size - disk.StateTail), true},
		"disk grew":          {8 << 20, ext4(size - disk.StateTail), false},
		"growth interrupted": {1 << 20, ext4(size - disk.StateTail - 4096), false},
		"no file system":     {1 << 20, nil, false},
	} {
		file := func(content []byte, size int64) string {
			path := filepath.Join(t.TempDir(), "device")
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Truncate(path, size); err != nil {
				t.Fatal(err)
			}
			return path
		}
		table := &disk.Table{Partitions: []disk.Partition{{Name: disk.State, Offset: offset, Size: size}}}
		got := fillsDisk(file(nil, offset+size+tt.spare), table) && ext4Fills(file(tt.head, size), size-disk.StateTail)
		if got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}
