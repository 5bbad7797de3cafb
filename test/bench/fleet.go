package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/database/databasetest"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/images/depot"
	"roost/images/sleep"
)

// fleet measures a hub in a process of its own, with 10,000 simulated sites in this one.
func (b *bench) fleet(ctx context.Context) (rows []Row, err error) {
	if _, err := b.built(ctx); err != nil {
		return nil, err
	}
	postgres, stop, err := databasetest.Start(func() bool { return sleep.For(ctx, 100*time.Millisecond) })
	if err != nil {
		return nil, err
	}
	defer stop()
	for _, engine := range [][2]string{{"SQLite", ""}, {"PostgreSQL", postgres}} {
		b.say("a hub on %s", engine[0])
		f := &fleetBench{bench: b, engine: engine[0], database: engine[1], program: b.path("roost")}
		err := f.run(ctx, f.start, f.push, f.queries, f.idle, f.alarm, f.outage)
		rows = append(rows, f.rows...)
		if err != nil {
			return rows, err
		}
	}
	return rows, nil
}

// fleetBench is the measurement of one database engine.
type fleetBench struct {
	bench                     *bench
	engine, database, address string
	program                   string                    // path of roost
	prepare                   func(*hubtest.Site) error // changes a new site before its start; may be nil

	*hubtest.Fleet
	hub     *service
	admin   *hubclient.Client
	release api.ReleaseRef // release that all sites run
	sites   []*hubtest.Site
	traffic atomic.Int64 // bytes of TCP payload, and an estimate of the headers
	rows    []Row
}

func (f *fleetBench) add(what string, unit Unit, limit, value float64) {
	f.rows = append(f.rows, Row{
		What: "hub on " + f.engine + ": " + what, Unit: unit, Target: Target{Limit: limit, Zero: limit == 0},
		Results: []Result{{Who: ours, Value: value}},
	})
}

// run creates a fleet, and runs the steps of a measurement.
func (f *fleetBench) run(ctx context.Context, steps ...func(context.Context) error) (err error) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	f.address = free.Addr().String()
	if err := errors.Join(free.Close(), os.RemoveAll(f.bench.path("hub"))); err != nil {
		return err
	}
	f.Fleet, err = hubtest.New(f.bench.path("hub"), "https://"+f.address)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // releases what the steps have tied to it
	defer func() {
		var stopping sync.WaitGroup
		for _, s := range f.sites {
			stopping.Go(s.Stop)
		}
		stopping.Wait()
		if f.hub != nil {
			f.hub.stop()
		}
	}()
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleetBench) start(ctx context.Context) (err error) {
	f.hub, err = start(ctx, nil, "env", "GOMAXPROCS=2", f.program, "hub", "serve", f.bench.path("hub"),
		"--listen", f.address, "--database="+f.database)
	if err != nil {
		return err
	}
	// After the outage, this connection competes with those of all sites.
	return f.hub.await(ctx, 10*time.Minute, func() bool { f.admin, err = f.Connect(ctx, f.Admin); return err == nil })
}

// push copies the built release with its SBOM to the hub.
func (f *fleetBench) push(ctx context.Context) error {
	from, err := depot.Open(ctx, "oci:"+f.bench.path("depot"), depot.Options{})
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := depot.Open(ctx, "docker://"+link.Host, depot.Options{Transport: f.admin.Transport()})
	if err != nil {
		return err
	}
	defer to.Close()
	r, err := from.Get(ctx, "edge:1.0.0")
	if err != nil {
		return err
	}
	f.release = api.ReleaseRef{Digest: r.Manifest.Digest, Name: r.Document.Name, Version: r.Document.Version}
	_, err = depot.Copy(ctx, r, to, depot.CopyOptions{})
	return err
}

// grow adds sites with five alarms each, and waits until n are connected.
func (f *fleetBench) grow(ctx context.Context, n int) error {
	for i := len(f.sites); i < n; i++ {
		s, err := f.NewSite(ctx, fmt.Sprint("site-", i), fmt.Sprint("group-", i%20), f.release)
		if err == nil {
			err = f.admin.Do(ctx, http.MethodPut, "/v1/documents", api.FleetDocuments{Admission: s.Admission}, nil)
		}
		if err == nil && f.prepare != nil {
			err = f.prepare(s)
		}
		if err != nil {
			return err
		}
		for kind := range 5 {
			raiseAt(s, fmt.Sprint("kind-", kind))
		}
		s.Route.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, network, address)
			return countedConn{conn, &f.traffic}, err
		}
		s.Start()
		// An interrupt ends the hub. Thousands of sites that dial it again would starve the step that has to return.
		context.AfterFunc(ctx, s.Stop)
		f.sites = append(f.sites, s)
	}
	return f.await(ctx, "/v1/sites?select=state%3Dconnected", n)
}

func raiseAt(s *hubtest.Site, kind string) {
	s.With(func(state *hubtest.State) {
		state.Alarms = append(state.Alarms, api.FleetAlarm{
			ID: kind, Kind: kind, Severity: api.Minor, Title: "Disk is failing", Raised: time.Now(),
			Text: "controller-0: the disk reports 24 reallocated sectors", Remedy: "Replace the disk.",
		})
	})
}

// await waits until a list has n items.
func (f *fleetBench) await(ctx context.Context, list string, n int) error {
	return f.hub.await(ctx, 10*time.Minute, func() bool {
		page, err := hubclient.Get[api.HubPage[struct{}]](ctx, f.admin, list+"&limit=1")
		return err == nil && page.Found == n || !sleep.For(ctx, 500*time.Millisecond)
	})
}

func (f *fleetBench) queries(ctx context.Context) error {
	const search = "/v1/packages?q=openssl%3C9" // matches all sites, which is the worst case
	paths := []string{"/v1/sites", "/v1/alarms", "/v1/status", search}
	before := map[string]float64{}
	for _, n := range []int{1000, 10_000} {
		if err := f.grow(ctx, n); err != nil {
			return err
		}
		found, err := hubclient.Get[api.PackageSearch](ctx, f.admin, search)
		if err != nil || len(found.Matches) != 1 || len(found.Matches[0].Running) != n {
			return errors.Join(fmt.Errorf("the package search does not find all %d sites", n), err)
		}
		for _, path := range paths {
			var times []float64
			for range 21 {
				began := time.Now()
				if _, err := hubclient.Get[struct{}](ctx, f.admin, path); err != nil {
					return err
				}
				times = append(times, time.Since(began).Seconds())
			}
			slices.Sort(times)
			took := times[len(times)/2]
			if n == 10_000 {
				f.add(path+" at 10,000 sites, median of 21", Seconds, 0.2, took)
				f.add("  worst", Seconds, 0.2, times[len(times)-1])
				f.add("  growth from 1,000 sites", Count, 10, took/before[path])
			}
			before[path] = took
		}
	}
	return nil
}

func (f *fleetBench) idle(ctx context.Context) error {
	const period = 3 * time.Minute
	process, err := procfs.NewProc(f.hub.cmd.Process.Pid)
	if err != nil {
		return err
	}
	first, err := process.Stat()
	f.traffic.Store(0)
	sleep.For(ctx, period)
	last, other := process.Stat()
	f.add("memory with 10,000 idle sites", Megabytes, 1500, float64(last.ResidentMemory())/1e6)
	f.add("share of a CPU core", Percent, 10, 100*(last.CPUTime()-first.CPUTime())/period.Seconds())
	f.add("traffic of a site in a day", Megabytes, 1,
		float64(f.traffic.Load())/float64(len(f.sites))*float64(24*time.Hour/period)/1e6)
	return errors.Join(err, other, ctx.Err())
}

func (f *fleetBench) alarm(ctx context.Context) error {
	began := time.Now()
	raiseAt(f.sites[0], "new")
	err := f.await(ctx, "/v1/alarms?kind=new", 1)
	f.add("from a site's alarm to the hub", Seconds, 15, time.Since(began).Seconds())
	return err
}

func (f *fleetBench) outage(ctx context.Context) error {
	f.hub.stop()
	sleep.For(ctx, 10*time.Second)
	began := time.Now()
	if err := f.start(ctx); err != nil {
		return err
	}
	if err := f.await(ctx, "/v1/sites?select=state%3Dconnected", len(f.sites)); err != nil {
		return err
	}
	f.add("all sites back after 10 s without it", Seconds, 120, time.Since(began).Seconds())
	alarms, err := hubclient.Get[api.HubPage[struct{}]](ctx, f.admin, "/v1/alarms?limit=1")
	f.add("  alarms that this has raised", Count, 0, float64(alarms.Found-5*len(f.sites)-1))
	return err
}

// countedConn counts the bytes of each read and write, with the IPv4 and TCP headers of a segment and its ACK.
type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

const segmentHeaders = 2 * 52

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n + segmentHeaders))
	return n, err
}

// Write counts first, because the receiver may end the measurement before the write returns.
func (c countedConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p) + segmentHeaders))
	return c.Conn.Write(p)
}
