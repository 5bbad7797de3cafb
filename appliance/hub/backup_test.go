package hub_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/hub/hubtest"
	"roost/images"
)

// newBackup returns a backup of a site that differs from all others.
func newBackup(t *testing.T, s *hubtest.Site, size int64) []byte {
	var out bytes.Buffer
	m := &backup.Manifest{Site: s.Name, Host: "controller-0", Time: time.Now()}
	check(t, backup.Write(&out, m, s.Authority, nil, func(w io.Writer, m *backup.Manifest) error {
		m.Revision = 1
		m.Engine = "3.7.3"
		_, err := io.CopyN(w, rand.Reader, size)
		return err
	}))
	return out.Bytes()
}

// upload sends a backup in one chunk.
func (f *fixture) upload(s *hubtest.Site, file []byte) error {
	path := fmt.Sprintf("/v1/link/backups/%s?size=%d&offset=0", images.DigestOf(file).Hex(), len(file))
	response, err := f.asSite(s).Stream(f.t.Context(), http.MethodPut, path, bytes.NewReader(file))
	if err != nil {
		return err
	}
	return response.Close()
}

func (f *fixture) backups(s *hubtest.Site) []api.FleetBackup {
	return get[api.FleetSite](f, "/v1/sites/"+s.Name).Backups
}

// TestFirstBackupOfDay uploads three backups on one day, and then one a day.
func TestFirstBackupOfDay(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	f := startHub(t, "")
	site := f.site("shop", "shops")
	f.ahead.Store(int64(time.Until(time.Now().Truncate(day).Add(day))))
	upload := func(after time.Duration) api.FleetBackup {
		f.ahead.Add(int64(after))
		check(t, f.upload(site, newBackup(t, site, 1)))
		return f.backups(site)[0]
	}
	first := upload(time.Hour)
	_ = upload(time.Hour)
	last := upload(time.Hour)
	if got := f.backups(site); !slices.Equal(got, []api.FleetBackup{last, first}) {
		t.Errorf("of one day, the hub has %v", got)
	}
	for i := range 20 {
		upload(2 * day)
		if got := f.backups(site); len(got) > 11 || i < 5 && !slices.Contains(got, first) || i == 19 && len(got) < 11 {
			t.Fatalf("after %d more, the hub has %v", i+1, got)
		}
	}
}

// TestSameBackup offers the same backup after two days, as a site does that makes no new ones.
func TestSameBackup(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.sites("shops", 1)[0]
	file := newBackup(t, site, 1)
	check(t, f.upload(site, file))
	before := f.backups(site)
	f.ahead.Add(int64(49 * time.Hour))
	check(t, f.upload(site, file))
	if after := f.backups(site); len(after) != 1 || !slices.Equal(after, before) {
		t.Fatalf("the hub had %v, and has %v", before, after)
	}
	f.awaitAlarm("site-backup-old")
}

// shortConn fails after it has written a number of bytes.
type shortConn struct {
	net.Conn
	left atomic.Int64
}

func (c *shortConn) Write(p []byte) (int, error) {
	if c.left.Add(-int64(len(p))) < 0 {
		c.Close()
	}
	return c.Conn.Write(p)
}

// TestResumeBackup uploads through connections that each pass only a part of a backup, while the site replaces it.
func TestResumeBackup(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	path := filepath.Join(t.TempDir(), "newest")
	site.Route.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		short := &shortConn{Conn: conn}
		short.left.Store(400 << 10)
		return short, nil
	}
	file := newBackup(t, site, 700<<10)
	check(t, os.WriteFile(path, file, 0o600))
	site.With(func(s *hubtest.State) {
		s.Backup = func() (*os.File, error) {
			defer os.Remove(path)
			return os.Open(path)
		}
	})
	site.Start()
	got := await(t, "backup", func() ([]api.FleetBackup, bool) { got := f.backups(site); return got, len(got) > 0 })
	if !strings.Contains(got[0].Name, images.DigestOf(file).Hex()[:12]) {
		t.Errorf("got %v", got)
	}
}
