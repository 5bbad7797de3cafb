package ceph

import (
	"cmp"
	"os"
	"slices"

	"roost/appliance/spec"
	"roost/images/durable"
)

// OSDs returns the UUIDs of the OSDs that this host has created or adopted, and of the cluster's former OSDs on the
// disks of its configuration. c may be nil.
func (a *Agent) OSDs(c *spec.Ceph) (uuids []string, err error) {
	records, err := a.records.all()
	for uuid, o := range records {
		if o.Created {
			uuids = append(uuids, uuid)
		}
	}
	var keys map[string]string
	_, _ = durable.ReadJSON(a.Keys.Read, keysFile, &keys) // without them, no disk belongs to the cluster
	for _, d := range cmp.Or(c, &spec.Ceph{}).On(a.Node) {
		if l := labelOf(d.Path); l.uuid != "" && keys != nil && l.meta["ceph_fsid"] == keys[secretFSID] {
			uuids = append(uuids, l.uuid)
		}
	}
	slices.Sort(uuids)
	return slices.Compact(uuids), err
}

// IdentifyDisk returns the UUID of the OSD on a disk, or "" if it has none or cannot be read.
func IdentifyDisk(path string) string { return labelOf(path).uuid }

func labelOf(path string) *label {
	head := make([]byte, 4096)
	if f, err := os.Open(path); err == nil {
		defer f.Close()
		_, _ = f.ReadAt(head, 0)
	}
	plain, _ := parseLabel(head)
	return cmp.Or(parseLUKS(head), plain, &label{})
}

// encrypts reports whether a new OSD on a disk is encrypted.
func (inv *inventory) encrypts(d spec.CephDisk) bool {
	return d.Encrypt || inv.EncryptsAll != nil && inv.EncryptsAll()
}
