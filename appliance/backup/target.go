//go:build linux

package backup

import (
	"context"
	"fmt"
	"io"
	"os"
	"reflect"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	sendRetry   = 10 * time.Minute // pause after a failed upload
	sendTimeout = time.Hour        // per backup; the link may be slow
)

// sender is the state of the last attempt of [Manager.Send].
type sender struct {
	target *spec.BackupTarget // nil: none was seen since this process started
	at     time.Time
	failed bool

	copying atomic.Bool // a copy to a directory is running; it can outlast the attempt
}

// Send copies the newest backup to the configured target, unless it is already there. It returns when ctx is done, and
// after an hour at the latest.
func (m *Manager) Send(ctx context.Context) {
	var target *spec.BackupTarget
	var before *api.OffsiteBackup
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		target = m.config.Target(tx)
		before = offsite().Get(tx, sent)
		return nil
	})
	var copies []Copy
	if err == nil && target != nil {
		copies, err = m.Copies()
	}
	if err == nil && target != nil {
		newest, found := latest(copies, m.config.Now())
		if found && m.sender.due(target, newest, before, m.config.Now()) {
			err = m.send(ctx, target, newest)
			m.sender.target = target
			m.sender.at = m.config.Now()
			m.sender.failed = err != nil
		} else if m.sender.failed {
			return
		} else if found {
			m.sender.target = target // to notice a change
		}
	}
	if err != nil && ctx.Err() != nil { // not the target's fault: this controller is no longer active
		m.sender.at = time.Time{}
		return
	}
	if err != nil {
		m.config.Log.Warn("cannot send a backup out of the site", "error", err)
	} else if target == nil {
		m.sender.target = nil
		m.sender.failed = false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sendErr = err
}

// due reports whether a copy must be sent now; before is the last one that any controller sent. A changed target is
// tried at once, so that the operator sees whether it works.
func (s *sender) due(target *spec.BackupTarget, c Copy, before *api.OffsiteBackup, now time.Time) bool {
	switch {
	case s.target != nil && !reflect.DeepEqual(s.target, target):
		return true
	case s.failed:
		return now.Sub(s.at).Abs() >= sendRetry
	}
	return before == nil || before.Where != target.String() || c.Time.After(before.Time) || before.Time.After(now)
}

func (m *Manager) send(ctx context.Context, target *spec.BackupTarget, c Copy) error {
	timeout := fmt.Errorf("it did not finish within %v", sendTimeout)
	limited, cancel := context.WithTimeoutCause(ctx, sendTimeout, timeout)
	defer cancel()
	if err := m.transfer(limited, target, c); err != nil {
		if limited.Err() != nil {
			err = context.Cause(limited)
		}
		return fmt.Errorf("cannot send backup to %s: %w", target, err)
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		offsite().PutAs(tx, sent, &api.OffsiteBackup{Time: c.Time, Where: target.String()})
		return nil
	})
	return err
}

// transfer checks a copy, and stores it at the target.
func (m *Manager) transfer(ctx context.Context, target *spec.BackupTarget, c Copy) error {
	file, err := os.Open(c.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if _, err := Open(file, info.Size(), m.config.Authority.Root()); err != nil {
		return err
	}
	content := io.NewSectionReader(file, 0, info.Size())
	copyTo := func(to folder) error { return m.storeIn(to, c.Time, content) }
	switch {
	case target.S3 != nil:
		return m.upload(ctx, target.S3, m.remoteName(c.Time), content)
	case target.SMB != nil:
		return m.withSMB(ctx, target.SMB, copyTo)
	}
	return m.withDirectory(ctx, target.Directory, &m.sender.copying, copyTo)
}

// remoteName returns the name of a backup at a target.
func (m *Manager) remoteName(at time.Time) string {
	return m.config.Authority.Site() + "-" + at.UTC().Format(stamp) + suffix
}

// rewound returns a reader of the same content at offset 0.
func rewound(content *io.SectionReader) io.Reader {
	return io.NewSectionReader(content, 0, content.Size())
}
