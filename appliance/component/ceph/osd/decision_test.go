package osd

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/ceph/disk"
	"roost/appliance/spec"
)

// TestJudge decides about every kind of disk.
func TestJudge(t *testing.T) {
	const mine, other = "01234567-89ab-cdef-0123-456789abcdef", "11111111-2222-3333-4444-555555555555"
	const fsid = "6f7c1c1e-52a0-4a3e-9d29-3a1d5a7d7f10"
	osdOf := func(uuid, cluster string, done bool) *disk.Contents {
		l := &disk.Label{UUID: uuid, Meta: map[string]string{"ceph_fsid": cluster, "whoami": "2"}}
		if done {
			l.Meta["mkfs_done"] = "yes"
			l.Meta["ready"] = "ready"
		}
		return &disk.Contents{OSD: l}
	}
	made := &Record{UUID: mine, ID: 2, Created: true}
	begun := &Record{UUID: mine, ID: 2}
	blank := &disk.Contents{}
	files := &disk.Contents{Others: "ext4"}
	trouble := errors.New("there is no such device")
	for name, test := range map[string]struct {
		disk  spec.CephDisk
		noted *Record
		found *disk.Contents
		want  action
		says  string
	}{
		"a new blank disk": {found: blank, want: create},
		"a new disk with files": {
			found: files, want: refuse, says: "/dev/a contains ext4 and is left untouched; set wipe: true",
		},
		"the same, to be wiped": {disk: spec.CephDisk{Wipe: true}, found: files, want: create},
		"no disk":               {want: refuse, says: "cannot use disk /dev/a: there is no such device"},
		"an OSD that is made":   {noted: made, found: osdOf(mine, fsid, true), want: serve},
		"the same, and wipe": {
			disk: spec.CephDisk{Wipe: true}, noted: made, found: osdOf(mine, fsid, true), want: serve,
		},
		"an OSD that was begun":       {noted: begun, found: osdOf(mine, fsid, false), want: create},
		"an OSD that was about to be": {noted: begun, found: blank, want: create},
		"the same, but marked": {
			noted: begun, found: &disk.Contents{Mark: mine, Others: "unknown data"}, want: create,
		},
		"another disk by the same path": {
			noted: begun, found: files, want: refuse, says: "contains ext4 and is left untouched",
		},
		"another that was marked": {
			noted: begun, found: &disk.Contents{Mark: other, Others: "unknown data"}, want: refuse,
			says: "left untouched",
		},
		"another that is to be wiped": {
			disk: spec.CephDisk{Wipe: true}, noted: begun, found: files, want: create,
		},
		"an OSD whose label was lost": {
			noted: made, found: &disk.Contents{Mark: mine, Others: "unknown data"}, want: refuse,
			says: "is not the disk of OSD 2",
		},
		"an OSD of another cluster": {
			found: osdOf(other, "else", true), want: refuse, says: "OSD 2 of the Ceph cluster else",
		},
		"one of another, to be wiped": {
			disk: spec.CephDisk{Wipe: true}, found: osdOf(other, "else", true), want: create,
		},
		"an OSD of this cluster, not noted": {found: osdOf(other, fsid, true), want: Adopt},
		"not noted, and wipe": {
			disk: spec.CephDisk{Wipe: true}, found: osdOf(other, fsid, true), want: Adopt,
		},
		"half an OSD of this cluster": {found: osdOf(other, fsid, false), want: refuse, says: "wipe: true"},
		"a dead disk": {
			noted: made, want: refuse, says: "of OSD 2 cannot be read: there is no such device; to replace it",
		},
		"another disk in its place": {noted: made, found: blank, want: refuse, says: "it contains no data"},
		"another disk in its place, to wipe": {
			disk: spec.CephDisk{Wipe: true}, noted: made, found: files, want: refuse, says: "it contains ext4",
		},
		"gone and dead":              {disk: spec.CephDisk{Gone: true}, noted: made, want: purge},
		"gone, another in its place": {disk: spec.CephDisk{Gone: true}, noted: made, found: blank, want: purge},
		"said to be gone, but there": {
			disk: spec.CephDisk{Gone: true}, noted: made, found: osdOf(mine, fsid, true), want: serve,
			says: "disconnect the disk",
		},
		"gone for long":         {disk: spec.CephDisk{Gone: true}, want: skip},
		"encrypted by somebody": {found: &disk.Contents{Others: "LUKS"}, want: refuse, says: "contains LUKS"},
		"to be encrypted, but too late": {
			disk: spec.CephDisk{Encrypt: true}, noted: made, found: osdOf(mine, fsid, true), want: serve,
			says: "/dev/a is not encrypted, and cannot be encrypted while it has OSD 2",
		},
		"encrypted": {
			disk: spec.CephDisk{Encrypt: true}, noted: &Record{UUID: mine, Encrypted: true, Created: true},
			found: osdOf(mine, fsid, true), want: serve,
		},
	} {
		test.disk.Path = "/dev/a"
		got, err := decide(test.disk, test.noted, test.found, trouble, fsid)
		if got != test.want || (err != nil) != (test.want == refuse || test.says != "") ||
			err != nil && !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
	}
}

func TestBackoffEnds(t *testing.T) {
	// One observation in 40 s: d no disk, q no quorum, o an outage, s new settings, r an outage after another crash.
	// X is a start.
	for seen, want := range map[string]string{
		".....": ".....", ".q..q.": "..X..X", "d.d..": ".X...", "oooooo": "..X..X", ".ss": ".X.", "qdd.": "...X",
		"...rrr": ".....X",
	} {
		w := &backoff{}
		now := time.Now()
		got := ""
		for _, c := range seen {
			now = now.Add(40 * time.Second)
			observed := circumstances{fmt.Sprint(c == 's'), c != 'd', c != 'q', c == 'o' || c == 'r', 0}
			if c == 'r' {
				observed.restarts = 1
			}
			ends := w.ends(observed, now)
			got += map[bool]string{false: ".", true: "X"}[ends]
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", seen, got, want)
		}
	}
}
