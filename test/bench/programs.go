package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/local"
	"roost/appliance/manager/fault/probe"
	"roost/appliance/manager/host"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images/durable"
	"roost/images/sleep"
	"roost/test/simulated"
)

const (
	reporters     = 8 // programs that each report every millisecond,
	reportingTime = time.Minute
	raisings      = 100 // alarms, one each second, that a watcher waits for
)

// hosting is a role: the daemon of a host that only reports to its site, with or without what takes alarms there.
type hosting struct {
	Root   string
	Alarms bool
}

func (h *hosting) run(ctx context.Context, stderr io.Writer) error {
	debug.SetGCPercent(50) // as roostd does
	files, err := durable.Open(filepath.Join(h.Root, linux.IdentityDir), 0o600)
	if err != nil {
		return err
	}
	id, err := trust.LoadIdentity(files)
	if err != nil {
		return err
	}
	site, err := host.Connect(id, files)
	if err != nil {
		return err
	}
	defer site.Close()
	daemon := simulated.Worker(site, h.Root)
	group, ctx := errgroup.WithContext(ctx)
	if h.Alarms {
		log := slog.New(slog.NewTextHandler(stderr, nil))
		faults := fault.NewAgent(site, log)
		daemon.Parts = append(daemon.Parts, faults)
		programs := local.New(local.Config{
			Root: h.Root, Host: id.Assignment.Host, Name: id.Assignment.Name, Disk: files, Site: site,
			Reconcile: faults.Reconcile, Conditions: faults.Conditions, Log: log,
		})
		probes := &probe.Probes{
			Root: "/", ID: id.Assignment.Host, Contained: true, State: files, Reconcile: faults.Reconcile,
			Now:      time.Now,
			Config:   func() (*spec.Config, error) { return &id.Assignment.Config, nil },
			Hardware: daemon.Hardware, Log: log,
		}
		group.Go(func() error { return probes.Run(ctx) })
		group.Go(func() error { return faults.Run(ctx) })
		group.Go(func() error { return programs.Run(ctx) })
	}
	group.Go(func() error { return daemon.Run(ctx) })
	return group.Wait()
}

// programs measures what programs on a host, and those who watch the site, wait for, and what that costs a host on
// which all is well.
func (b *bench) programs(ctx context.Context) ([]Row, error) {
	m, err := b.measurePrograms(ctx)
	slices.Sort(m.seen)
	slices.Sort(m.waits)
	at := func(all []time.Duration, percent int) float64 {
		if len(all) == 0 {
			return 0
		}
		return all[(len(all)-1)*percent/100].Seconds()
	}
	row := func(what string, unit Unit, limit, value float64, note string) Row {
		missing := err
		if value != 0 { // it was measured before the rest failed
			missing = nil
		}
		return Row{
			What: what, Unit: unit, Target: Target{Limit: limit}, Results: []Result{sideOf(ours, value, note, missing)},
		}
	}
	const beside = "socket and probes, without those of systemd and the kernel's log, beside a host that has neither"
	return []Row{
		row("reports that a host takes of its programs", Exchanges, 5000, float64(len(m.waits))/reportingTime.Seconds(),
			fmt.Sprintf("%d programs that report every millisecond, for %v", reporters, reportingTime)),
		row("longest wait of a program that reports", Seconds, 0.05, at(m.waits, 100),
			fmt.Sprintf("median %.2f ms, 999 of 1000 within %.1f ms", 1000*at(m.waits, 50), 1000*m.thousandth())),
		row("from a program's alarm to a watcher of the site, 99 of 100", Seconds, 0.3, at(m.seen, 99),
			fmt.Sprintf("median %.0f ms", 1000*at(m.seen, 50))),
		row("taking alarms on an idle host, of a core", Percent, 0.3,
			100*(m.with.processor-m.without.processor).Seconds()/max(m.with.over, 1).Seconds(), beside),
		row("taking alarms on an idle host, resident", Megabytes, 10, float64(m.with.resident-m.without.resident)/1e6,
			beside),
	}, err
}

// alarming is what was measured.
type alarming struct {
	with, without consumption     // consumption of hosts that take alarms, and do not
	seen          []time.Duration // times until a watcher saw an alarm
	waits         []time.Duration // times of programs for their answers
}

// thousandth returns the wait that one in a thousand is longer than.
func (m *alarming) thousandth() float64 {
	if len(m.waits) == 0 {
		return 0
	}
	return m.waits[len(m.waits)*999/1000].Seconds()
}

func (b *bench) measurePrograms(ctx context.Context) (m alarming, err error) {
	h, err := layHub(ctx)
	if err != nil {
		return m, err
	}
	defer h.cut()
	s, err := b.foundSite(ctx, h)
	if err != nil {
		return m, err
	}
	defer s.close()
	able, err := s.host(ctx, "worker-0", true)
	if err != nil {
		return m, err
	}
	defer able.stop()
	plain, err := s.host(ctx, "worker-1", false)
	if err != nil {
		return m, err
	}
	defer plain.stop()
	if err := s.machines().Serving(ctx, "worker-0", "worker-1"); err != nil {
		return m, err
	}
	b.say("two hosts without work, of which one takes alarms")
	var both errgroup.Group
	both.Go(func() (err error) { m.with, err = watch(ctx, able.cmd.Process.Pid); return err })
	both.Go(func() (err error) { m.without, err = watch(ctx, plain.cmd.Process.Pid); return err })
	if err := both.Wait(); err != nil {
		return m, err
	}
	socket := filepath.Join(s.machine("worker-0"), api.NoticeSocket)
	b.say("%d alarms, one each second", raisings)
	m.seen, err = s.raise(ctx, socket)
	if err != nil {
		return m, err
	}
	b.say("%d programs that report all the time", reporters)
	m.waits, err = report(ctx, socket)
	return m, err
}

// host starts a host of the site.
func (s *site) host(ctx context.Context, name string, alarms bool) (*service, error) {
	root := s.machine(name)
	if err := os.MkdirAll(filepath.Join(root, "run/roost"), 0o755); err != nil {
		return nil, err
	}
	err := s.machines().Admit(ctx, simulated.Machine{
		Name: name, Personality: "worker", MAC: "52:54:00:02:00:0" + name[len(name)-1:],
		Dial: s.hub.dial("client", ""),
		Install: func(key *trust.Key, a *api.Assignment) error {
			identity, err := durable.Open(filepath.Join(root, linux.IdentityDir), 0o600)
			if err != nil {
				return err
			}
			return key.Save(identity, a)
		},
	})
	if err != nil {
		return nil, err
	}
	arguments, err := roleArguments(role{Host: &hosting{Root: root, Alarms: alarms}})
	if err != nil {
		return nil, err
	}
	return start(ctx, nil, s.hub.in("client", arguments...)...)
}

// raise raises alarms on a host, and returns how long it took until each stood for somebody who watches the site.
func (s *site) raise(ctx context.Context, socket string) (took []time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	_, revision, err := s.admin.Alarms(ctx, true)
	if err != nil {
		return nil, err
	}
	standing := make(chan string, raisings)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		_ = s.admin.Watch(ctx, revision, []string{"alarm"}, func(e api.Event) error { // it ends with ctx
			a := &api.Alarm{}
			if json.Unmarshal(e.Object, a) == nil && a.State == api.Active && a.QuietSince.IsZero() {
				standing <- a.Entity
			}
			return nil
		})
	})
	for n := range raisings {
		name := fmt.Sprintf("alarm-%d", n)
		begun := time.Now()
		if _, err := (client.Local{Socket: socket}).Notify(
			ctx, api.Notice{Verb: api.Raise, Name: name, Program: "bench", Text: "x"},
		); err != nil {
			return nil, err
		}
		for seen := ""; !strings.HasSuffix(seen, "/"+name); {
			select {
			case seen = <-standing:
			case <-ctx.Done():
				return nil, fmt.Errorf("alarm %s is not seen: %w", name, ctx.Err())
			}
		}
		took = append(took, time.Since(begun))
		sleep.For(ctx, time.Second+time.Duration(n)*time.Millisecond)
	}
	return took, nil
}

// report has many programs report alarms and messages, and returns how long each report waited for its answer.
func report(ctx context.Context, socket string) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, reportingTime)
	defer cancel()
	waits := make([][]time.Duration, reporters)
	var all errgroup.Group
	for n := range reporters {
		all.Go(func() (err error) {
			waits[n], err = reportAlone(ctx, socket, fmt.Sprintf("program-%d", n))
			return err
		})
	}
	err := all.Wait()
	return slices.Concat(waits...), err
}

func reportAlone(ctx context.Context, socket, program string) (waits []time.Duration, err error) {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	answers := bufio.NewReader(conn)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		notice := api.Notice{
			Verb: api.Raise, Name: fmt.Sprint(n % 50), Program: program, Text: fmt.Sprintf("it was so %d times", n),
		}
		if n%10 == 0 {
			notice = api.Notice{Verb: api.Log, Program: program, Text: notice.Text}
		}
		begun := time.Now()
		if _, err := conn.Write(notice.Encode()); err != nil {
			return waits, err
		}
		answer, err := answers.ReadString('\n')
		if err == nil && answer != "OK\n" {
			err = errors.New(answer)
		}
		if err != nil {
			return waits, err
		}
		waits = append(waits, time.Since(begun))
		<-tick.C
	}
	return waits, nil
}
