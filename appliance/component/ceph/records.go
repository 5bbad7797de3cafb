package ceph

import (
	"encoding/json"
	"fmt"
	"sync"

	"roost/appliance/component"
	"roost/images/durable"
)

// osd is the record of an OSD, written before the OSD is created.
type osd struct {
	Path      string `json:"path"` // last configured disk path; the label identifies the OSD, not the path
	UUID      string `json:"uuid"`
	ID        int    `json:"id"` // assigned by the cluster; -1 before that
	Encrypted bool   `json:"encrypted,omitempty"`
	Created   bool   `json:"made,omitempty"` // creation is complete; until then the disk has no user data
	Size      int64  `json:"size,omitempty"` // of the disk, in bytes

	Weight  int  `json:"weight,omitempty"`  // CRUSH weight before its retirement began; 0 if it is not retiring
	Retired bool `json:"retired,omitempty"` // its data has moved to other disks

	Recreate bool `json:"recreate,omitempty"` // a repair has stopped it, to purge it and erase its disk
}

// isOn reports whether a disk has the OSD, or was marked for it. Both may be nil.
func (o *osd) isOn(c *contents) bool {
	switch {
	case c == nil || o == nil:
		return false
	case c.osd != nil:
		return c.osd.uuid == o.UUID
	}
	return !o.Created && c.mark == o.UUID
}

// recordsFile stores the records of all OSDs of this host.
const recordsFile = "osds.json"

// recordStore stores the records of this host's OSDs.
type recordStore struct {
	Files component.Files // the directory var/lib/roost/ceph

	mu sync.Mutex // guards the file
}

// all returns the OSD records by UUID.
func (s *recordStore) all() (map[string]osd, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readRecords()
}

func (s *recordStore) readRecords() (map[string]osd, error) {
	list := map[string]osd{}
	if _, err := durable.ReadJSON(s.Files.Read, recordsFile, &list); err != nil {
		return nil, fmt.Errorf("cannot read the list of OSDs: %w", err)
	}
	return list, nil
}

func (s *recordStore) saveRecord(o *osd) error {
	return s.updateRecords(o, func(list map[string]osd) { list[o.UUID] = *o })
}

// editRecord changes some fields of a record, unless it was deleted. The steps and the loop change different ones.
func (s *recordStore) editRecord(o *osd, edit func(*osd)) error {
	edit(o)
	return s.updateRecords(o, func(list map[string]osd) {
		if stored, ok := list[o.UUID]; ok {
			edit(&stored)
			list[o.UUID] = stored
		}
	})
}

func (s *recordStore) deleteRecord(o *osd) error {
	return s.updateRecords(o, func(list map[string]osd) { delete(list, o.UUID) })
}

func (s *recordStore) updateRecords(o *osd, change func(map[string]osd)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, err := s.readRecords()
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
