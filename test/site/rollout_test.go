package site

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/depot"
)

// succeeds runs a verb, and checks that it works and prints all of want.
func (s *refusing) succeeds(command string, want ...string) {
	s.t.Helper()
	out, ok := s.roost(strings.Fields(command)...)
	s.t.Logf("$ roost %s\n%s", command, out)
	if !ok || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }) {
		s.t.Fatalf("roost %s: succeeded %v\n%s\nwant %q", command, ok, out, want)
	}
}

// after steps the controller's clock, and lets all managers react.
func (s *refusing) after(d time.Duration) {
	s.t.Helper()
	s.advance(d)
	if err := s.control.Ensure(s.ctx); err != nil {
		s.t.Fatal(err)
	}
}

// configure returns the command that applies a site configuration.
func (s *refusing) configure(text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, "site.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return "site config --file " + path
}

func newRollout(t *testing.T) (*refusing, *depot.Release) {
	s := newRefusing(t)
	s.saveContext()
	next := s.shelve(s.real("2.0", nil))
	if err := s.tryPush(next); err != nil {
		t.Fatal(err)
	}
	return s, next
}

func TestUpdateWindow(t *testing.T) {
	t.Parallel()
	s, _ := newRollout(t)
	zone, err := time.LoadLocation("Asia/Kolkata")
	if err != nil {
		t.Fatal(err)
	}
	opens := s.now().Add(3 * time.Hour).In(zone).Truncate(time.Minute)
	window := func(length time.Duration) string {
		return s.configure(fmt.Sprintf("updates:\n  window: {from: %s, to: %s, timeZone: Asia/Kolkata}\n",
			opens.Format("15:04"), opens.Add(length).Format("15:04")))
	}
	s.expects([]string{"between 00:00 and 23:59"},
		strings.Fields(s.configure("updates: {window: {from: noon, to: '13:00'}}"))...)
	s.succeeds(s.configure("timeZone: Europe/Berlin\nupdates: {rate: 64kbit, window: {from: '1:00', to: '2:00'}}"))
	s.succeeds(s.configure("timeZone: null")+" --dry-run", "window moves from time zone Europe/Berlin to UTC")
	s.succeeds("update start edge:2.0 --dry-run", "do not account for updates.rate")
	s.succeeds("site config unset updates.rate timeZone")
	s.succeeds(window(10*time.Minute), "updates")
	s.succeeds("update start edge:2.0 --dry-run", "the update window is too short")
	s.succeeds(window(time.Hour))
	s.succeeds(s.configure("dns: [10.0.0.53]")) // this keeps the window
	const format = "Mon 2 Jan 15:04 MST"
	s.succeeds("update start edge:2.0 --dry-run", "~15m", opens.Local().Format(format),
		opens.Add(15*time.Minute).Local().Format(format))

	before := s.worker.state()
	s.succeeds("update start edge:2.0 --only worker-0", "waiting for the update window", "resume --now")
	s.after(0)
	s.after(time.Hour)
	s.succeeds("update status", "waiting for the update window that opens "+opens.Local().Format(format))
	alarms, _, err := s.admin.Alarms(s.ctx, true)
	if err != nil || slices.ContainsFunc(alarms, func(a api.Alarm) bool { return a.Kind == "update-waiting" }) {
		t.Errorf("the alarms are %+v, %v", alarms, err)
	}
	if got := s.worker.state(); got != before {
		t.Errorf("before the window, the worker went from %s to %s", before, got)
	}
	s.after(2 * time.Hour)
	s.succeeds("update status --wait=2m")

	s.after(2 * time.Hour)
	s.succeeds("update undo --yes --wait=2m")
	s.succeeds("update start edge:2.0 --only controller-0")
	s.after(0)
	s.succeeds("update status", "waiting for the update window")
	s.succeeds("update resume --now")
	s.succeeds("update status --wait=2m")

	s.succeeds(s.configure("updates: null"))
	if c, err := s.admin.SiteConfig(s.ctx, 0); err != nil || c.Updates != nil {
		t.Errorf("the window remains: %+v, %v", c, err)
	}
}

// TestReleasedUpdate changes the window, in each way, while an update waits for it.
func TestReleasedUpdate(t *testing.T) {
	t.Parallel()
	s, _ := newRollout(t)
	s.succeeds(s.configure("updates: {rate: 900Mbit}"))
	open, err := s.admin.SiteConfig(s.ctx, 0)
	if err != nil {
		t.Fatal(err)
	}
	window := func(from time.Duration) string {
		at := s.now().UTC().Add(from)
		return fmt.Sprintf("updates.window.from=%s updates.window.to=%s", at.Format("15:04"),
			at.Add(3*time.Hour).Format("15:04"))
	}
	s.succeeds("site config set " + window(6*time.Hour))
	s.succeeds("update start edge:2.0 --only worker-0", "waiting for the update window")
	s.succeeds(s.configure("updates: {rate: 800Mbit}"), `updates.rate: "800Mbit" instead of "900Mbit"`)
	s.succeeds("site config set " + window(9*time.Hour))

	const warning = "the update to edge 2.0 no longer waits for its window, and restarts worker-0"
	restore := fmt.Sprint("site config restore ", open.Revision)
	for _, command := range []string{
		s.configure("updates: null"), restore, "site config unset updates.window",
		"site config set " + window(-time.Hour),
	} {
		s.expects([]string{"updates.window", warning, "add --yes"}, strings.Fields(command)...)
	}
	if out, _ := s.roost(strings.Fields(restore + " --dry-run")...); strings.Contains(out, "Nothing changes") ||
		!strings.Contains(out, "is removed") {
		t.Errorf("the plan is:\n%s", out)
	}
	_, errRestore := s.admin.RestoreSite(s.ctx, open.Revision)
	_, errOther := s.admin.RestoreSiteConfirmed(s.ctx, open.Revision, &api.ReleasedUpdate{ID: "another"})
	_, errReplace := s.admin.ConfigureSite(s.ctx, &spec.SiteConfig{Shared: open.Shared, Updates: &spec.Updates{}})
	for _, err := range []error{errRestore, errOther, errReplace} {
		if !api.Conflict.In(err) || !strings.Contains(err.Error(), warning) {
			t.Errorf("without confirmation: %v", err)
		}
	}
	s.after(0)
	s.succeeds("update status", "waiting for the update window")

	s.succeeds("update pause")
	s.succeeds("site config unset updates.window")
	s.succeeds("site config set " + window(6*time.Hour))
	s.succeeds("update resume")
	s.succeeds("site config unset updates.window --yes", warning)
	s.succeeds("update status --wait=2m")
	s.succeeds("site config", "rate: 800Mbit")
}

func TestCanary(t *testing.T) {
	t.Parallel()
	s, _ := newRollout(t)
	s.expects([]string{"no host would follow"}, "update", "start", "edge:2.0", "--canary", "2")
	s.expects([]string{"between 1s and 168h"}, "update", "start", "edge:2.0", "--soak", "8d")
	s.succeeds("update start edge:2.0 --soak 2h", "(canary)")
	s.await("worker-0", func(h *api.Host) bool {
		return h.Software.Running.Version == "2.0" && h.Software.Attempt == "" && h.Software.KeepState
	})
	s.succeeds("update status", "the canaries soak until")

	s.stop()
	s.startController(s.controller)
	s.await("worker-0", serving)
	if err := s.worker.Reboot(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.expects([]string{"canary worker-0 has restarted", "roost update undo"}, "update", "status", "--wait=2m")
	s.succeeds("update resume")
	report := api.ManualReport{Host: "worker-0", Name: "till", Text: "no sales"}
	if _, err := s.admin.RaiseAlarm(s.ctx, report); err != nil {
		t.Fatal(err)
	}
	s.expects([]string{"canary worker-0 has the new alarm", "no sales"}, "update", "status", "--wait=2m")
	s.succeeds("update resume")
	s.after(0)
	s.after(119 * time.Minute)
	s.succeeds("update status", "the canaries soak until")
	s.after(time.Minute)
	s.succeeds("update status --wait=2m")
	s.after(0)
	s.await("worker-0", func(h *api.Host) bool { return !h.Software.KeepState })
}

func TestStaging(t *testing.T) {
	t.Parallel()
	s, next := newRollout(t)
	dir := filepath.Join(s.worker.dir, "staged")
	before := s.worker.state()
	s.expects([]string{"cannot stage release", "not in the site's depot"}, "update", "stage", "edge:9")
	s.worker.full.Store(true)
	s.expects([]string{"failed", "of the state partition", "not staged on worker-0"},
		"update", "stage", "edge:2.0", "--only", "worker-0", "--wait=2m")
	s.worker.full.Store(false)
	s.succeeds("update stage edge:2.0", "controller-0", "worker-0") // the fake of the controller never stages
	s.await("worker-0", func(h *api.Host) bool { return h.Software.Staged != nil && h.Software.Staged.Progress == 100 })
	s.succeeds("update stage --discard", ": 2")
	s.await("worker-0", func(h *api.Host) bool { return h.Software.Staged == nil })
	s.succeeds("update stage edge:2.0 --only worker-0 --wait=2m", "staged")
	s.succeeds("update stage", "edge 2.0", "1 MiB")
	if files, err := os.ReadDir(dir); len(files) != 3 || s.worker.state() != before {
		t.Fatalf("%v are staged, %v; the worker went from %s to %s", files, err, before, s.worker.state())
	}

	var downloads atomic.Int32
	s.worker.road.set(func(q *http.Request, _ *http.Response) {
		for _, part := range next.Manifest.Parts {
			if strings.HasSuffix(q.URL.Path, part.Digest.Hex()) {
				downloads.Add(1)
			}
		}
	})
	s.succeeds("update start edge:2.0 --only worker-0 --wait=2m")
	if n := downloads.Load(); n > 0 {
		t.Errorf("the update downloaded %d parts", n)
	}
	s.await("worker-0", func(h *api.Host) bool { return h.Software.Stage == nil && h.Software.Staged == nil })
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the staged release remains: %v", err)
	}
}
