package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images/sleep"
)

// ordersBench replaces a campaign with roost fleet apply. Each configuration has 64 KB of CAs.
type ordersBench struct {
	fleetBench
	plans atomic.Int64 // orders that sites were asked to validate

	idleMemory, idleDisk float64 // MB of the hub
}

// orders measures the command and a hub on SQLite in processes of their own, with simulated sites in this one.
func (b *bench) orders(ctx context.Context) ([]Row, error) {
	o := &ordersBench{fleetBench: fleetBench{bench: b, engine: "SQLite", program: b.path("roost-orders")}}
	if _, err := output(ctx, "go", "build", "-o", o.program, "."); err != nil {
		return nil, err
	}
	err := o.run(ctx, o.start, o.connect, o.settle, o.startFirst, o.apply, o.deliver)
	return o.rows, err
}

func (o *ordersBench) connect(ctx context.Context) error {
	authorities, err := hubtest.Authorities()
	if err != nil {
		return err
	}
	o.bench.say("%d sites connect", o.bench.sites)
	o.Timing.Poll = time.Hour // a site validates the order that it has staged with each poll
	o.release = api.ReleaseRef{Name: "edge", Version: "1.0.0"}
	o.prepare = func(s *hubtest.Site) error {
		s.With(func(state *hubtest.State) { state.Configs[0].CertificateAuthorities = authorities })
		server, err := s.Serve(s.PlanHandler(func(*spec.SiteConfig) error { o.plans.Add(1); return nil }))
		if err == nil {
			context.AfterFunc(ctx, func() { server.Close() })
		}
		return err
	}
	return o.grow(ctx, o.bench.sites)
}

// settle records the idle hub, and resets the peak of its memory.
func (o *ordersBench) settle(ctx context.Context) error {
	sleep.For(ctx, 20*time.Second)
	o.idleMemory = memoryOf(o.hub, "VmRSS")
	o.idleDisk = o.disk()
	o.add(fmt.Sprintf("memory with %d idle sites", len(o.sites)), Megabytes, 1500, o.idleMemory)
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", o.hub.cmd.Process.Pid), []byte("5"), 0)
}

// startFirst starts and pauses the campaign that is to be replaced.
func (o *ordersBench) startFirst(ctx context.Context) error {
	o.bench.say("the first campaign")
	config, err := newAuthorities()
	if err != nil {
		return err
	}
	upload := o.admin.NewUpload()
	for _, s := range o.sites {
		if ctx.Err() != nil { // only every 500th order sends a request
			return ctx.Err()
		}
		a := charter.Content[api.Admission](s.Admission)
		signed, err := charter.Sign(&api.SiteOrder{
			DocumentHeader: o.Charter.Header(api.DocumentVersion{}, time.Now()), Site: a.Site, Name: a.Name,
			Group: a.Group, Config: config,
		}, o.Admin)
		if err == nil {
			err = upload.Add(ctx, signed, false)
		}
		if err != nil {
			return err
		}
	}
	if _, err := upload.Start(ctx, api.UploadStart{}); err != nil {
		return err
	}
	return o.admin.Do(ctx, http.MethodPost, "/v1/campaigns/latest/pause", nil, nil)
}

// newAuthorities returns a configuration with new CAs.
func newAuthorities() ([]byte, error) {
	authorities, err := hubtest.Authorities()
	if err != nil {
		return nil, err
	}
	return json.Marshal(map[string]string{"certificateAuthorities": authorities})
}

func (o *ordersBench) apply(ctx context.Context) error {
	o.bench.say("roost fleet apply")
	config, badConfig := newAuthorities()
	key, badKey := trust.EncodeKey(o.Admin)
	login, badLogin := json.Marshal(hubclient.LoginOf(o.Charter))
	err := errors.Join(badConfig, badKey, badLogin)
	for name, content := range map[string][]byte{
		"fleet/fleet.yaml": config, "roost/operator.key": key, "roost/hub/login.json": login,
	} {
		path := o.bench.path("operator", name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600))
	}
	if err != nil {
		return err
	}
	idle, _, err := o.roost(ctx, "fleet", "status")
	if err != nil {
		return err
	}
	before := o.hubTime()
	peak, took, err := o.roost(ctx, "fleet", "apply", o.bench.path("operator", "fleet"), "--yes")
	if err != nil {
		return err
	}
	o.add("fleet apply with 64 KB, sites that were not asked", Count, 0, float64(len(o.sites)-int(o.plans.Load())))
	o.add("  memory of the command above that of fleet status", Megabytes, 300, peak-idle)
	o.add("  memory of the hub above idle", Megabytes, 300, memoryOf(o.hub, "VmHWM")-o.idleMemory)
	o.add("  CPU time of the command", Seconds, 0.03*float64(len(o.sites)), took.Seconds())
	o.add("  CPU time of the hub", Seconds, 0.03*float64(len(o.sites)), o.hubTime()-before)
	o.add("  growth of the database, with two campaigns", Megabytes, 100, o.disk()-o.idleDisk)
	return nil
}

// roost runs a command as the admin, and returns the peak of its memory in MB, and its CPU time. The kernel's figure
// for an ended process would include the memory of this one.
func (o *ordersBench) roost(ctx context.Context, arguments ...string) (peak float64, _ time.Duration, _ error) {
	environment := []string{"env", "GOMAXPROCS=2", "XDG_CONFIG_HOME=" + o.bench.path("operator"), o.program}
	running, err := start(ctx, nil, append(environment, arguments...)...)
	if err != nil {
		return 0, 0, err
	}
	defer running.stop()
	for tick := time.Tick(10 * time.Millisecond); ; {
		select {
		case <-tick:
			peak = max(peak, memoryOf(running, "VmHWM"))
		case <-running.ended:
			if running.err != nil {
				return 0, 0, fmt.Errorf("cannot run roost %s: %w: %s", arguments, running.err, running.words)
			}
			return peak, processor(running.cmd), nil
		}
	}
}

// deliver waits until each site has received and verified its order.
func (o *ordersBench) deliver(ctx context.Context) error {
	for _, row := range o.rows { // this step is long, and an interrupt discards the table
		o.bench.say("%s: %.1f", row.What, row.Results[0].Value)
	}
	o.bench.say("the sites stage their orders")
	err := o.hub.await(ctx, time.Hour, func() bool {
		c, err := hubclient.Get[api.Campaign](ctx, o.admin, "/v1/campaigns/latest")
		staged := c.Count(api.TaskStaged, api.TaskUpdating, api.TaskSoaking, api.TaskDone)
		return err == nil && staged == len(o.sites) || !sleep.For(ctx, time.Second)
	})
	o.add("  memory of the hub above idle, until all sites have their orders", Megabytes, 300,
		memoryOf(o.hub, "VmHWM")-o.idleMemory)
	return err
}

// memoryOf returns a field of the status of a process, in MB.
func memoryOf(s *service, name string) float64 {
	return float64(field(fmt.Sprintf("/proc/%d/status", s.cmd.Process.Pid), name)<<10) / 1e6
}

// hubTime returns the CPU time of the hub in seconds, or 0 if it has ended.
func (o *ordersBench) hubTime() float64 {
	process, _ := procfs.NewProc(o.hub.cmd.Process.Pid)
	stat, _ := process.Stat()
	return stat.CPUTime()
}

// disk returns the size of the hub's database with its log, in MB.
func (o *ordersBench) disk() (megabytes float64) {
	for _, name := range []string{"hub.db", "hub.db-wal"} {
		if info, err := os.Stat(o.bench.path("hub", name)); err == nil {
			megabytes += float64(info.Size()) / 1e6
		}
	}
	return megabytes
}
