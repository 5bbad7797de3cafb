//go:build linux

package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"roost/appliance/api"
)

// Dumps provides the dumps of OpenStack's databases; see package dump.
type Dumps interface {
	// Refresh tries for a limited time to replace the latest dump with a new one.
	Refresh(context.Context) error
	// Latest opens the latest dump. The file is nil if there is none, and the description too without OpenStack.
	Latest(context.Context) (*os.File, *api.CloudDump, error)
}

type noDumps struct{}

func (noDumps) Refresh(context.Context) error                            { return nil }
func (noDumps) Latest(context.Context) (*os.File, *api.CloudDump, error) { return nil, nil, nil }

// refreshDump precedes a backup. It does not hold the mutex, on which the site's status depends.
func (m *Manager) refreshDump(ctx context.Context) {
	if err := m.config.Dumps.Refresh(ctx); ctx.Err() == nil {
		m.dumpErr.Store(&err)
	}
}

// missesDump reports whether the site has OpenStack, but no dump of its databases yet.
func (m *Manager) missesDump(ctx context.Context) bool {
	file, dump, _ := m.config.Dumps.Latest(ctx) // the status reports an error
	if file != nil {
		file.Close()
	}
	return file == nil && dump != nil
}

// addFirstDump creates a backup as soon as OpenStack provides its first dump, because the first backup of a site
// precedes the start of OpenStack.
func (m *Manager) addFirstDump(ctx context.Context) error {
	if m.missesDump(ctx) {
		m.refreshDump(ctx)
		m.awaitsDump.Store(true)
	}
	if !m.awaitsDump.Load() || m.missesDump(ctx) {
		return nil
	}
	return m.save(ctx, "first dump of OpenStack")
}

func (m *Manager) dumpStatus(ctx context.Context, status *api.BackupStatus) error {
	file, dump, err := m.config.Dumps.Latest(ctx)
	if file != nil {
		file.Close()
	}
	if last := m.dumpErr.Load(); dump != nil && last != nil && *last != nil {
		status.OpenStackError = (*last).Error()
	}
	status.OpenStack = dump
	return err
}

// Dump returns the dump in a backup, which is readable while the backup's file is open. If key is empty, this
// controller decrypts the backup with its node key.
func (m *Manager) Dump(b *Backup, key string) (io.Reader, error) {
	if b.OpenStack == nil {
		return nil, ErrNoDump
	}
	key, err := m.unlock(b, key)
	if err != nil {
		return nil, err
	}
	entry, err := b.store.OpenRaw() // Open has verified that it is not compressed
	if err != nil {
		return nil, fmt.Errorf("cannot open backup: %w", err)
	}
	frames, err := unseal(entry, key)
	if err != nil {
		return nil, err
	}
	want := frameHeader(b.OpenStack.Size)
	if header, err := io.ReadAll(io.LimitReader(frames, int64(len(want)))); err != nil || !bytes.Equal(header, want) {
		return nil, errors.New("cannot open backup: its dump of OpenStack's databases is damaged; use another backup")
	}
	return io.LimitReader(frames, b.OpenStack.Size), nil
}
