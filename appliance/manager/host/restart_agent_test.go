package host

import (
	"context"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

// memoryFiles keeps files in memory, as the state partition does through a restart.
type memoryFiles map[string][]byte

func (s memoryFiles) Read(name string) ([]byte, error) {
	if b, ok := s[name]; ok {
		return b, nil
	}
	return nil, fs.ErrNotExist
}

func (s memoryFiles) Write(name string, b []byte) error { s[name] = b; return nil }

// restartsOf is a boot of a machine whose files last.
func restartsOf(t *testing.T, files memoryFiles, boot string, wait func() []string, reboot func()) *Restarts {
	t.Helper()
	r := &Restarts{Files: files, Boot: boot, Log: slog.New(slog.DiscardHandler),
		Ask:    func(context.Context) api.RestartImpact { return api.RestartImpact{Wait: wait()} },
		Reboot: func(ctx context.Context) error { reboot(); <-ctx.Done(); return ctx.Err() }}
	if err := r.Load(); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRestartOnRequestHappensOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := memoryFiles{}
		none := func() []string { return nil }
		order := &api.Restart{ID: "7"}
		reboots := 0
		for _, boot := range []string{"b1", "b1", "b2", "b3"} { // the daemon ends once before the machine does
			ctx, cancel := context.WithCancel(t.Context())
			r := restartsOf(t, files, boot, none, func() { reboots++ })
			done := make(chan struct{})
			go func() { defer close(done); _ = r.Run(ctx) }()
			for range 3 { // the site repeats itself until it hears
				if err := r.Apply(ctx, &api.Orders{HostOrders: api.HostOrders{Restart: order}}); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Wait()
			var report api.Report
			_ = r.Report(t.Context(), &report)
			if boot == "b1" && (reboots == 0 || report.Restarted != "") || boot != "b1" && report.Restarted != "7" {
				t.Errorf("boot %s: %d restarts, reports %q", boot, reboots, report.Restarted)
			}
			cancel()
			<-done
		}
		if reboots != 2 { // both in the boot that was to end
			t.Errorf("restarted %d times", reboots)
		}
	})
}

func TestRestartWaitsForALimitedTime(t *testing.T) {
	for name, test := range map[string]struct {
		ends  time.Duration // of what it waits for; 0: never
		force time.Duration // when the operator no longer wants to wait; 0: never
		want  time.Duration
	}{
		"what it waits for ends":    {ends: 95 * time.Second, want: 100 * time.Second},
		"it never ends":             {want: waitLimit},
		"an operator goes on":       {force: 42 * time.Second, want: 42 * time.Second},
		"nothing speaks against":    {ends: time.Nanosecond, want: pollInterval},
		"it ends after an operator": {ends: time.Hour, force: time.Minute, want: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				wait := func() []string {
					if test.ends > 0 && time.Since(start) >= test.ends {
						return nil
					}
					return []string{"disk 2 is being made an OSD"}
				}
				var took time.Duration
				r := restartsOf(t, memoryFiles{}, "b1", wait, func() { took = time.Since(start) })
				if err := r.Apply(t.Context(), &api.Orders{
					HostOrders: api.HostOrders{Restart: &api.Restart{ID: "7"}},
				}); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
				defer cancel()
				if test.force > 0 {
					time.AfterFunc(test.force, func() {
						_ = r.Apply(ctx, &api.Orders{
							HostOrders: api.HostOrders{Restart: &api.Restart{ID: "7", Now: true}},
						})
					})
				}
				done := make(chan struct{})
				go func() { defer close(done); _ = r.Run(ctx) }()
				synctest.Wait()
				var report api.Report
				if _ = r.Report(t.Context(), &report); !strings.Contains(report.Reason, "disk 2 is being made an OSD") {
					t.Errorf("the site hears %q", report.Reason)
				}
				<-done
				if took != test.want {
					t.Errorf("restarted after %s, want %s", took, test.want)
				}
			})
		})
	}
}
