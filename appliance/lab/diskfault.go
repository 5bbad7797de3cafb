package lab

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"syscall"
)

// DiskFault is a way in which a disk fails.
type DiskFault string

// The faults of disks.
const (
	DiskFails  DiskFault = "fail"   // I/O ends with EIO
	DiskStalls DiskFault = "stall"  // I/O does not complete; in a container, reads still do
	DiskWorks  DiskFault = "repair" // no fault
)

// SetDiskFault changes the fault of the n-th data disk, or of the system disk if n is 0. The disk keeps its data.
//
// A VM's faults end at a power-off. A container needs [Spec].DiskFaults. Its stalls end at a power-off or reset, and
// its failed disks can be repaired only while it is off.
func (m *Machine) SetDiskFault(ctx context.Context, n int, fault DiskFault) (err error) {
	switch {
	case fault != DiskFails && fault != DiskStalls && fault != DiskWorks:
		return fmt.Errorf("unknown action %q: want fail, stall or repair", fault)
	case n < 0 || n > len(m.Disks):
		err = fmt.Errorf("it has no data disk %d", n)
	case m.Kind == Container:
		err = container{m}.setDiskFault(n, fault)
	case m.Running():
		err = vm{m}.setDiskFault(ctx, n, fault)
	case fault != DiskWorks:
		err = fmt.Errorf("it is off; run roost lab power %s on", m.Name)
	}
	if err != nil {
		return fmt.Errorf("cannot %s a disk of %s: %w", fault, m.Name, err)
	}
	return nil
}

// setDiskFault fails a disk with a filter between its two nodes. A stall is a limit of one byte a second, which lets a
// first request pass. The limit is on the device, where QEMU suspends it for a reset or a repair.
func (m vm) setDiskFault(ctx context.Context, n int, fault DiskFault) error {
	top := "raw"
	file := "file"
	if n > 0 {
		top = fmt.Sprint("data", n)
		file = fmt.Sprint("file", n)
	}
	q, err := dialQMP(ctx, m.controlPath())
	if err != nil {
		return err
	}
	defer q.close()
	device, err := q.deviceOf(top)
	if err != nil {
		return err
	}
	if err := q.all(throttle(device, 0), reopen(top, file)); err != nil || fault == DiskWorks {
		return err
	}
	if fault == DiskStalls {
		return q.all(throttle(device, 1))
	}
	filter := top + "-failed"
	_, _ = q.execute("blockdev-del", map[string]any{"node-name": filter}) // it exists only after an earlier failure
	return q.all(addFailingNode(filter, file), reopen(top, filter))
}

// deviceOf returns the path of the device that uses a block node.
func (q *qmp) deviceOf(node string) (string, error) {
	var devices []struct {
		Qdev     string
		Inserted struct {
			Node string `json:"node-name"`
		}
	}
	response, err := q.execute("query-block", nil)
	if err == nil {
		err = json.Unmarshal(response, &devices)
	}
	for _, d := range devices {
		if d.Inserted.Node == node {
			return d.Qdev, nil
		}
	}
	return "", cmp.Or(err, errors.New("it has no such disk"))
}

// throttle returns the command that limits a device to a number of bytes a second; 0 removes the limit.
func throttle(device string, rate int) qmpCommand {
	return qmpCommand{"block_set_io_throttle", map[string]any{
		"id": device, "group": device, "bps": rate, "bps_rd": 0, "bps_wr": 0, "iops": 0, "iops_rd": 0, "iops_wr": 0,
	}}
}

func addFailingNode(name, file string) qmpCommand {
	var rules []map[string]any
	for _, event := range []string{"read_aio", "write_aio"} {
		for _, kind := range []string{"read", "write", "write-zeroes"} { // not flush, which a repair needs
			rules = append(rules, map[string]any{"event": event, "iotype": kind, "errno": syscall.EIO})
		}
	}
	return qmpCommand{"blockdev-add", map[string]any{
		"driver": "blkdebug", "node-name": name, "image": file, "inject-error": rules,
	}}
}
