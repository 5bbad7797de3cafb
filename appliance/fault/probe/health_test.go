package probe

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestHealth(t *testing.T) {
	h := newHost(t, nil)
	h.Hardware = func() (*api.Inventory, error) {
		return &api.Inventory{Disks: []api.Disk{
			{Path: "/dev/nvme0n1", Serial: "N1", Bus: "nvme"}, {Path: "/dev/vda", Bus: "virtio"},
		}}, nil
	}
	said, failed := health{}, error(nil)
	l := &healths{probes: h.Probes, read: func(_ tree, d disk) (health, error) {
		if d.name != "nvme0n1" {
			return health{}, errSilent
		}
		return said, failed
	}}
	h.want("new", h.after(0, l.find))
	said = health{failing: "it is no longer reliable", used: 93}
	both := []string{
		"major disk-failing disk/N1: worker-0: disk nvme0n1 (N1) says that it is no longer reliable",
		"warning disk-worn disk/N1: worker-0: 93 % of the rated writes of disk nvme0n1 (N1) are used",
	}
	h.want("failing", h.after(time.Minute, l.find), both...)
	failed = errors.New("it sleeps")
	h.want("asleep", h.after(time.Minute, l.find), both...)
	h.want("still asleep", h.after(time.Minute, l.find), both...)
	said, failed = health{used: 104}, nil
	h.want("worn", h.after(time.Minute, l.find),
		"minor disk-worn disk/N1: worker-0: 104 % of the rated writes of disk nvme0n1 (N1) are used")
}

func TestNVMeHealth(t *testing.T) {
	for name, test := range map[string]struct {
		warning, used byte
		want          health
	}{
		"well":     {0, 3, health{used: 3}},
		"warm":     {1 << 1, 3, health{used: 3}},
		"old":      {1 << 0, 120, health{"few of its spare blocks are left", 120}},
		"failing":  {1<<2 | 1<<1, 1, health{"it is no longer reliable", 1}},
		"readonly": {1<<3 | 1<<2, 1, health{"it can only be read", 1}},
	} {
		log := make([]byte, 512)
		log[0], log[5] = test.warning, test.used
		if got, err := nvmeHealth(log); err != nil || got != test.want {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestCardHealth(t *testing.T) {
	for _, test := range []struct {
		life, spare string
		want        health
		fails       bool
	}{
		{"0x01 0x02", "0x01", health{used: 10}, false},
		{"0x0a 0x03", "0x02", health{used: 90}, false},
		{"0x0b 0x0b", "0x03", health{"nearly all of its spare blocks are used", 100}, false},
		{"0x00 0x00", "0x00", health{}, true}, // older cards
		{"", "", health{}, true},
	} {
		if got, err := cardHealth(test.life, test.spare); got != test.want || (err != nil) != test.fails {
			t.Errorf("%+v: %+v, %v", test, got, err)
		}
	}
}

func TestATAAnswer(t *testing.T) {
	descriptor := make([]byte, 22) // as of a SATA disk that is failing
	descriptor[0], descriptor[7], descriptor[8], descriptor[9] = 0x72, 14, 0x09, 0x0c
	descriptor[13], descriptor[17], descriptor[19], descriptor[21] = 0xff, 0xf4, 0x2c, 0x50
	fixed := []byte{0x70, 0, 1, 0, 0x50, 0, 0xff, 10, 0, 0, 0xf4, 0x2c}
	for _, sense := range [][]byte{descriptor, fixed} {
		if a, err := parseATA(sense); err != nil || a != (ataAnswer{0xff, 0xf4, 0x2c, 0x50}) {
			t.Errorf("%x: %+v, %v", sense, a, err)
		}
	}
	descriptor[21] = 0x51 // an error
	for _, sense := range [][]byte{nil, descriptor, descriptor[:12]} {
		if _, err := parseATA(sense); err == nil {
			t.Errorf("%x is an answer", sense)
		}
	}
	page := make([]byte, 512)
	page[2], page[8], page[15] = 7, 42, 0xc0
	if used := ataWear(page); used != 42 {
		t.Errorf("%g %% of the writes are used", used)
	}
	page[15] = 0x80 // supported, but not valid
	if ataWear(page) != 0 || ataWear(nil) != 0 {
		t.Error("a disk that does not tell is worn")
	}
}

func TestSCSIParameter(t *testing.T) {
	page := []byte{0x11, 0, 0, 16, 0, 9, 3, 4, 1, 1, 1, 1, 0, 1, 3, 4, 0, 0, 0, 57}
	if value := parameter(page, 0x11, 1); len(value) != 4 || value[3] != 57 {
		t.Errorf("value %x", value)
	}
	if parameter(page, 0x2f, 1) != nil || parameter(page[:15], 0x11, 1) != nil {
		t.Error("a parameter that is not there was found")
	}
}

func TestDamaged(t *testing.T) {
	for status, want := range map[string]bool{"V": false, "C": true, "": false, "V -": false} {
		if isDamaged(status) != want {
			t.Errorf("%q: damaged is %v", status, !want)
		}
	}
}

func FuzzHealth(f *testing.F) {
	f.Add([]byte{0x11, 0, 0, 16, 0, 9, 3, 4, 1, 1, 1, 1, 0, 1, 3, 4, 0, 0, 0, 57})
	f.Add([]byte{0x70, 0, 1, 0, 0x50, 0, 0xff, 10, 0, 0, 0xf4, 0x2c})
	f.Fuzz(func(t *testing.T, answer []byte) {
		if value := parameter(answer, 0x11, 1); len(value) > len(answer) {
			t.Error("a value is longer than its page")
		}
		parseATA(answer)
		if h, err := nvmeHealth(answer); err == nil && h.used > 255 || ataWear(answer) > 255 {
			t.Error("more is used than a byte tells")
		}
		if len(answer) > 4 {
			binary.BigEndian.PutUint16(answer[2:], 0xffff)
			parameter(answer, answer[0]&0x3f, 0)
		}
	})
}
