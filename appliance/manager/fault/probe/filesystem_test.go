package probe

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"

	"roost/test/scenario"
)

// tables are mounts of real machines, as the daemon sees them in its sandbox.
const (
	installed = `21 1 0:20 / / ro,relatime - overlay overlay ro
25 21 254:0 / /usr ro,relatime - erofs /dev/mapper/root ro
30 21 8:4 / /var ro,relatime - ext4 /dev/sda4 rw
31 30 8:4 /lib/roost /var/lib/roost rw,relatime - ext4 /dev/sda4 rw
32 30 8:4 /tmp/systemd-private-1/tmp /var/tmp rw - ext4 /dev/sda4 rw
33 21 0:30 / /run rw - tmpfs tmpfs rw
34 33 8:1 / /run/roost/esp rw - vfat /dev/sda1 rw
35 30 252:16 / /var/lib/kubelet/pods/1/volumes/kubernetes.io~csi/pvc/mount rw - ext4 /dev/rbd0 rw
36 21 7:0 / /mnt/cd ro - iso9660 /dev/loop0 ro
37 21 8:17 / /media/stick rw - ext4 /dev/sdb1 rw
38 21 0:50 / /mnt/share rw - nfs4 nas:/share rw
39 21 8:33 / /mnt/with\040blank rw - xfs /dev/sdc1 rw
`
	server = `27 1 254:0 / / rw,relatime - ext4 /dev/vda rw,discard
45 27 254:0 /run/netns /run/netns rw shared:1 - ext4 /dev/vda rw
47 27 7:0 / /tmp/image ro - ext4 /dev/loop0 ro
`
)

func TestMounts(t *testing.T) {
	h := newHost(t, map[string]string{
		"sys/devices/pci0/usb1/block/sdb/sdb1/size": "1",
		"sys/dev/block/8:17":                        "-> ../../devices/pci0/usb1/block/sdb/sdb1",
		"sys/devices/virtual/block/loop0/size":      "1", "sys/dev/block/7:0": "-> ../../devices/virtual/block/loop0",
	})
	for table, want := range map[string]string{
		installed: "/var /mnt/with blank", server: "/", "": "", "nonsense\n": "",
	} {
		var got []string
		for _, m := range mounts(table, tree(h.Root).isForeign) {
			got = append(got, m.Mountpoint)
			if m.Mountpoint == "/var" && m.writable != "/var/tmp" {
				t.Errorf("the daemon cannot write to %s", m.writable)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestStopped(t *testing.T) {
	for _, test := range []struct {
		point, mount, super string
		want                bool
	}{
		{"/var", "ro,relatime", "rw", false}, // the sandbox of the daemon
		{"/var", "rw", "ro,errors=remount-ro", true},
		{"/data", "rw", "rw,emergency_ro", true},
		{"/data", "rw", "rw,shutdown", true},
		{"/data", "rw", "ro", true},
		{"/data", "ro", "ro", false}, // somebody wanted it so
	} {
		if got := isStopped(&mountinfo.Info{
			Mountpoint: test.point, Options: test.mount, VFSOptions: test.super,
		}); got != test.want {
			t.Errorf("%+v: %v", test, got)
		}
	}
}

func TestSpace(t *testing.T) {
	h := newHost(t, nil)
	use := func(used, files float64) string {
		s := Space{Blocks: 1000, Free: uint64(1000 - 10*used), Available: uint64(1000 - 10*used), Files: 1000,
			FreeFiles: uint64(1000 - 10*files)}
		f := h.begin(h.past)
		f.space("filesystem/var", "/var", s)
		var kinds []string
		for _, c := range f.end() {
			scenario.SawAlarm(t, c.Kind)
			kinds = append(kinds, string(c.Severity)+" "+c.Kind+": "+c.Text)
		}
		return strings.Join(kinds, "\n")
	}
	for _, test := range []struct {
		used, files float64
		want        string
	}{
		{84, 10, ""},
		{86, 10, "major filesystem-full: worker-0: 86 % of /var is used"},
		{81, 10, "major filesystem-full: worker-0: 81 % of /var is used"},
		{79, 10, ""},
		{96, 10, "critical filesystem-full: worker-0: 96 % of /var is used"},
		{50, 91, "major filesystem-files: worker-0: /var uses 91 % of its inodes"}, // before the kubelet evicts pods
	} {
		if got := use(test.used, test.files); got != test.want {
			t.Errorf("%+v: %s", test, got)
		}
	}
	f := h.begin(h.past)
	f.space("filesystem/x", "/x", Space{})
	f.space("filesystem/x", "/x", Space{Blocks: 100, Free: 50, Available: 50}) // btrfs has no number of files
	if wrong := f.end(); len(wrong) > 0 {
		t.Errorf("an empty file system: %v", wrong)
	}
}

// TestFilling: only what grows all the time will be full tomorrow.
func TestFilling(t *testing.T) {
	for name, test := range map[string]struct {
		used func(hours float64) float64
		want bool
	}{
		"steady":          {func(h float64) float64 { return 60 + 2.5*h }, true},
		"at rest":         {func(h float64) float64 { return 70 }, false},
		"slow":            {func(h float64) float64 { return 60 + 0.5*h }, false},
		"one download":    {func(h float64) float64 { return 60 + 20*math.Floor(h/5.9) }, false},
		"an old download": {func(h float64) float64 { return 60 + 20*min(h, 1) }, false},
		"empty":           {func(h float64) float64 { return 10 + 4*h }, false},
	} {
		h := newHost(t, nil)
		var got bool
		for minutes := 0; minutes <= 360; minutes += 15 {
			h.time = h.time.Add(15 * time.Minute)
			f := h.begin(h.past)
			used := uint64(100 * test.used(float64(minutes)/60))
			f.space("filesystem/var", "/var", Space{Blocks: 10_000, Free: 10_000 - used, Available: 10_000 - used})
			got = false
			for _, c := range f.end() {
				scenario.SawAlarm(t, c.Kind)
				got = got || c.Kind == "filesystem-filling"
			}
			if got && minutes < 120 {
				t.Errorf("%s: a forecast after %d minutes", name, minutes)
			}
		}
		if got != test.want {
			t.Errorf("%s: will be full: %v", name, got)
		}
	}
}

func FuzzMounts(f *testing.F) {
	f.Add(installed)
	f.Add(server)
	f.Fuzz(func(t *testing.T, table string) {
		for _, m := range mounts(table, func(*mounted) bool { return false }) {
			if m.Mountpoint == "" && table == "" || nameOf(m.Mountpoint) == "" {
				t.Errorf("a file system without a name: %+v", m)
			}
			isStopped(m.Info)
		}
	})
}
