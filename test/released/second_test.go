package released

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/manager/fault/local"
	"roost/appliance/manager/host"
)

// openSecond opens the site in testdata/second.tar.zst, which release 0.2 (34dc1e5) wrote:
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
func openSecond(t *testing.T) *storedSite {
	t.Helper()
	s := openStored(t, "second.tar.zst", "127.34.0.")
	s.answers.derived = []string{
		"lastSeen", "reason", "single", "active", "heartbeats", "delivered", "problem", "waits", "title", "remedy",
		"next", "counted", "newest",
	}
	return s
}

// TestSecondSite starts the three controllers and the hosts from their state partitions.
func TestSecondSite(t *testing.T) {
	s := openSecond(t)
	s.serve(t, s.path("controller-0/control"), s.path("controller-1/control"), s.path("controller-2/control"))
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

	s.configureHosts(t, site, "controller-0", "controller-1", "controller-2", "worker-0")
	awaitAlarm(t, site, "site-configuration-invalid") // the prefix of the bucket is now refused
	forgotten, err := host.Connect(identity(t, s.path("worker-1")), nil)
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
func (s *storedSite) signedIn(t *testing.T, url, operator string) bool {
	t.Helper()
	cookie, err := http.ParseSetCookie(string(readFile(t, s.path("operator", operator+".cookie"))))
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
	dir := filepath.Join(unpackFile(t, "second.tar.zst"), "worker-0")
	log := slog.New(slog.DiscardHandler)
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
			s := openSecond(t)
			site := s.restore(t, name)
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
