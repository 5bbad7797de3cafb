package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"roost/images/sleep"
)

// Suspend saves the memory of a running VM to dir, powers it off, and moves its disks there. dir must be on the lab's
// file system.
func (m *Machine) Suspend(ctx context.Context, dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := (vm{m}).control(ctx, qmpCommand{name: "stop"},
		qmpCommand{"migrate-set-parameters", map[string]any{"max-bandwidth": 1 << 40}}); err != nil {
		return err
	}
	if err := (vm{m}).migrate(ctx, "migrate", dir); err != nil {
		return fmt.Errorf("cannot save the memory of %s: %w", m.Name, err)
	}
	if err := m.PowerOff(); err != nil {
		return err
	}
	for _, file := range m.persistentFiles() {
		if err := os.Rename(file, filepath.Join(dir, filepath.Base(file))); err != nil {
			return err
		}
	}
	return nil
}

// Resume starts a VM from a copy of what [Machine.Suspend] has saved. The lab's name and the Spec must be the same.
func (m *Machine) Resume(ctx context.Context, dir string) error {
	for _, file := range m.persistentFiles() {
		if err := copySparse(ctx, filepath.Join(dir, filepath.Base(file)), file); err != nil {
			return err
		}
	}
	if err := (vm{m}).launch(ctx, "-incoming", "defer"); err != nil {
		return err
	}
	if err := (vm{m}).migrate(ctx, "migrate-incoming", dir); err != nil {
		return fmt.Errorf("cannot restore the memory of %s: %w", m.Name, err)
	}
	return vm{m}.control(ctx, qmpCommand{name: "cont"})
}

func (m *Machine) persistentFiles() []string {
	files := []string{m.DiskPath(), m.varsPath()}
	for n := range m.Disks {
		files = append(files, m.DataPath(n))
	}
	return files
}

// migrate runs a migration to or from the memory file in dir, and waits for its end.
func (m vm) migrate(ctx context.Context, command, dir string) error {
	q, err := dialQMP(ctx, m.controlPath())
	if err != nil {
		return err
	}
	defer q.close()
	defer context.AfterFunc(ctx, q.close)()
	if err := q.conn.SetDeadline(time.Time{}); err != nil { // QEMU does not respond while it reads the file
		return err
	}
	if _, err := q.execute(command, map[string]string{"uri": "file:" + filepath.Join(dir, "memory")}); err != nil {
		return err
	}
	for sleep.For(ctx, 200*time.Millisecond) {
		var state struct {
			Status string
			Error  string `json:"error-desc"`
		}
		response, err := q.execute("query-migrate", nil)
		if err == nil {
			err = json.Unmarshal(response, &state)
		}
		if err != nil || state.Status == "completed" {
			return err
		}
		if state.Status == "failed" {
			return fmt.Errorf("the migration failed: %s", state.Error)
		}
	}
	return ctx.Err()
}
