package disk

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

// Device is an open disk.
type Device interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
	Size() int64
}

// Inspector reads and wipes disks.
type Inspector struct {
	// Open opens a disk. With write, it requires an unused disk and erases its signatures.
	Open       func(path string, write bool) (Device, error)
	Signatures func(path string) ([]string, error) // returns the known formats on a disk

	stalls sync.Map // a channel that is closed when the stalled read of a disk ends, by its path
}

// stallTimeout is how long the inspection of a disk may take. The kernel gives a command as long.
const stallTimeout = 30 * time.Second

var errStalled = errors.New("it does not respond")

// Inspect returns the contents of a disk. A read cannot be canceled, so one that stalls is left behind, and the
// disk counts as unreadable until it ends. Otherwise one disk would block all steps and health checks.
func (in *Inspector) Inspect(path string) (*Contents, error) {
	if earlier, stalled := in.stalls.Load(path); stalled {
		select {
		case <-earlier.(chan struct{}):
			in.stalls.CompareAndDelete(path, earlier)
		default:
			return nil, errStalled
		}
	}
	var found *Contents
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		found, err = in.readDisk(path)
	}()
	select {
	case <-done:
		return found, err
	case <-time.After(stallTimeout):
		in.stalls.Store(path, done)
		return nil, errStalled
	}
}

func (in *Inspector) readDisk(path string) (*Contents, error) {
	device, err := in.Open(path, false)
	if err != nil {
		return nil, err
	}
	defer device.Close()
	found, err := inspect(device, device.Size(), func() ([]string, error) { return in.Signatures(path) })
	if err != nil {
		return nil, err
	}
	found.Size = device.Size()
	return &found, nil
}

// Wipe erases both ends of a disk, which hold all known signatures, and then marks it for the OSD with a UUID.
func (in *Inspector) Wipe(path, uuid string) error {
	device, err := in.Open(path, true)
	if err != nil {
		return err
	}
	defer device.Close()
	head := make([]byte, min(edge, device.Size()))
	tail := append(make([]byte, len(head)-markSize), newMark(uuid)...)
	_, err = device.WriteAt(head, 0)
	for _, at := range []int64{1 << 30, 10 << 30, 100 << 30, 1000 << 30} { // since Ceph 19, copies of BlueStore's label
		if err == nil && at+labelSize <= device.Size() {
			_, err = device.WriteAt(make([]byte, labelSize), at)
		}
	}
	if err == nil {
		err = device.Sync() // the wipe must be durable before the mark
	}
	if err == nil {
		_, err = device.WriteAt(tail, device.Size()-int64(len(tail)))
	}
	if err == nil {
		err = device.Sync()
	}
	if err != nil {
		return fmt.Errorf("cannot wipe disk %s: %w", path, err)
	}
	return nil
}

// Identify returns the UUID of the OSD on a disk, or "" if it has none or cannot be read.
func Identify(path string) string { return LabelOf(path).UUID }

// LabelOf returns the label of the disk at a path, which is empty if it has none or cannot be read.
func LabelOf(path string) *Label {
	head := make([]byte, 4096)
	if f, err := os.Open(path); err == nil {
		defer f.Close()
		_, _ = f.ReadAt(head, 0)
	}
	plain, _ := parseLabel(head)
	return cmp.Or(parseLUKS(head), plain, &Label{})
}
