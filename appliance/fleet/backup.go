package fleet

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"net/http"
	"os"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/images/sleep"
)

const (
	day = 24 * time.Hour

	chunkSize    = 256 << 10       // bytes of a backup in one request
	chunkTimeout = 2 * time.Minute // enough for the lowest rate
)

// outgoingBackup is a backup whose upload has begun. It stays open, because the hub can resume only the same file.
type outgoingBackup struct {
	file     *os.File
	uploaded func(context.Context) error
	opened   time.Time
	due      int64 // the record's BackupDue when it was opened
}

// closeOutgoing gives up the upload that has begun, if any. The caller holds m.uploading.
func (m *Manager) closeOutgoing() {
	if m.outgoing != nil {
		m.outgoing.file.Close()
		m.outgoing = nil
	}
}

// keepBackups uploads a backup each day, as the hub's record decides, and after each change of the path to the hub.
func (m *Manager) keepBackups(ctx context.Context) {
	defer func() {
		m.uploading.Lock()
		defer m.uploading.Unlock()
		m.closeOutgoing()
	}()
	backoff := sleep.Backoff{First: m.config.Timing.Retry, Max: time.Hour}
	for failures := 0; backoff.Wait(ctx, failures); {
		err := m.uploadBackup(ctx, lastSlot(m.config.Site, time.Now()))
		m.warn(ctx, "cannot upload a backup to the hub; retrying", err)
		failures++
		if err == nil {
			failures = 0
		}
	}
}

// lastSlot returns the last time at which a site's daily backup was due. The sites are spread over the day.
func lastSlot(site string, now time.Time) time.Time {
	hash := fnv.New32a()
	hash.Write([]byte(site))
	offset := time.Duration(hash.Sum32()%86400) * time.Second
	return now.Add(-offset).Truncate(day).Add(offset)
}

// uploadBackup creates and uploads a backup, unless the hub has received one after the given time and none is due. It
// resumes an upload that began after that time.
func (m *Manager) uploadBackup(ctx context.Context, after time.Time) error {
	m.uploading.Lock()
	defer m.uploading.Unlock()
	r, err := m.load(ctx)
	if err != nil {
		return err
	}
	m.mu.Lock()
	s := m.session
	recent := m.backup.After(after)
	m.mu.Unlock()
	if m.outgoing != nil && (m.outgoing.opened.Before(after) || m.outgoing.due != r.BackupDue) {
		m.closeOutgoing()
	}
	if s == nil || recent && r.BackupDue == 0 || !r.Allows(api.AllowBackup) {
		return nil
	}
	if m.outgoing == nil {
		file, uploaded, err := m.config.Backup(ctx)
		if file == nil {
			return err
		}
		m.outgoing = &outgoingBackup{file, uploaded, time.Now(), r.BackupDue}
	}
	bulk := link.NewClient(s.config)
	defer bulk.Close()
	rate, _ := r.Rate.Bytes() // validated when it was stored
	if err := upload(ctx, bulk, m.outgoing.file, rate); err != nil {
		if api.Invalid.In(err) { // the hub will never accept this file
			m.closeOutgoing()
		}
		return err
	}
	defer m.closeOutgoing()
	m.mu.Lock()
	m.backup = time.Now()
	m.mu.Unlock()
	if due := m.outgoing.due; due != 0 {
		err = m.change(ctx, hub(), "", func(r *Record) error { r.BackupDue = max(r.BackupDue-due, 0); return nil })
	}
	return errors.Join(err, m.outgoing.uploaded(ctx))
}

// upload sends a file in chunks. The first is empty, and its response shows where an earlier attempt has stopped.
func upload(ctx context.Context, hub *link.Client, file *os.File, rate int64) error {
	hash := sha256.New()
	size, err := io.Copy(hash, io.NewSectionReader(file, 0, math.MaxInt64))
	if err != nil {
		return err
	}
	path := fmt.Sprintf("/v1/link/backups/%s?size=%d&offset=", hex.EncodeToString(hash.Sum(nil)), size)
	offset, err := putChunk(ctx, hub, path+"0", nil)
	for buffer := make([]byte, chunkSize); err == nil && offset < size; {
		chunk := buffer[:min(chunkSize, size-offset)]
		from := offset
		if _, err := file.ReadAt(chunk, from); err != nil {
			return err
		}
		offset, err = putChunk(ctx, hub, fmt.Sprint(path, from), chunk)
		if err == nil && offset <= from {
			return fmt.Errorf("the hub did not store the backup beyond byte %d", offset)
		}
		if rate > 0 {
			sleep.For(ctx, time.Duration(len(chunk))*time.Second/time.Duration(rate))
		}
	}
	return err
}

func putChunk(ctx context.Context, hub *link.Client, path string, chunk []byte) (received int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	response, err := hub.Stream(ctx, http.MethodPut, path, bytes.NewReader(chunk))
	if err != nil {
		return 0, err
	}
	defer response.Close()
	var progress api.BackupUpload
	err = json.NewDecoder(io.LimitReader(response, 1<<10)).Decode(&progress)
	return max(progress.Received, 0), err
}
