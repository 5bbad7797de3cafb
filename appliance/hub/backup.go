package hub

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/rest"
	"roost/images"
	"roost/images/durable"
)

const (
	backupFormat = "20060102T150405.000Z"
	dailyKept    = 7
	weeklyKept   = 4
	maxChunk     = 4 << 20 // bytes
)

func (h *Hub) backupRoutes() []*route {
	return []*route{
		stream(http.MethodPut, "/v1/link/backups/{digest}", member, "uploadBackup", "", h.receiveBackup).
			reads("size", "offset").takes(rest.Bytes).returns(reflect.TypeFor[api.BackupUpload]()),
		stream(http.MethodGet, "/v1/sites/{site}/backups/{backup}", admin, "downloadBackup", rest.Zip,
			h.sendBackup).reads("removed").audited("download backup").withKey(),
	}
}

func (h *Hub) backupDir(site string) string { return filepath.Join(h.config.Dir, "backups", site) }

// backupName names a backup for its arrival, its digest and its own time.
func backupName(arrived time.Time, digest images.Digest, created time.Time) string {
	return arrived.UTC().Format(backupFormat) + "-" + shortDigest(digest) + "-" +
		created.UTC().Format(backupFormat) + ".backup"
}

func shortDigest(digest images.Digest) string { return digest.Hex()[:12] }

func (h *Hub) loadBackups() (err error) {
	for _, s := range h.sites {
		s.backups, err = listBackups(h.backupDir(s.id))
		if err != nil {
			return err
		}
	}
	return nil
}

// listBackups returns the backups in a directory, newest first.
func listBackups(dir string) (out []api.FleetBackup, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range slices.Backward(entries) {
		stamp, rest, _ := strings.Cut(strings.TrimSuffix(e.Name(), ".backup"), "-")
		_, own, _ := strings.Cut(rest, "-")
		created, _ := time.Parse(backupFormat, own) // zero for a stored name without that time
		at, other := time.Parse(backupFormat, stamp)
		if info, gone := e.Info(); other == nil && gone == nil {
			out = append(out, api.FleetBackup{Name: e.Name(), Time: at, Size: info.Size(), Created: created})
		}
	}
	return out, err
}

// expiredBackups returns all but the 7 newest backups that are the first or the last of their day, and the newest of
// the others in each of 4 weeks. The first precedes that day's updates. It uses times of arrival, so a site can add
// only two a day, whatever it uploads.
func expiredBackups(backups []api.FleetBackup) (out []api.FleetBackup) {
	day := func(i int) string { return backups[i].Time.Format(time.DateOnly) }
	daily := 0
	weeks := map[[2]int]bool{}
	for i, b := range backups {
		year, week := b.Time.ISOWeek()
		switch {
		case i > 0 && i < len(backups)-1 && day(i-1) == day(i+1):
			out = append(out, b)
		case daily < dailyKept:
			daily++
		case !weeks[[2]int{year, week}] && len(weeks) < weeklyKept:
			weeks[[2]int{year, week}] = true
		default:
			out = append(out, b)
		}
	}
	return out
}

// receiveBackup appends a chunk to the site's partial backup if it starts at its end, and returns that file's size.
func (h *Hub) receiveBackup(c *call, w http.ResponseWriter) error {
	digest, badDigest := images.ParseDigest("sha256:" + c.request.PathValue("digest"))
	size, badSize := strconv.ParseInt(c.query("size"), 10, 64)
	offset, badOffset := strconv.ParseInt(c.query("offset"), 10, 64)
	if errors.Join(badDigest, badSize, badOffset) != nil || size <= 0 || size > h.config.MaxBackup {
		return api.Invalid.Errorf("cannot accept backup: want its SHA-256, an offset, and a size of at most %d bytes",
			h.config.MaxBackup)
	}
	if !c.site.uploading.TryLock() {
		return api.Busy.Errorf("cannot accept backup: another upload of the site is running")
	}
	defer c.site.uploading.Unlock()
	http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout))
	received, err := h.storeChunk(c, digest, size, offset)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(api.BackupUpload{Received: received}) // the site is gone if this fails
	return nil
}

// storeChunk returns how much of a backup the hub has. A site that makes no new backups offers the same one again,
// which is not stored twice: the copies would replace the older backups, and hide that the newest is old.
func (h *Hub) storeChunk(c *call, digest images.Digest, size, offset int64) (int64, error) {
	dir := h.backupDir(c.site.id)
	backups, err := listBackups(dir)
	if err != nil {
		return 0, err
	}
	same := func(b api.FleetBackup) bool { return strings.Contains(b.Name, "-"+shortDigest(digest)) }
	if slices.ContainsFunc(backups, same) {
		h.setBackups(c.site, backups)
		return size, nil
	}
	if err := h.checkSpace(size); err != nil {
		return 0, err
	}
	file, received, err := openPartial(dir, digest.Hex())
	if err != nil {
		return 0, err
	}
	defer file.Close()
	if offset == received {
		n, err := io.Copy(file, io.LimitReader(c.request.Body, min(maxChunk, size-received)))
		received += n
		if err != nil {
			return 0, err
		}
	}
	if received >= size {
		if err := h.keepBackup(c.site, file, digest); err != nil {
			return 0, errors.Join(err, os.Remove(file.Name()))
		}
	}
	return received, nil
}

// openPartial opens the partial backup with a digest for appending, and deletes any other.
func openPartial(dir, digest string) (file *os.File, size int64, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, 0, err
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if other, partial := strings.CutSuffix(e.Name(), ".partial"); partial && other != digest {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	if err == nil {
		file, err = os.OpenFile(filepath.Join(dir, digest+".partial"), os.O_CREATE|os.O_RDWR, 0o600)
	}
	if err == nil {
		size, err = file.Seek(0, io.SeekEnd)
	}
	return file, size, err
}

// keepBackup verifies a complete upload, stores it, and deletes expired backups.
func (h *Hub) keepBackup(s *site, file *os.File, digest images.Digest) error {
	h.mu.Lock()
	root := s.root()
	h.mu.Unlock()
	hash := sha256.New()
	size, err := io.Copy(hash, io.NewSectionReader(file, 0, h.config.MaxBackup))
	if err != nil {
		return err
	}
	if hex.EncodeToString(hash.Sum(nil)) != digest.Hex() {
		return api.Invalid.Errorf("cannot accept backup: it does not match its digest")
	}
	opened, err := backup.Open(file, size, root)
	if err != nil {
		return api.Invalid.Wrap(err)
	}
	dir := h.backupDir(s.id)
	name := backupName(h.config.Now(), digest, opened.Time)
	if err := durable.Move(file.Name(), filepath.Join(dir, name)); err != nil {
		return err
	}
	backups, err := listBackups(dir)
	expired := expiredBackups(backups)
	for _, b := range expired {
		err = errors.Join(err, os.Remove(filepath.Join(dir, b.Name)))
	}
	if err != nil {
		h.config.Log.Warn("cannot delete old backups", "directory", dir, "error", err)
	}
	h.setBackups(s, slices.DeleteFunc(backups, func(b api.FleetBackup) bool { return slices.Contains(expired, b) }))
	return nil
}

// setBackups records that the hub has the newest backup of a site.
func (h *Hub) setBackups(s *site, backups []api.FleetBackup) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s.backups = backups
	s.backedUp = h.config.Now().UTC()
	s.wake()
}

func (h *Hub) sendBackup(c *call, w http.ResponseWriter) error {
	name := c.request.PathValue("backup")
	h.mu.Lock()
	backups := c.site.backups
	record := h.audit(c, "site/"+c.site.name, name)
	h.mu.Unlock()
	i := slices.IndexFunc(backups, func(b api.FleetBackup) bool { return b.Name == name || name == "latest" })
	if i < 0 {
		return api.NotFound.Errorf("cannot find backup %.70q; roost fleet backups lists those of a site", name)
	}
	file, err := os.Open(filepath.Join(h.backupDir(c.site.id), backups[i].Name))
	if err != nil {
		return err
	}
	defer file.Close()
	if err := h.db.Write(c.ctx, record); err != nil {
		return err
	}
	w.Header().Set("Content-Type", rest.Zip)
	http.ServeContent(w, c.request, "", backups[i].Time, file)
	return nil
}
