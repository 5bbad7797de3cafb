package disk

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"roost/appliance/component/ceph/disk/disktest"
)

// TestLUKS reads the header of a disk that cryptsetup 2.6.1 encrypted with the arguments that Roost passes.
func TestLUKS(t *testing.T) {
	b, err := os.ReadFile("testdata/luks")
	if err != nil {
		t.Fatal(err)
	}
	l := parseLUKS(b)
	if l == nil || !l.Finished() || !l.Encrypted || l.UUID != "01234567-89ab-cdef-0123-456789abcdef" ||
		l.Meta["whoami"] != "4" || l.Meta["ceph_fsid"] != "6f7c1c1e-52a0-4a3e-9d29-3a1d5a7d7f10" {
		t.Errorf("got %+v", l)
	}
}

// TestLabel reads the label of a disk on which ceph-osd 18.2.7 made an OSD.
func TestLabel(t *testing.T) {
	b, err := os.ReadFile("testdata/label")
	if err != nil {
		t.Fatal(err)
	}
	l, err := parseLabel(b)
	if err != nil || l == nil {
		t.Fatalf("got %v, %v", l, err)
	}
	if !l.Finished() || l.size != 10<<30 || l.Meta["whoami"] != "0" ||
		l.Meta["ceph_fsid"] != "cd20f73d-331b-4689-8028-73ffd4d20461" {
		t.Errorf("got %+v", l)
	}
	if want := string(b[23:59]); l.UUID != want {
		t.Errorf("got OSD %s, want %s", l.UUID, want)
	}
	for n := range 0x245 {
		l, err := parseLabel(b[:n])
		if n >= 23 && err == nil || n < 23 && (l != nil || err != nil) {
			t.Fatalf("cut to %d bytes: got %v, %v", n, l, err)
		}
	}
}

func FuzzLabel(f *testing.F) {
	b, err := os.ReadFile("testdata/label")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add(disktest.NewLabel("00000000-0000-0000-0000-000000000000", nil))
	f.Add([]byte("LUKS\xba\xbe\x00\x02"))
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := parseLabel(b)
		if l != nil && (err != nil || len(l.UUID) != 36 || !bytes.HasPrefix(b, []byte("bluestore"))) {
			t.Errorf("got %+v, %v", l, err)
		}
		if l := parseLUKS(b); l != nil && (len(l.UUID) > 40 || len(l.Meta["whoami"]) > 39) {
			t.Errorf("LUKS %+v", l)
		}
	})
}

// TestLook names what disks hold.
func TestLook(t *testing.T) {
	const uuid = "01234567-89ab-cdef-0123-456789abcdef"
	ones := bytes.Repeat([]byte{0xff}, 10<<20)
	half := append(make([]byte, secondHeader), secondMagic...)
	for name, test := range map[string]struct {
		head, tail []byte
		size       int
		want       string
		names      []string
		err        error
	}{
		"blank":           {size: 10 << 20, want: "no data"},
		"small and blank": {size: 1 << 20, want: "no data"},
		"an OSD": {head: disktest.FinishedLabel(uuid, "f", "7"), size: 10 << 20,
			want: "OSD 7 of the Ceph cluster f"},
		"a begun OSD": {head: disktest.NewLabel(uuid, nil), size: 10 << 20, want: "an unfinished OSD"},
		"a label that says 999": {
			head: append(disktest.NewLabel(uuid, nil)[:62], 0xff, 0xff, 0xff, 0x7f), size: 10 << 20,
			want: "a damaged BlueStore label",
		},
		"encrypted": {head: disktest.NewLUKS(uuid, "f", "7"), size: 10 << 20,
			want: "OSD 7 of the Ceph cluster f"},
		"about to be encrypted": {head: disktest.NewLUKS(uuid, "f", ""), size: 10 << 20, want: "an unfinished OSD"},
		"encrypted by others": {
			head: []byte(luksMagic + "\x00\x02"), size: 10 << 20, names: []string{"LUKS"}, want: "LUKS",
		},
		"known to others": {
			head: []byte("XFSB"), size: 10 << 20, names: []string{"XFS", "swap"}, want: "XFS; swap",
		},
		"something at the end":  {tail: []byte{1}, size: 10 << 20, want: "unknown data"},
		"something at 3 MiB":    {head: append(make([]byte, 3<<20), 1), size: 10 << 20, want: "unknown data"},
		"unreadable":            {size: 10 << 20, err: errors.New("medium error")},
		"erased flash":          {head: ones, tail: ones, size: len(ones), want: "no data"},
		"a second header alone": {head: half, size: 10 << 20, names: []string{"LUKS"}, want: "LUKS"},
		"the same, and marked": {
			head: half, tail: newMark(uuid), size: 10 << 20, names: []string{"LUKS"}, want: "unknown data",
		},
	} {
		content := make([]byte, test.size)
		copy(content, test.head)
		copy(content[test.size-len(test.tail):], test.tail)
		got, err := inspect(bytes.NewReader(content), int64(test.size),
			func() ([]string, error) { return test.names, test.err })
		if !errors.Is(err, test.err) || err == nil && got.String() != test.want {
			t.Errorf("%s: got %s, %v", name, &got, err)
		}
		if name == "the same, and marked" && (got.OSD != nil || got.Mark != uuid) {
			t.Errorf("encrypting it was cut, and it is no more known: %+v", got)
		}
		if name == "encrypted" && (got.OSD == nil || got.OSD.UUID != uuid) {
			t.Errorf("got %+v", got.OSD)
		}
	}
}
