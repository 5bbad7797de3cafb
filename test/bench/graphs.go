package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/store"
	"roost/images/sleep"
)

// graphs measures the graphs of many hosts, each with one alarm and a year of random values. Times are CPU times, so
// they hold on a busy computer.
func (b *bench) graphs(ctx context.Context) ([]Row, error) {
	b.say("a year of graphs of %d hosts", crowdSize)
	dir := filepath.Join(b.dir, "graphs")
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	c, err := b.openConsole(ctx, 1, filepath.Join(dir, "0"))
	if err != nil {
		return nil, err
	}
	defer c.store.Close()
	disk, err := recordYear(ctx, c.store, filepath.Join(dir, "0"))
	if err != nil {
		return nil, err
	}
	size, took, pageErr := c.hostPage()
	share, err := replicating(ctx, c.store, dir)
	row := func(what string, unit Unit, limit, value float64, note string, err error) Row {
		return Row{What: what, Unit: unit, Target: Target{Limit: limit},
			Results: []Result{sideOf(ours, value, note, err)}}
	}
	return []Row{
		row("a host's page with a year of graphs", Kilobytes, 30, float64(size)/1e3, "compressed", pageErr),
		row("the same, in the server", Seconds, 0.05, took.Seconds(), "CPU time, mean of 200", pageErr),
		row("a year of graphs, disk for each host", Megabytes, 2, float64(disk)/crowdSize/1e6,
			"the old and the new file during a compaction", nil),
		row(fmt.Sprintf("graphs of %d hosts, of a core", crowdSize), Percent, 1, share,
			"three controllers together, over five minutes, without the idle store", err),
	}, errors.Join(pageErr, err)
}

// randomUsage returns a usage whose graphs do not compress.
func randomUsage() api.Usage {
	u := api.Usage{}
	most := map[api.Unit]float64{api.Ratio: 1, api.BytesPerSecond: 1e9, api.Celsius: 100}
	for _, g := range api.HostGauges() {
		u[g.Name] = rand.Float64() * most[g.Unit]
	}
	return u
}

// recordYear fills every step of the last year, and returns the most bytes that dir held.
func recordYear(ctx context.Context, s *store.Store, dir string) (most int64, err error) {
	const day = 24 * time.Hour
	stopped, stop := context.WithCancel(ctx)
	stop()
	end := time.Now()
	ago := 365 * day
	size := int64(0)
	m := usage.New(usage.Config{Store: s, Dir: dir, Now: func() time.Time { return end.Add(-ago) }})
	for _, period := range []struct{ step, until time.Duration }{
		{day / 2, 30 * day}, {2 * time.Hour, day}, {time.Minute, 0}, // two samples, so that peaks differ from means
	} {
		for ; ago > period.until; ago -= period.step {
			for n := range crowdSize {
				m.Observe(hostID(n), randomUsage())
			}
			if err := m.Record(ctx); err != nil {
				return 0, err
			}
			if ago > day || ago%(5*time.Minute) != time.Minute {
				continue
			}
			m.Replicate(stopped) // it only saves
			info, err := os.Stat(filepath.Join(dir, "history.tsv"))
			if err != nil {
				return 0, err
			}
			if info.Size() < size {
				most = max(most, size+info.Size())
			}
			size = info.Size()
		}
	}
	if most == 0 {
		return 0, errors.New("the file of the graphs was never compacted")
	}
	return most, nil
}

// hostPage returns the size and the CPU time of a host's page.
func (c *consoleSite) hostPage() (size int, took time.Duration, err error) {
	const times = 200
	handler := c.server.Handler()
	path := "/hosts/" + hostID(0) + "/graphs?period=year"
	size, err = visit(handler, path, c.secret)
	if err != nil { // it loads the graphs
		return 0, 0, err
	}
	before, err := spent(os.Getpid())
	for i := 0; i < times && err == nil; i++ {
		_, err = visit(handler, path, c.secret)
	}
	after, afterErr := spent(os.Getpid())
	return size, (after - before) / times, errors.Join(err, afterErr)
}

func controllerURLs() []string { return []string{"https://c1", "https://c2", "https://c3"} }

// replicating returns the percentage of a core in which three controllers record, copy over TLS, and save the graphs.
// Each starts with a copy of dir/0.
func replicating(ctx context.Context, s *store.Store, dir string) (float64, error) {
	managers := map[string]*usage.Manager{}
	copies := new(atomic.Int64)
	peers := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if managers["https://"+r.Host].Export(w, r.URL.Query().Get("after")) == nil {
			copies.Add(1)
		}
	}))
	defer peers.Close()
	transport := peers.Client().Transport.(*http.Transport)
	transport.TLSClientConfig.ServerName = "127.0.0.1"
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", peers.Listener.Addr().String())
	}
	for i, url := range controllerURLs() {
		own := filepath.Join(dir, fmt.Sprint(i+1))
		if err := os.CopyFS(own, os.DirFS(filepath.Join(dir, "0"))); err != nil {
			return 0, err
		}
		managers[url] = usage.New(usage.Config{Store: s, Dir: own, Self: url, Transport: transport})
	}
	idle, err := watch(ctx, os.Getpid())
	if err != nil {
		return 0, err
	}
	var group sync.WaitGroup
	defer group.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for _, m := range managers {
		group.Go(func() { m.Replicate(ctx) }) // it returns nil, as does Run
	}
	active := managers[controllerURLs()[0]]
	group.Go(func() { active.Run(ctx) })
	group.Go(func() { reportUsage(ctx, active) })
	sleep.For(ctx, 4*time.Minute) // the first copy has all rows
	busy, err := watchFor(ctx, os.Getpid(), 5*time.Minute)
	if err == nil && copies.Load() == 0 {
		err = errors.New("the controllers have copied nothing")
	}
	return busy.percent() - idle.percent(), err
}

// reportUsage decodes a usage for each host and heartbeat, until ctx ends.
func reportUsage(ctx context.Context, m *usage.Manager) {
	for sleep.For(ctx, 5*time.Second) {
		text, _ := json.Marshal(randomUsage()) // numbers always marshal
		for n := range crowdSize {
			var u api.Usage
			json.Unmarshal(text, &u)
			m.Observe(hostID(n), u)
		}
	}
}
