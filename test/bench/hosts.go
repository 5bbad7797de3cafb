package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/host"
	"roost/appliance/linux"
	"roost/appliance/trust"
)

const (
	simulated = 200         // hosts
	watched   = time.Minute // the controller that they report to
)

// hosts measures the active one of three controllers while many hosts report to it.
func (b *bench) hosts(ctx context.Context) ([]Row, error) {
	used := usage{over: watched}
	err := b.crowd(ctx, &epochs{}, func(s *site, active string) (err error) {
		used, err = watch(ctx, s.running[active].cmd.Process.Pid)
		return err
	})
	note := fmt.Sprintf("the active one of three controllers, over %v; hosts report every five seconds and do no more",
		watched)
	what := fmt.Sprintf("active controller of %d hosts, ", simulated)
	return []Row{
		{What: what + "resident", Unit: Megabytes, Target: Target{Limit: 150},
			Results: []Result{sideOf(ours, float64(used.resident)/1e6, note, err)}},
		{What: what + "of a core", Unit: Percent, Target: Target{Limit: 5},
			Results: []Result{sideOf(ours, 100*used.processor.Seconds()/used.over.Seconds(), note, err)}},
	}, err
}

// usage is what a process took.
type usage struct {
	resident  int64 // bytes, at most
	processor time.Duration
	over      time.Duration
}

// crowd calls measure while the simulated hosts report to three controllers.
func (b *bench) crowd(ctx context.Context, heard *epochs, measure func(s *site, active string) error) error {
	b.say("a site of three controllers and %d hosts", simulated)
	h, err := layHub(ctx)
	if err != nil {
		return err
	}
	defer h.cut()
	s, err := b.foundSite(ctx, h)
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.grow(ctx); err != nil {
		return err
	}
	reporting, off := context.WithCancel(ctx)
	var reports sync.WaitGroup
	defer reports.Wait()
	defer off()
	admitting, admitted := errgroup.WithContext(ctx)
	admitting.SetLimit(4)
	for n := range simulated {
		admitting.Go(func() error {
			mac := fmt.Sprintf("52:54:00:02:%02x:%02x", n>>8, n&0xff)
			dial := h.dial("client", machineAddress(n%machines))
			return s.admit(admitted, joining{
				name: fmt.Sprintf("worker-%d", n), personality: "worker", mac: mac, dial: dial,
				install: func(key *trust.Key, a *api.Assignment) error {
					id := &trust.Identity{Assignment: a, Node: key.Node, Chain: a.Certificate}
					site, err := host.Connect(id, nil, func(c *client.Config) { c.Dial = dial })
					if err != nil {
						return err
					}
					reports.Go(func() {
						defer site.Close()
						agent := worker(site, mac)
						agent.Parts = append(agent.Parts, heard)
						_ = agent.Run(reporting) // returns nil when off
					})
					return nil
				},
			})
		})
	}
	if err := admitting.Wait(); err != nil {
		return err
	}
	if err := s.serving(ctx, simulated); err != nil {
		return err
	}
	active, err := s.whole(ctx)
	if err != nil {
		return err
	}
	b.say("all hosts report to %s", active)
	return measure(s, active)
}

// worker is the agent of a host that has nothing to do but report.
func worker(site *client.Client, mac string) *host.Agent {
	boot := uuid.NewString()
	return &host.Agent{
		Site: site, Log: slog.New(slog.DiscardHandler),
		Hardware: func() (*api.Inventory, error) { return hardware(mac), nil },
		Parts: []host.Part{host.Facts(func(_ context.Context, r *api.Report) error {
			r.BootID, r.Origin, r.Healthy = boot, "disk", true
			return nil
		})},
	}
}

// serving waits until so many hosts are in service.
func (s *site) serving(ctx context.Context, want int) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		all, _, err := s.admin.Hosts(ctx)
		n := 0
		for _, h := range all {
			if h.Phase == api.InService {
				n++
			}
		}
		if n >= want {
			return nil
		}
		if !linux.Sleep(ctx, time.Second) {
			return fmt.Errorf("%d of %d hosts are in service: %w", n, want, errors.Join(ctx.Err(), err))
		}
	}
}

// watch returns what a process uses for as long as watched says.
func watch(ctx context.Context, pid int) (used usage, err error) {
	status := fmt.Sprintf("/proc/%d/status", pid)
	begun := time.Now()
	before, err := spent(pid)
	if err != nil {
		return used, err
	}
	for time.Since(begun) < watched {
		used.resident = max(used.resident, field(status, "VmRSS")<<10)
		if !linux.Sleep(ctx, time.Second) {
			return used, ctx.Err()
		}
	}
	after, err := spent(pid)
	used.processor, used.over = after-before, time.Since(begun)
	if err == nil && used.over > 2*watched {
		err = fmt.Errorf("the computer stood still: %v took %v", watched, used.over.Round(time.Second))
	}
	return used, err
}

// spent returns the processor time of a process, which the kernel counts in hundredths of a second (proc(5)).
func spent(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), ") ") // of the name, which may hold anything but this
	fields := strings.Fields(rest)
	if len(fields) < 13 {
		return 0, fmt.Errorf("cannot read processor time of process %d: %q", pid, text)
	}
	ticks := 0
	for _, f := range fields[11:13] { // utime and stime
		n, err := strconv.Atoi(f)
		if err != nil {
			return 0, err
		}
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond, nil
}
