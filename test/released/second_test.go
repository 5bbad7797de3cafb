package released

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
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
	"strings"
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
	"roost/appliance/manager/fault/local"
	"roost/appliance/manager/host"
	"roost/appliance/trust"
)

// secondSite is the site in testdata/second.tar.zst, which the second released version (34dc1e5) wrote:
//
//   - controller-0 to controller-2, with identity, state, depot, hourly backup and a member of the encrypted store;
//   - worker-0, updated from 1.1 to 2.0 and locked, with its disk; worker-1, which was forgotten;
//   - in operator: the root key, the contexts and session cookies of four operators, of whom dave was removed, and a
//     backup each from before and after the store was encrypted;
//   - answers.json, the responses of that version to GET requests, and time, when the site stopped.
//
// The site has a configuration with a backup target, receivers of every type, most with a heartbeat, and alarms that
// are acknowledged, shelved and cleared. To write the data again, in a checkout of 34dc1e5:
//
//	git apply second.patch
//	SECOND=DIR go test ./appliance -run 'TestSecond$'
//	tar -C DIR --sort=name --owner=0 --group=0 --numeric-owner -I 'zstd -19 --long=27' -cf second.tar.zst .
type secondSite struct {
	dir     string
	now     func() time.Time
	answers map[string]any // by path
}

// openSecond unpacks the site and serves its receivers and its bucket. The store records the addresses of its members,
// so the port of these services also keeps two runs on one computer apart.
func openSecond(t *testing.T) *secondSite {
	t.Helper()
	s := &secondSite{dir: unpackFile(t, "second.tar.zst")}
	stopped, err := time.Parse(time.RFC3339, string(readFile(t, filepath.Join(s.dir, "time"))))
	answers := readFile(t, filepath.Join(s.dir, "answers.json"))
	if err = errors.Join(err, json.Unmarshal(answers, &s.answers)); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.34.0.9:9000")
	for errors.Is(err, syscall.EADDRINUSE) {
		time.Sleep(100 * time.Millisecond)
		listener, err = net.Listen("tcp", "127.34.0.9:9000")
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

// serve runs one controller for each directory, until the test ends.
func (s *secondSite) serve(t *testing.T, dirs ...string) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	var opened, running sync.WaitGroup
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
	for i, dir := range dirs {
		settings, err := control.Installed(identity(t, filepath.Join(s.dir, fmt.Sprint("controller-", i))))
		if err != nil {
			t.Fatal(err)
		}
		address := fmt.Sprintf("127.34.0.%d:%s", i+1, control.Port)
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		settings.Dir, settings.Registry, settings.Now = dir, "https://"+address, s.now
		settings.Heartbeat, settings.Offline = 50*time.Millisecond, time.Hour
		settings.Allow = func(netip.Addr) error { return nil }
		opened.Add(1)
		running.Go(func() { // no member opens without a quorum
			defer listener.Close()
			c, err := control.Open(ctx, settings)
			if err != nil {
				t.Error(err)
				stop()
			}
			if opened.Done(); err == nil {
				if err := c.Run(ctx, listener); err != nil {
					t.Error(err)
				}
			}
		})
	}
	if opened.Wait(); t.Failed() {
		t.FailNow()
	}
}

func (s *secondSite) client(t *testing.T, operator string) *client.Client {
	t.Helper()
	site, err := operatorContext(t, filepath.Join(s.dir, "operator", operator+".json")).Client()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(site.Close)
	return site
}

// compare checks the responses to GET requests against the recorded ones. Lists may have grown.
func (s *secondSite) compare(t *testing.T, site *client.Client, wanted func(path string) bool) {
	t.Helper()
	for path, then := range s.answers {
		if !wanted(path) {
			continue
		}
		response, err := (&http.Client{Transport: site.Transport()}).Get(site.URL() + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if response.Body.Close(); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("GET %s: %s, %v\n%s", path, response.Status, err, body)
		}
		then, now := storedPart(then), storedPart(decode(t, body))
		for _, difference := range lost("", then, now) {
			t.Errorf("GET %s: %s", path, difference)
		}
	}
}

// storedPart returns a response without what a running site observes or derives again, and with the items of lists by
// their keys.
func storedPart(response any) any {
	object, is := response.(map[string]any)
	if !is {
		return response
	}
	derived := []string{
		"lastSeen", "reason", "single", "active", "heartbeats", "delivered", "problem", "waits", "title", "remedy",
		"next", "counted", "newest",
	}
	if object["source"] == "records" && object["state"] == "standing" { // the site words such an alarm again
		derived = append(derived, "text", "changed")
	}
	out := map[string]any{}
	for name, value := range object {
		if !slices.Contains(derived, name) {
			out[name] = storedPart(value)
		}
	}
	if items, is := object["items"].([]any); is {
		byKey := map[string]any{}
		for _, item := range items {
			fields := item.(map[string]any)
			first := slices.IndexFunc(itemKeys, func(key string) bool { return fields[key] != nil })
			if fields["state"] != "pending" { // such an alarm ends or is raised at any moment
				byKey[fmt.Sprint(fields[itemKeys[first]])] = storedPart(item)
			}
		}
		out["items"] = byKey
	}
	return out
}

var itemKeys = []string{"id", "digest", "fingerprint", "name", "revision"}

// TestSecondSite starts the three controllers and the hosts from their state partitions.
func TestSecondSite(t *testing.T) {
	s := openSecond(t)
	in := func(name string) string { return filepath.Join(s.dir, name) }
	s.serve(t, in("controller-0/control"), in("controller-1/control"), in("controller-2/control"))
	site := s.client(t, "lab")
	// A write, so that one controller is active; with the stored URL and secret.
	if _, err := site.TestReceiver(t.Context(), "hook"); err != nil {
		t.Fatal(err)
	}
	// The depots of the later controllers are empty, and any of the three may be active.
	s.compare(t, site, func(path string) bool { return path != "/v1/releases" })
	for operator, allowed := range map[string]bool{"bob": true, "carol": true, "dave": false} {
		if _, _, err := s.client(t, operator).Hosts(t.Context()); (err == nil) != allowed {
			t.Errorf("operator %s: %v", operator, err)
		}
		if s.signedIn(t, site.URL(), operator) != allowed {
			t.Errorf("the session of %s is valid: %t", operator, !allowed)
		}
	}

	want, err := site.SiteConfig(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	want.NTP = []string{"10.77.0.2"}
	if _, err := site.ConfigureSite(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"controller-0", "controller-1", "controller-2", "worker-0"} {
		hardware, err := site.Inventory(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		d := openDaemon(t, in(name), s.now)
		d.start(t, site.URL(), hardware)
		d.await(t, "does not apply the new configuration", func(r *api.Report) bool {
			c, err := config.Committed(d.state.Read)
			return err == nil && slices.Equal(c.NTP, want.NTP) && r.Config == c.Revision
		})
		d.stop()
	}
	awaitAlarm(t, site, "site-configuration-invalid") // the prefix of the bucket is now refused
	forgotten, err := host.Connect(identity(t, in("worker-1")), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer forgotten.Close()
	if _, err := forgotten.Report(t.Context(), api.Report{Schema: 1}); !api.Gone.In(err) && !api.Denied.In(err) {
		t.Errorf("the report of a forgotten host: %v", err)
	}
}

func awaitAlarm(t *testing.T, site *client.Client, kind string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		alarms, _, err := site.Alarms(ctx, true)
		if err != nil {
			t.Fatalf("waiting for %s: %v", kind, err)
		}
		if slices.ContainsFunc(alarms, func(a api.Alarm) bool { return a.Kind == kind }) {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// signedIn reports whether the console accepts the session cookie of an operator.
func (s *secondSite) signedIn(t *testing.T, url, operator string) bool {
	t.Helper()
	cookie, err := http.ParseSetCookie(string(readFile(t, filepath.Join(s.dir, "operator", operator+".cookie"))))
	if err != nil {
		t.Fatal(err)
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/hosts", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.AddCookie(cookie)
	browser := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	response, err := browser.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return err == nil && bytes.Contains(page, []byte("worker-0"))
}

// TestSecondWorker reads the rest of a worker's state: update journal, lock, and the alarms of its programs.
func TestSecondWorker(t *testing.T) {
	dir, log := filepath.Join(unpackFile(t, "second.tar.zst"), "worker-0"), slog.New(slog.DiscardHandler)
	d := openDaemon(t, dir, time.Now)
	if state := d.engine.Status(); state.Phase != "committed" || state.Target.Version != "2.0" {
		t.Errorf("update: %+v", state)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	drained := make(drains)
	locks := &host.Locks{Files: d.state, Workloads: drained, Log: log}
	if err := locks.Load(); err != nil {
		t.Fatal(err)
	}
	running.Go(func() { locks.Run(ctx) })
	<-drained

	raised := make(chan []api.Condition, 1)
	programs := local.New(local.Config{
		Root: t.TempDir(), Host: d.identity.Assignment.Host, Name: "worker-0", Disk: d.state, Log: log,
		Reconcile: func(_ string, wrong []api.Condition) { raised <- wrong },
	})
	running.Go(func() { programs.Run(ctx) })
	if wrong := <-raised; len(wrong) != 1 || wrong[0].Text != "the export failed" {
		t.Errorf("alarms of programs: %+v", wrong)
	}
}

// drains stands for the workloads of a host, and signals each drain.
type drains chan struct{}

func (drains) Uncordon(context.Context) error { return nil }

func (d drains) Drain(ctx context.Context, _ bool) []string {
	select {
	case d <- struct{}{}:
	case <-ctx.Done():
	}
	return nil
}

// TestSecondBackups decrypts each backup with the root key, and restores it on a controller that lost its store.
func TestSecondBackups(t *testing.T) {
	for _, name := range []string{"plain", "sealed"} {
		t.Run(name, func(t *testing.T) {
			s, root := openSecond(t), t.TempDir()
			id := identity(t, filepath.Join(s.dir, "controller-0"))
			file := readFile(t, filepath.Join(s.dir, "operator", name+".backup"))
			decrypt(t, file, id, readFile(t, filepath.Join(s.dir, "operator/site/root.key")))

			dir := filepath.Join(root, linux.ControlDir)
			path := backup.PathOf(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, file, 0o600)); err != nil {
				t.Fatal(err)
			}
			unit := control.NewUnit(root, slog.New(slog.DiscardHandler))
			unit.Identity, unit.Boot = id, &linux.Boot{}
			restored, err := unit.Open(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			restored.Close()
			s.serve(t, dir)
			site := s.client(t, "lab")
			s.compare(t, site, func(path string) bool {
				return slices.ContainsFunc(
					[]string{"/site/config", "/site/operators", "/receivers", "/updates", "/worker-0/"},
					func(part string) bool { return strings.Contains(path, part) })
			})
			if h, err := site.Host(t.Context(), "worker-0"); err != nil || h.Administrative != api.Locked {
				t.Errorf("worker-0: %+v, %v", h, err)
			}
		})
	}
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
	if err == nil {
		err = b.Snapshot(io.Discard, key)
	}
	if err != nil {
		t.Fatal(err)
	}
}
