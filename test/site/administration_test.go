package site

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/host"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/durable"
)

// load is a pod that leaves a simulated host when the test lets it.
type load struct {
	mu       sync.Mutex // guards the fields below
	left     []string
	cordoned bool
}

func (l *load) set(left ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.left = left
}

func (l *load) Drain(_ context.Context, force bool) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cordoned = true
	if force {
		l.left = nil
	}
	return l.left
}

func (l *load) Uncordon(context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cordoned = false
	return nil
}

// TestAdministration locks, restarts, unlocks and shuts down a worker with the verbs of an operator, and collects an
// archive for support, in which no secret of the site is.
func TestAdministration(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.offline = time.Minute
	l.allow = onlyLoopback
	controller := l.machine(0)
	worker := l.machine(1)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 2)
	s := &refusing{lab: l, ctx: ctx}
	s.saveContext()
	one := l.found(ctx, controller)
	l.startController(controller)
	l.push(filepath.Join(l.dir, "depot"), one)
	go func() { ended <- controller.run(ctx) }()

	var loops sync.WaitGroup
	pods := &load{}
	isOff := make(chan struct{})
	switchedOn := make(chan struct{})
	worker.more = func(boot context.Context, node *host.Agent, state *durable.Dir, bootID string, off func()) {
		select {
		case <-isOff:
			l.advance(l.offline)
			select {
			case <-switchedOn:
			case <-boot.Done():
			}
		default:
		}
		locks := &host.Locks{Workloads: pods, Files: state, Interval: 20 * time.Millisecond, Log: l.log}
		restarts := &host.Restarts{Files: state, Boot: bootID, Log: l.log,
			Ask:    func(context.Context) api.RestartImpact { return api.RestartImpact{} },
			Reboot: func(ctx context.Context) error { off(); <-ctx.Done(); return nil },
			PowerOff: func(ctx context.Context) error {
				close(isOff)
				off()
				<-ctx.Done()
				return nil
			}}
		if err := errors.Join(locks.Load(), restarts.Load()); err != nil {
			t.Error(err)
		}
		tells := host.Facts(func(_ context.Context, r *api.Report) error {
			pinned := []string{"pods with local volumes: a/db"}
			r.Stop = &api.RestartImpact{Workloads: []string{"1 pods"}, Stops: pinned, Pinned: pinned}
			return nil
		})
		node.Parts = append(node.Parts, locks, restarts, tells)
		loops.Go(func() { _ = locks.Run(boot) })
		loops.Go(func() { _ = restarts.Run(boot) })
	}
	l.admit(ctx, worker)
	l.await("worker-0", func(h *api.Host) bool { return h.Phase == api.Installed })
	go func() { ended <- worker.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		for range 2 {
			if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}
		loops.Wait()
	})
	l.await("worker-0", func(h *api.Host) bool { return serving(h) && h.Stop != nil })

	// A lock waits for the pod, says so, needs --force where no other host takes the pod, and can be taken back.
	pods.set("pod a/web is ending")
	s.expects([]string{"no other host can run its workloads meanwhile: 1 pods", "--force overrides this"},
		"host", "lock", "worker-0")
	s.prints([]string{"must leave", "1 pods", "stops until the unlock", "a/db", "needs --force"},
		"host", "lock", "worker-0", "--dry-run")
	s.prints([]string{"overridden by --force: no other host", "worker-0", "locked"}, "host", "lock", "worker-0",
		"--force", "--wait=10m")
	s.prints([]string{"worker-0"}, "host", "unlock", "worker-0")
	l.await("worker-0", func(h *api.Host) bool { return serving(h) && h.Lock == nil })
	s.prints([]string{"worker-0"}, "host", "lock", "worker-0", "--force")
	before := l.await("worker-0", func(h *api.Host) bool {
		return h.Administrative == api.Locked && h.Availability == api.Available
	})
	s.prints([]string{"nothing changed: host worker-0 is already locked"}, "host", "lock", "worker-0")
	s.prints([]string{"worker-0"}, "host", "reboot", "worker-0", "--wait=10m")
	after := l.await("worker-0", func(h *api.Host) bool { return h.Availability == api.Available && h.Restart == nil })
	if after.BootID == before.BootID || after.Administrative != api.Locked || !pods.cordoned {
		t.Errorf("after a restart the locked host is %s, cordoned %v", after.Administrative, pods.cordoned)
	}
	s.expects(nil, "host", "unlock", "worker-0", "--wait=10m")
	s.prints([]string{"nothing changed: host worker-0 is already unlocked"}, "host", "unlock", "worker-0")
	s.prints([]string{"none; the host is available"}, "host", "health", "worker-0")
	s.repeatsOtherVerbs(one.Manifest.Digest)

	s.journal(controller) // it fails, which the archive records
	s.journal(worker, "started")
	s.archives(t)

	s.prints([]string{"shut down by ann"}, "host", "shutdown", "worker-0", "--force", "--wait=10m")
	s.expects([]string{"cannot restart host worker-0: it is shut down; run roost host power worker-0 on"},
		"host", "restart", "worker-0")
	s.prints([]string{"nothing changed: host worker-0 is already shut down"}, "host", "shutdown", "worker-0")
	close(switchedOn)
	l.await("worker-0", func(h *api.Host) bool { return serving(h) && h.Restart == nil && h.Reason == "" })
}

// repeatsOtherVerbs checks that the verbs for releases and alarms note when they change nothing.
func (s *refusing) repeatsOtherVerbs(release images.Digest) {
	unchanged := []string{"nothing changed"}
	s.expects(nil, "release", "use", string(release))
	s.prints(unchanged, "release", "use", string(release))
	s.prints(unchanged, "alarm", "enable", "disk-worn")
	s.expects(nil, "alarm", "raise", "leak", "water on the floor", "--host", "worker-0")
	s.expects(nil, "alarm", "shelve", "leak")
	if out, ok := s.roost("alarm", "unshelve", "leak"); !ok || strings.Contains(out, unchanged[0]) {
		s.t.Errorf("the first unshelve prints %s", out)
	}
	s.prints(unchanged, "alarm", "unshelve", "leak")
	s.expects(nil, "alarm", "clear", "leak", "--host", "worker-0")
}

// prints runs a verb that works, and checks that its output has all of want.
func (s *refusing) prints(want []string, args ...string) {
	s.t.Helper()
	out, ok := s.roost(args...)
	for _, text := range want {
		if !ok || !strings.Contains(out, text) {
			s.t.Errorf("roost %s: succeeded %v and says\n%s\nwant %q in it", strings.Join(args, " "), ok, out, text)
		}
	}
}

// archives has roost support collect everything, while the site has a secret of each kind in its configuration.
func (s *refusing) archives(t *testing.T) {
	bucket := httptest.NewTLSServer(http.NotFoundHandler())
	defer bucket.Close()
	config, err := s.admin.SiteConfig(s.ctx, 0)
	if err != nil {
		t.Fatal(err)
	}
	config.Backup = &spec.BackupTarget{S3: &spec.S3Bucket{
		Endpoint: bucket.URL, Bucket: "backups", Region: "r", AccessKey: "accesshunter2", Password: "buckethunter2"}}
	if _, err := s.admin.ConfigureSite(s.ctx, config); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(s.dir, "support.tar.gz")
	s.prints([]string{"Saved " + path}, "support", path)
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unpacked, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	archive := tar.NewReader(unpacked)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, header.Name)
		if strings.Contains(string(content), "hunter2") {
			t.Errorf("%s tells a secret:\n%s", header.Name, content)
		}
	}
	all := strings.Join(names, " ")
	for _, name := range []string{
		"site.json", "hosts.json", "audit.json", "updates.json", "config.json", "hosts/worker-0/inventory.json",
		"errors.txt",
	} {
		if !strings.Contains(all, "support/"+name) {
			t.Errorf("the archive has no %s: %s", name, all)
		}
	}
}
