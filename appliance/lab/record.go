package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"roost/images/subprocess"
)

// Recording is a directory with a snapshot of a machine's disk and a log of all later writes.
type Recording struct {
	Dir string // an existing directory
}

// Paths of a recording's files.
func (r Recording) Base() string { return filepath.Join(r.Dir, "base.raw") }   // the disk when the recording began
func (r Recording) Log() string  { return filepath.Join(r.Dir, "writes.log") } // QEMU's blklogwrites
// Variables is the firmware's variable store when the recording began.
func (r Recording) Variables() string { return filepath.Join(r.Dir, "vars.fd") }

// Record copies the disk and the variable store of a running machine with Spec.WriteLog, and then logs every write and
// flush. The machine is paused during the copy, which the guest does not notice.
func (m *Machine) Record(ctx context.Context, r Recording) (err error) {
	if !m.WriteLog {
		return fmt.Errorf("cannot record %s: it has no write log", m.Name)
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("cannot record %s: %w", m.Name, err)
		}
	}()
	if err := (vm{m}).control(ctx, qmpCommand{name: "stop"}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, vm{m}.control(ctx, qmpCommand{name: "cont"})) }()
	for from, to := range map[string]string{m.DiskPath(): r.Base(), m.varsPath(): r.Variables()} {
		if err := copySparse(ctx, from, to); err != nil {
			return err
		}
	}
	if err := os.WriteFile(r.Log(), nil, 0o600); err != nil {
		return err
	}
	q, err := dialQMP(ctx, m.controlPath())
	if err != nil {
		return err
	}
	defer q.close()
	return q.all(
		qmpCommand{"blockdev-add", map[string]any{"driver": "file", "node-name": "log", "filename": r.Log(),
			"cache": map[string]any{"no-flush": true}}},
		qmpCommand{"blockdev-add", map[string]any{"driver": "blklogwrites", "node-name": "logged",
			"file": "file", "log": "log"}},
		reopen("raw", "logged"))
}

// StopRecording completes the log. If check is not nil, it is called while the machine is paused, to compare the disk
// with the log. The machine then resumes.
func (m *Machine) StopRecording(ctx context.Context, check func() error) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("cannot end the recording of %s: %w", m.Name, err)
		}
	}()
	// This also flushes, which updates the log's entry count.
	if err := (vm{m}).control(ctx, qmpCommand{name: "stop"}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, vm{m}.control(ctx, qmpCommand{name: "cont"})) }()
	q, err := dialQMP(ctx, m.controlPath())
	if err != nil {
		return err
	}
	defer q.close()
	err = q.all(reopen("raw", "file"), qmpCommand{"blockdev-del", map[string]any{"node-name": "logged"}},
		qmpCommand{"blockdev-del", map[string]any{"node-name": "log"}})
	if err == nil && check != nil {
		err = check()
	}
	return err
}

// reopen returns the command that changes the node below the top node of a disk.
func reopen(disk, below string) qmpCommand {
	return qmpCommand{"blockdev-reopen", map[string]any{"options": []any{
		map[string]any{"driver": "raw", "node-name": disk, "file": below, "discard": "unmap"}}}}
}

// copySparse copies a disk without its holes, or shares its blocks where the file system can.
func copySparse(ctx context.Context, from, to string) error {
	err := subprocess.Run(exec.CommandContext(ctx, "cp", "--sparse=always", "--reflink=auto", from, to))
	if err != nil {
		return fmt.Errorf("cannot copy %s: %w", from, err)
	}
	return nil
}
