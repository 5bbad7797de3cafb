package backup

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestSurplus keeps copies for two weeks, one made each hour: a day of them stays, and one of each day for a week.
func TestSurplus(t *testing.T) {
	var copies []Copy
	for hour := range 24 * 14 {
		copies = append([]Copy{{Time: day.Add(time.Duration(hour) * time.Hour)}}, copies...)
		for _, old := range surplus(copies) {
			for i, c := range copies {
				if c.Time.Equal(old.Time) {
					copies = append(copies[:i:i], copies[i+1:]...)
					break
				}
			}
		}
	}
	if len(copies) != hourly+daily {
		t.Fatalf("%d copies", len(copies))
	}
	newest := copies[0].Time
	oldest := copies[len(copies)-1].Time
	if newest.Sub(copies[hourly-1].Time) != (hourly-1)*time.Hour || newest.Sub(oldest) < 6*24*time.Hour {
		t.Errorf("copies %+v", copies)
	}
}

// kept is a site's store whose backups go to a target.
type kept struct {
	*Manager
	now    time.Time
	target *spec.BackupTarget
	full   error
	log    bytes.Buffer
}

func keep(t *testing.T) *kept {
	t.Helper()
	s := newSite(t, "one")
	k := &kept{now: day}
	dir := t.TempDir()
	records, err := store.Open(t.Context(), store.Config{Dir: dir, Name: "c", Unlock: unlocks("old")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(records.Close)
	_, err = records.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "one"})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	k.Manager = New(Config{
		Allow: anyAddress,
		Dir:   dir, Name: "c", Authority: s.controller, NodeKey: s.node, Store: records,
		Adopt:  func(context.Context, *store.Store, *Backup) error { return nil },
		Target: func(*store.Tx) *spec.BackupTarget { return k.target },
		Full:   func() error { return k.full },
		Now:    func() time.Time { return k.now },
		Log:    slog.New(slog.NewTextHandler(&k.log, nil)),
	})
	return k
}

func (k *kept) copies(t *testing.T) int {
	t.Helper()
	if err := k.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	copies, err := k.Copies()
	if err != nil {
		t.Fatal(err)
	}
	return len(copies)
}

// TestEnsure makes a copy each hour, and before a risk, and keeps few while the disk is full.
func TestEnsure(t *testing.T) {
	k := keep(t)
	for hour := range 5 {
		k.now = day.Add(time.Duration(hour) * time.Hour)
		for range 2 {
			if n := k.copies(t); n != hour+1 {
				t.Fatalf("%d copies in hour %d", n, hour)
			}
		}
	}
	k.now = k.now.Add(10 * time.Minute)
	if err := k.Safeguard(t.Context(), "before an update"); err != nil {
		t.Fatal(err)
	}
	if n := k.copies(t); n != 6 {
		t.Errorf("%d copies after one more", n)
	}
	k.full = errors.New("full")
	k.now = k.now.Add(2 * time.Hour)
	if n := k.copies(t); n != lowSpace {
		t.Errorf("%d copies on a full disk", n)
	}
}

// TestRepairTakesTheLatestRecords has a clock run ten years ahead while a backup is made, and set right before the
// next.
func TestRepairTakesTheLatestRecords(t *testing.T) {
	k := keep(t)
	for _, now := range []time.Time{day.AddDate(10, 0, 0), day} {
		k.now = now
		if _, err := k.config.Store.Update(t.Context(), func(tx *store.Tx) error {
			store.Sites().Put(tx, &api.Site{Schema: 1, Name: "one"})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if err := k.Create(t.Context(), "hourly"); err != nil {
			t.Fatal(err)
		}
	}
	if r, err := k.Repair(t.Context(), "its data are damaged"); err != nil || !r.From.Equal(day) {
		t.Errorf("restored %+v, %v", r, err)
	}
}

func unlocks(reader string) func(map[string][]byte) ([]byte, error) {
	return func(keys map[string][]byte) ([]byte, error) {
		if keys[reader] == nil {
			return nil, errors.New("there is no key for " + reader)
		}
		return keys[reader], nil
	}
}

// TestRestoreEncryptedRecords has another controller restore a site whose records are encrypted: the backup brings
// their key.
func TestRestoreEncryptedRecords(t *testing.T) {
	k := keep(t)
	share := func(reader string) map[string]func([]byte) ([]byte, error) {
		return map[string]func([]byte) ([]byte, error){reader: func(key []byte) ([]byte, error) { return key, nil }}
	}
	if err := k.config.Store.EnableEncryption(t.Context(), share("old")); err != nil {
		t.Fatal(err)
	}
	k.config.Adopt = func(ctx context.Context, restored *store.Store, m *Backup) error {
		if m.Level != level || len(m.SiteKey) == 0 {
			t.Errorf("an earlier release would misread %+v", m)
		}
		return restored.Share(ctx, share("new"))
	}
	if err := k.Create(t.Context(), "hourly"); err != nil {
		t.Fatal(err)
	}
	if _, err := k.Repair(t.Context(), "its data are damaged"); err != nil {
		t.Fatal(err)
	}
	restored, err := store.Open(t.Context(), store.Config{
		Dir: filepath.Join(k.config.Dir, store.Restored), Name: "c", Existing: true, Unlock: unlocks("new"),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer restored.Close()
	err = restored.View(t.Context(), func(tx *store.Tx) error {
		if site := store.Sites().Get(tx, "site"); site == nil || site.Name != "one" {
			t.Errorf("restored %+v", site)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// TestSendToBucket sends backups to a service on the loopback, which refuses the first.
func TestSendToBucket(t *testing.T) {
	k := keep(t)
	var got []string
	var content []byte
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got = append(got, r.Method+" "+r.URL.Path)
		const want = "AWS4-HMAC-SHA256 Credential=key/20261220/us-east-1/s3/aws4_request"
		if !strings.HasPrefix(r.Header.Get("Authorization"), want) {
			t.Errorf("authorization %s", r.Header.Get("Authorization"))
		}
		if len(got) == 1 {
			w.WriteHeader(http.StatusForbidden)
			io.WriteString(w, "<Error><Code>AccessDenied</Code><Message>no</Message></Error>")
			return
		}
		content, _ = io.ReadAll(r.Body)
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(content)))
	}))
	defer service.Close()
	k.Send(t.Context()) // nowhere
	k.target = &spec.BackupTarget{S3: &spec.S3Bucket{
		Endpoint: service.URL, Bucket: "backups", Prefix: "sites/", AccessKey: "key", Password: "hidden-word",
	}}
	k.copies(t)
	k.Send(t.Context())
	status, err := k.Status(t.Context())
	if err != nil || !strings.Contains(status.Backup.TargetError, "AccessDenied: no") ||
		status.Backup.Offsite != nil {
		t.Errorf("after a refusal: %+v, %v", status, err)
	}
	k.Send(t.Context()) // too early
	k.now = k.now.Add(sendRetry)
	k.Send(t.Context())
	k.Send(t.Context()) // it is there
	if len(got) != 2 || got[1] != "PUT /backups/sites/one-20261220T160000.000Z.backup" {
		t.Errorf("requests %q", got)
	}
	if _, err := Open(bytes.NewReader(content), int64(len(content)), k.config.Authority.Root()); err != nil {
		t.Errorf("what arrived: %v", err)
	}
	status, err = k.Status(t.Context())
	outside := status.Backup.Offsite
	if err != nil || status.Backup.TargetError != "" || outside == nil || !outside.Time.Equal(day) {
		t.Errorf("after it was sent: %+v, %v", status, err)
	}
	if strings.Contains(k.log.String(), "hidden-word") || !strings.Contains(k.log.String(), "AccessDenied") {
		t.Errorf("log: %s", k.log.String())
	}
}

// TestSendToDirectory takes the file system in memory for that of another machine.
func TestSendToDirectory(t *testing.T) {
	k := keep(t)
	k.copies(t)
	k.target = &spec.BackupTarget{Directory: t.TempDir()}
	k.Send(t.Context())
	status, err := k.Status(t.Context())
	if err != nil || !strings.Contains(status.Backup.TargetError, "on the controller's own disk") {
		t.Errorf("a directory beside the store: %+v, %v", status, err)
	}
	wrong := k.target
	k.target = nil
	k.Send(t.Context())
	status, err = k.Status(t.Context())
	if err != nil || status.Backup.TargetError != "" {
		t.Errorf("without %s: %+v, %v", wrong, status, err)
	}
	dir := mounted(t)
	k.target = &spec.BackupTarget{Directory: dir}
	k.now = k.now.Add(sendRetry)
	k.Send(t.Context())
	if _, err := os.Stat(filepath.Join(dir, "one-20261220T160000.000Z.backup")); err != nil {
		t.Error(err)
	}
}
