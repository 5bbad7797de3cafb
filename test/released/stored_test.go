package released

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/client"
	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/trust"
)

// storedSite is a site that a release wrote.
type storedSite struct {
	dir     string
	network string           // prefix of its loopback addresses
	now     func() time.Time // continues from the time at which the site stopped
	answers answers
	held    map[string][]string // fields of its configuration that a host had not applied yet, by host name
}

// openStored unpacks a site and serves its receivers and its bucket. The store records the addresses of its members,
// so the port of these services also keeps two runs on one computer apart.
func openStored(t *testing.T, file, network string) *storedSite {
	t.Helper()
	s := &storedSite{dir: unpackFile(t, file), network: network}
	s.answers = readAnswers(t, s.path("answers.json"))
	stopped, err := time.Parse(time.RFC3339, string(readFile(t, s.path("time"))))
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", network+"9:9000")
	for errors.Is(err, syscall.EADDRINUSE) {
		time.Sleep(100 * time.Millisecond)
		listener, err = net.Listen("tcp", network+"9:9000")
	}
	if err != nil {
		t.Fatal(err)
	}
	services := &http.Server{ReadTimeout: time.Second, Handler: http.HandlerFunc(
		func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/hook" || r.Header.Get("Roost-Signature") == "" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})}
	go services.Serve(listener)
	t.Cleanup(func() { services.Close() })
	traps, err := net.ListenPacket("udp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { traps.Close() })
	began := time.Now()
	s.now = func() time.Time { return stopped.Add(time.Second + time.Since(began)) }
	return s
}

func (s *storedSite) path(names ...string) string {
	return filepath.Join(s.dir, filepath.Join(names...))
}

// serve runs one controller for each directory, until the test ends.
func (s *storedSite) serve(t *testing.T, dirs ...string) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	var opened, running sync.WaitGroup
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
	for i, dir := range dirs {
		settings, err := control.Installed(identity(t, s.path(fmt.Sprint("controller-", i))))
		if err != nil {
			t.Fatal(err)
		}
		address := fmt.Sprintf("%s%d:%d", s.network, i+1, api.Port)
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		settings.Dir = dir
		settings.Registry = "https://" + address
		settings.Now = s.now
		settings.Heartbeat = 50 * time.Millisecond
		settings.Offline = time.Hour
		settings.Allow = func(netip.Addr) error { return nil }
		opened.Add(1)
		running.Go(func() { // no member opens without a quorum
			defer listener.Close()
			c, err := control.Open(ctx, settings)
			if err != nil {
				t.Error(err)
				stop()
			}
			opened.Done()
			if err == nil {
				if err := c.Run(ctx, listener); err != nil {
					t.Error(err)
				}
			}
		})
	}
	opened.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

func (s *storedSite) client(t *testing.T, operator string) *client.Client {
	t.Helper()
	site, err := operatorContext(t, s.path("operator", operator+".json")).Client()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(site.Close)
	return site
}

// compare checks the site's responses to GET requests against the recorded ones.
func (s *storedSite) compare(t *testing.T, site *client.Client, wanted func(path string) bool) {
	t.Helper()
	s.answers.compare(t, site.Transport(), site.URL(), wanted)
}

// configureHosts changes the site configuration, and starts each host from its state until it has applied the change.
func (s *storedSite) configureHosts(t *testing.T, site *client.Client, names ...string) {
	t.Helper()
	want, err := site.SiteConfig(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	want.NTP = []string{"10.77.0.2"}
	if _, err := site.ConfigureSite(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		hardware, err := site.Inventory(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		d := openDaemon(t, s.path(name), s.now)
		d.start(t, site.URL(), hardware)
		d.await(t, "does not apply the new configuration", func(r *api.Report) bool {
			c, err := config.Committed(d.state.Read)
			return err == nil && slices.Equal(c.NTP, want.NTP) && r.Config == c.Revision
		})
		d.stop()
	}
}

// restore decrypts a backup with the root key, and serves it on a controller that has lost its store.
func (s *storedSite) restore(t *testing.T, name string) *client.Client {
	t.Helper()
	s.serve(t, s.restoreStore(t, name))
	return s.client(t, "lab")
}

// restoreStore returns the directory of a control plane that was restored from a backup.
func (s *storedSite) restoreStore(t *testing.T, name string) string {
	t.Helper()
	root := t.TempDir()
	id := identity(t, s.path("controller-0"))
	file := readFile(t, s.path("operator", name+".backup"))
	decrypt(t, file, id, readFile(t, s.path("operator/site/root.key")))

	dir := filepath.Join(root, linux.ControlDir)
	path := backup.PathOf(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	unit := control.NewUnit(root, slog.New(slog.DiscardHandler))
	unit.Identity = id
	unit.Boot = &linux.Boot{}
	restored, err := unit.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	restored.Close()
	return dir
}

func decrypt(t *testing.T, file []byte, id *trust.Identity, rootKey []byte) {
	t.Helper()
	authority, err := id.OpenAuthority()
	root, wrong := trust.ParseKey(rootKey)
	if err != nil || wrong != nil {
		t.Fatal(err, wrong)
	}
	b, err := backup.Open(bytes.NewReader(file), int64(len(file)), authority.Root())
	if err != nil {
		t.Fatal(err)
	}
	key, err := b.Unlock(root)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Snapshot(io.Discard, key); err != nil {
		t.Fatal(err)
	}
}
