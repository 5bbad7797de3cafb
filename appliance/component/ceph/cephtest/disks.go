package cephtest

import (
	"bytes"
	"errors"

	"roost/appliance/component/ceph/disk"
)

// memoryDisk is an open disk of the world.
type memoryDisk struct {
	w    *World
	path string
}

func (m memoryDisk) ReadAt(b []byte, at int64) (int, error) {
	return bytes.NewReader(m.w.Disks[m.path]).ReadAt(b, at)
}

func (m memoryDisk) WriteAt(b []byte, at int64) (int, error) {
	m.w.Mu.Lock()
	defer m.w.Mu.Unlock()
	if err := m.w.act("wipe %s at %d", m.path, at); err != nil {
		return 0, err
	}
	return copy(m.w.Disks[m.path][at:], b), nil
}

func (m memoryDisk) Close() error { return nil }

func (m memoryDisk) Sync() error { return nil }

func (m memoryDisk) Size() int64 { return int64(len(m.w.Disks[m.path])) }

func (w *World) open(path string, _ bool) (disk.Device, error) {
	if path == w.Stalled {
		<-w.T.Context().Done()
	}
	if w.Disks[path] == nil {
		return nil, errors.New("there is no such device")
	}
	return memoryDisk{w, path}, nil
}

func (w *World) signatures(path string) ([]string, error) {
	if !bytes.HasPrefix(w.Disks[path], []byte("XFSB")) {
		return nil, nil
	}
	return []string{"XFS"}, nil
}

// InspectDisk returns the contents of a disk.
func (w *World) InspectDisk(path string) (*disk.Contents, error) {
	return (&disk.Inspector{Open: w.open, Signatures: w.signatures}).Inspect(path)
}
