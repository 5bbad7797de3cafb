package osd

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk"
	"roost/images/durable"
)

// Record is the record of an OSD, written before the OSD is created.
type Record struct {
	Path      string `json:"path"` // last configured disk path; the label identifies the OSD, not the path
	UUID      string `json:"uuid"`
	ID        int    `json:"id"` // number that the cluster has assigned; -1 before that
	Encrypted bool   `json:"encrypted,omitempty"`
	Created   bool   `json:"made,omitempty"` // creation is complete; until then the disk has no user data
	Size      int64  `json:"size,omitempty"` // size of the disk, in bytes

	Weight  int  `json:"weight,omitempty"`  // CRUSH weight before its retirement began; 0 if it is not retiring
	Retired bool `json:"retired,omitempty"` // its data has moved to other disks

	Recreate bool `json:"recreate,omitempty"` // a repair has stopped it, to purge it and erase its disk
}

// IsOn reports whether a disk has the OSD, or was marked for it. Both may be nil.
func (o *Record) IsOn(c *disk.Contents) bool {
	switch {
	case c == nil || o == nil:
		return false
	case c.OSD != nil:
		return c.OSD.UUID == o.UUID
	}
	return !o.Created && c.Mark == o.UUID
}

// recordsFile stores the records of all OSDs of this host.
const recordsFile = "osds.json"

// Store stores the records of this host's OSDs.
type Store struct {
	Files component.Files // the directory var/lib/roost/ceph

	mu sync.Mutex // guards the file
}

// All returns the OSD records by UUID.
func (s *Store) All() (map[string]Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.read()
}

func (s *Store) read() (map[string]Record, error) {
	list := map[string]Record{}
	if _, err := durable.ReadJSON(s.Files.Read, recordsFile, &list); err != nil {
		return nil, fmt.Errorf("cannot read the list of OSDs: %w", err)
	}
	return list, nil
}

// Save creates or replaces a record.
func (s *Store) Save(o *Record) error {
	return s.update(o, func(list map[string]Record) { list[o.UUID] = *o })
}

// Edit changes some fields of a record, unless it was deleted. The steps and the loop change different ones.
func (s *Store) Edit(o *Record, edit func(*Record)) error {
	edit(o)
	return s.update(o, func(list map[string]Record) {
		if stored, ok := list[o.UUID]; ok {
			edit(&stored)
			list[o.UUID] = stored
		}
	})
}

func (s *Store) delete(o *Record) error {
	return s.update(o, func(list map[string]Record) { delete(list, o.UUID) })
}

func (s *Store) update(o *Record, change func(map[string]Record)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, err := s.read()
	if err != nil {
		return err
	}
	change(list)
	text, err := json.MarshalIndent(list, "", "  ")
	if err == nil {
		err = s.Files.Write(recordsFile, append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot record the OSD of disk %s: %w", o.Path, err)
	}
	return nil
}

// Key returns the OSD's cephx key. It is derived from a site secret, so a reinstalled host can derive it again.
func (o *Record) Key(keys map[string]string) string {
	return cephx.KeyOf([]byte(keys[cephx.OSDKeys]), o.UUID)
}

// MemberOf returns the entry of an OSD among those of the OSD map; zero if it has none.
func MemberOf(osds []client.OSD, o *Record) client.OSD {
	if i := slices.IndexFunc(osds, func(m client.OSD) bool { return m.ID == o.ID }); i >= 0 {
		return osds[i]
	}
	return client.OSD{}
}

// checkOSD returns nil if an OSD is up and in.
func checkOSD(c *client.Status, o *Record) error {
	i := slices.IndexFunc(c.OSDs, func(m client.OSD) bool { return m.ID == o.ID })
	switch {
	case i < 0 || c.OSDs[i].UUID != o.UUID:
		return fmt.Errorf("the cluster has no OSD %d, to which disk %s belongs", o.ID, o.Path)
	case c.OSDs[i].Up == 0:
		return fmt.Errorf("OSD %d of disk %s is not up", o.ID, o.Path)
	case c.OSDs[i].In == 0:
		return fmt.Errorf("OSD %d of disk %s is out of the cluster; run 'ceph osd in %[1]d'", o.ID, o.Path)
	}
	return nil
}
