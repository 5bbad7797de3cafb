package ceph

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"roost/appliance/spec"
)

// TestJudge decides about every kind of disk.
func TestJudge(t *testing.T) {
	const mine, other = "01234567-89ab-cdef-0123-456789abcdef", "11111111-2222-3333-4444-555555555555"
	osdOf := func(uuid, cluster string, done bool) *contents {
		l := &label{uuid: uuid, meta: map[string]string{"ceph_fsid": cluster, "whoami": "2"}}
		if done {
			l.meta["mkfs_done"], l.meta["ready"] = "yes", "ready"
		}
		return &contents{osd: l}
	}
	made, begun := &osd{UUID: mine, ID: 2, Created: true}, &osd{UUID: mine, ID: 2}
	blank, files, trouble := &contents{}, &contents{others: "ext4"}, errors.New("there is no such device")
	for name, test := range map[string]struct {
		disk  spec.CephDisk
		noted *osd
		found *contents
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
			noted: begun, found: &contents{mark: mine, others: "unknown data"}, want: create,
		},
		"another disk by the same path": {
			noted: begun, found: files, want: refuse, says: "contains ext4 and is left untouched",
		},
		"another that was marked": {
			noted: begun, found: &contents{mark: other, others: "unknown data"}, want: refuse, says: "left untouched",
		},
		"another that is to be wiped": {
			disk: spec.CephDisk{Wipe: true}, noted: begun, found: files, want: create,
		},
		"an OSD whose label was lost": {
			noted: made, found: &contents{mark: mine, others: "unknown data"}, want: refuse,
			says: "is not the disk of OSD 2",
		},
		"an OSD of another cluster": {
			found: osdOf(other, "else", true), want: refuse, says: "OSD 2 of the Ceph cluster else",
		},
		"one of another, to be wiped": {
			disk: spec.CephDisk{Wipe: true}, found: osdOf(other, "else", true), want: create,
		},
		"an OSD of this cluster, not noted": {found: osdOf(other, fsid, true), want: adopt},
		"not noted, and wipe": {
			disk: spec.CephDisk{Wipe: true}, found: osdOf(other, fsid, true), want: adopt,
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
		"encrypted by somebody": {found: &contents{others: "LUKS"}, want: refuse, says: "contains LUKS"},
		"to be encrypted, but too late": {
			disk: spec.CephDisk{Encrypt: true}, noted: made, found: osdOf(mine, fsid, true), want: serve,
			says: "/dev/a is not encrypted, and cannot be encrypted while it has OSD 2",
		},
		"encrypted": {
			disk: spec.CephDisk{Encrypt: true}, noted: &osd{UUID: mine, Encrypted: true, Created: true},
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

// TestDisks changes the document of a cluster that works.
func TestDisks(t *testing.T) {
	for name, test := range map[string]struct {
		before func(*world)
		disks  []spec.CephDisk
		says   string // in the error; empty: all is well
		osds   string // ids
	}{
		"a disk is added": {
			disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c"}, {Path: "/dev/d"}},
			osds:  "0123",
		},
		"a disk is left out": {
			disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}}, says: "/dev/c has OSD", osds: "012",
		},
		"a missing disk": {
			disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c"}, {Path: "/dev/x"}},
			says:  "/dev/x: there is no such device", osds: "012",
		},
		"gone, but not": {
			disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c", Gone: true}},
			says:  "disconnect the disk", osds: "012",
		},
		"one dies": {before: func(w *world) {
			delete(w.disks, "/dev/c")
		}, disks: three().Ceph.Disks, says: "/dev/c of OSD", osds: "012"},
		"it is purged": {before: func(w *world) {
			delete(w.disks, "/dev/c")
		}, disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c", Gone: true}}, osds: "two"},
		"it is replaced": {before: func(w *world) {
			delete(w.disks, "/dev/c")
		}, disks: []spec.CephDisk{{Path: "/dev/a"}, {Path: "/dev/b"}, {Path: "/dev/c", Gone: true}, {Path: "/dev/d"}},
			osds: "three"},
		"a disk with files": {before: func(w *world) {
			copy(w.disks["/dev/d"], "XFSB")
		}, disks: append(three().Ceph.Disks, spec.CephDisk{Path: "/dev/d"}), says: "/dev/d contains XFS", osds: "012"},
		"the same, to be wiped": {before: func(w *world) {
			copy(w.disks["/dev/d"], "XFSB")
		}, disks: append(three().Ceph.Disks, spec.CephDisk{Path: "/dev/d", Wipe: true}), osds: "0123"},
		"of another cluster": {before: func(w *world) {
			copy(w.disks["/dev/d"], finished("11111111-2222-3333-4444-555555555555", "else", "9"))
		}, disks: append(three().Ceph.Disks, spec.CephDisk{Path: "/dev/d"}), says: "Ceph cluster else", osds: "012"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				h := w.host()
				if err := w.ensure(h, three()); err != nil {
					t.Fatal(err)
				}
				if test.before != nil {
					test.before(w)
				}
				// The site may have more disks than the document's copies for the sake of these cases.
				err := w.ensure(h, withDisks(test.disks...))
				if test.says == "" && err != nil || test.says != "" && (err == nil ||
					!strings.Contains(err.Error(), test.says)) {
					t.Errorf("got %v", err)
				}
				ids := ""
				for _, m := range w.osds {
					ids += fmt.Sprint(m.ID)
				}
				want := map[string]int{"two": 2, "three": 3}[test.osds]
				if ids != test.osds && (want == 0 || len(w.osds) != want) {
					t.Errorf("OSDs %s, want %s; did %v", ids, test.osds, w.acts)
				}
			})
		})
	}
}

// TestMovedNames breaks off before each thing that is done. Then the first disk has another name, and its name has a
// disk with somebody's files.
func TestMovedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n, done := 4, false; !done; n++ { // before, no disk is written to
			w := newWorld(t)
			w.left = n
			done = w.ensure(w.host(), three()) == nil
			w.restart()
			w.disks["/dev/a"], w.disks["/dev/d"] = append([]byte("XFSB"), make([]byte, 10<<20)...), w.disks["/dev/a"]
			if err := w.ensure(w.host(), three()); err == nil || string(w.disks["/dev/a"][:4]) != "XFSB" {
				t.Fatalf("died before act %d of %v, then: %v; the other disk holds %q", n, w.acts,
					err, w.disks["/dev/a"][:4])
			}
			if err := w.ensure(w.host(), withDisks(spec.CephDisk{Path: "/dev/b"}, spec.CephDisk{Path: "/dev/c"},
				spec.CephDisk{Path: "/dev/d"})); err != nil || len(w.osds) != 3 {
				t.Fatalf("died before act %d of %v, then: %v, OSDs %v", n, w.acts, err, w.osds)
			}
		}
	})
}

// TestRename names a disk anew: its OSD is the same and goes on, whatever becomes of the old name.
func TestRename(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		h := w.host()
		if err := w.ensure(h, three()); err != nil {
			t.Fatal(err)
		}
		done := len(w.acts)
		w.disks["/dev/disk/by-id/c"] = w.disks["/dev/c"]
		renamed := withDisks(spec.CephDisk{Path: "/dev/a"}, spec.CephDisk{Path: "/dev/b"},
			spec.CephDisk{Path: "/dev/disk/by-id/c"})
		gone := withDisks(append([]spec.CephDisk{{Path: "/dev/c", Gone: true}}, renamed.Ceph.Disks...)...)
		for _, c := range []*spec.Config{renamed, gone, renamed} {
			if err := w.ensure(h, c); err != nil || len(w.osds) != 3 || len(w.acts) != done {
				t.Errorf("%v: %v, OSDs %v, did %v", c.Ceph.Disks, err, w.osds, w.acts[done:])
			}
		}
		if err := w.ensure(h,
			withDisks(append(three().Ceph.Disks, spec.CephDisk{Path: "/dev/disk/by-id/c"})...)); err == nil ||
			!strings.Contains(err.Error(), "list only one of them") || len(w.acts) != done {
			t.Errorf("named twice: %v, did %v", err, w.acts[done:])
		}
		w.restart()
		delete(w.disks, "/dev/c") // by now another name
		if err := w.ensure(w.host(), renamed); err != nil || len(w.osds) != 3 {
			t.Errorf("after a restart: %v, OSDs %v", err, w.osds)
		}
	})
}

// TestReplace puts a new disk in the place of one that died, by the advice that is given. The site has as many disks
// as copies.
func TestReplace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		h := w.host()
		if err := w.ensure(h, three()); err != nil {
			t.Fatal(err)
		}
		w.disks["/dev/c"] = nil
		if err := w.ensure(h, three()); err == nil || !strings.Contains(err.Error(),
			"cannot be read: there is no such device; "+remedy) {
			t.Errorf("dead: %v", err)
		}
		w.disks["/dev/c"] = make([]byte, 10<<20)
		if err := w.ensure(h, three()); err == nil || !strings.Contains(err.Error(), "it contains no data; "+remedy) ||
			len(w.osds) != 3 {
			t.Errorf("another in its place: %v", err)
		}
		gone := three()
		gone.Ceph.Disks[2].Gone = true
		if err := errors.Join(gone.Ceph.Validate(), w.ensure(h, gone)); err != nil || len(w.osds) != 2 {
			t.Errorf("gone: %v, OSDs %v", err, w.osds)
		}
		if err := w.ensure(h, three()); err != nil || len(w.osds) != 3 {
			t.Errorf("replaced: %v, OSDs %v", err, w.osds)
		}
	})
}

// TestReinstall loses all that the host knew: its OSDs are found on their disks, encrypted ones too, also by a host
// that may ask the cluster little. There a disk can leave as well.
func TestReinstall(t *testing.T) {
	for name, control := range map[string]bool{"controller": true, "worker": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				start := func() *Agent {
					w.restart()
					h := w.host()
					if !control {
						h.Placement, w.peers.quorum = placedOn("id-two"), true
					}
					return h
				}
				c := three()
				c.Ceph.Disks[1].Encrypt = true
				if err := w.ensure(start(), c); err != nil {
					t.Fatal(err)
				}
				before, same := slices.Clone(w.osds), func(a, b member) bool { return a.UUID == b.UUID && a.Up == b.Up }
				for _, file := range []string{recordsFile, keysFile} {
					if err := os.Remove(filepath.Join(w.root, keyDir, file)); err != nil {
						t.Fatal(err)
					}
				}
				h := start()
				if err := w.ensure(h, three()); err != nil || !slices.EqualFunc(w.osds, before, same) ||
					w.units["ceph-osd@1.service"] != "active" {
					t.Errorf("installed anew: %v, OSDs %v, were %v, units %v", err, w.osds, before, w.units)
				}
				delete(w.disks, "/dev/c")
				c.Ceph.Disks[2].Gone = true
				if err := w.ensure(h, c); err != nil || len(w.osds) != 2 {
					t.Errorf("one is gone: %v, OSDs %v", err, w.osds)
				}
			})
		})
	}
}

// TestLeftOut serves an encrypted disk that the document no longer names, also after a restart.
func TestLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		c := three()
		c.Ceph.Disks[2].Encrypt = true
		if err := w.ensure(w.host(), c); err != nil {
			t.Fatal(err)
		}
		id := w.osds[slices.IndexFunc(w.osds, func(m member) bool { return w.locks[m.UUID] != "" })].ID
		w.restart()
		c.Ceph.Disks = c.Ceph.Disks[:2]
		if err := w.ensure(w.host(), c); err == nil || !strings.Contains(err.Error(), "/dev/c has OSD") ||
			w.units[fmt.Sprintf("ceph-osd@%d.service", id)] != "active" {
			t.Errorf("got %v, units %v", err, w.units)
		}
	})
}

// TestStranger leaves alone an OSD of this cluster that the cluster does not know, even if the document says wipe:
// perhaps it is the monitor that lost its memory.
func TestStranger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		label := finished("11111111-2222-3333-4444-555555555555", fsid, "0")
		copy(w.disks["/dev/a"], label)
		c := three()
		c.Ceph.Disks[0].Wipe = true
		if err := w.writeMap("one"); err != nil {
			t.Fatal(err)
		}
		if err := w.ensure(w.host(), c); err == nil || !strings.Contains(err.Error(), "is not in the cluster") ||
			!bytes.HasPrefix(w.disks["/dev/a"], label) {
			t.Errorf("got %v", err)
		}
	})
}

// TestShiftedNames takes out a disk that died. From the next start on the disk after it has its name. By the advice
// that is given the dead one's OSD leaves, and the others serve all the time.
func TestShiftedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, told := range []bool{true, false} {
			// of the change of names, before the document says that the disk is gone
			w := newWorld(t)
			if err := w.ensure(w.host(), three()); err != nil {
				t.Fatal(err)
			}
			dead, err := w.inspectDisk("/dev/b")
			if err != nil {
				t.Fatal(err)
			}
			w.restart()
			w.disks["/dev/b"] = w.disks["/dev/c"]
			delete(w.disks, "/dev/c")
			if told {
				if err := w.ensure(w.host(), three()); err == nil || !strings.Contains(err.Error(),
					"/dev/b is not the disk of OSD "+dead.osd.meta["whoami"]) {
					t.Errorf("the names have changed: %v", err)
				}
			}
			gone := three()
			gone.Ceph.Disks[1].Gone = true
			for range 2 {
				if err := w.ensure(w.host(), gone); err == nil || !strings.Contains(err.Error(), "/dev/b") {
					t.Errorf("gone: %v", err)
				}
				for _, m := range w.osds {
					if w.units[fmt.Sprintf("ceph-osd@%d.service", m.ID)] != "active" {
						t.Errorf("OSD %d does not run; OSDs %v, units %v", m.ID, w.osds, w.units)
					}
				}
				w.restart()
			}
			err = w.ensure(w.host(), withDisks(spec.CephDisk{Path: "/dev/a"}, spec.CephDisk{Path: "/dev/b"}))
			if err != nil || len(w.osds) != 2 ||
				slices.ContainsFunc(w.osds, func(m member) bool { return m.UUID == dead.osd.uuid }) {
				t.Errorf("in the end: %v, OSDs %v, the dead one was %s", err, w.osds, dead.osd.uuid)
			}
		}
	})
}
