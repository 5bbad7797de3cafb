package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/store"
)

const (
	standing = 10_000 // alarms
	perHost  = 50     // alarms of each host
)

// alarms measures the fault manager with many active alarms.
func (b *bench) alarms(ctx context.Context) ([]Row, error) {
	b.say("a store with %d standing alarms", standing)
	var took struct {
		settle time.Duration
		idle   float64
	}
	s, m, err := b.storm(ctx, perHost, nil)
	if err == nil {
		defer s.Close()
		took.settle, err = slowest(100, func(n int) error { return settleDisk(ctx, s, m, n) })
	}
	if err == nil {
		took.idle, err = idling(ctx, m)
	}
	what := fmt.Sprintf("%d standing alarms, ", standing)
	note := "the 99th of 100, in order of time; settled is what was written to the disk and stands"
	return []Row{
		{What: what + "settle a change", Unit: Seconds, Target: Target{Limit: 0.05},
			Results: []Result{sideOf(ours, took.settle.Seconds(), note, err)}},
		{What: what + "idle, of a core", Unit: Percent,
			Results: []Result{sideOf(ours, took.idle, "the rounds of the fault manager", err)}},
	}, err
}

// storm returns a store in which each host has some alarms, and their manager. The store is that of a site, unless this
// is nil.
func (b *bench) storm(
	ctx context.Context, alarms int, site *control.SeedConfig,
) (*store.Store, *fault.Manager, error) {
	dir := filepath.Join(b.dir, "alarms")
	if err := os.RemoveAll(dir); err != nil {
		return nil, nil, err
	}
	if site != nil {
		site.Dir = dir
		c, err := control.OpenSeed(ctx, *site) // which records the site
		if err != nil {
			return nil, nil, err
		}
		c.Close()
	}
	s, err := store.Open(ctx, store.Config{Dir: dir, Name: "c1"})
	if err != nil {
		return nil, nil, err
	}
	m := fault.New(fault.Config{Store: s})
	for n := range standing / perHost {
		if err == nil {
			_, err = s.Update(ctx, func(tx *store.Tx) error {
				enroll.Bootstrap(tx,
					&api.Host{
						ID: hostID(n), Name: hostID(n), Phase: api.InService,
						HostStatus: api.HostStatus{Availability: api.Available},
					}, nil)
				settleHost(tx, n, alarms)
				return nil
			})
		}
	}
	for range 3 {
		if err == nil {
			err = m.Ensure(ctx)
		}
		if err == nil {
			err = m.Advance(ctx)
		}
	}
	if err != nil {
		s.Close()
	}
	return s, m, err
}

func hostID(n int) string { return fmt.Sprintf("worker-%03d", n) }

// settleHost says that so many disks of a host fail.
func settleHost(tx *store.Tx, host, disks int) {
	root := "host/" + hostID(host)
	wrong := make([]api.Condition, disks)
	for i := range wrong {
		wrong[i] = api.Condition{
			Kind: "disk-failing", Entity: fmt.Sprintf("%s/disk/S6XNNS0T%04d", root, i), Severity: api.Major,
			Text: hostID(host) + ": 4 % of the spare blocks of this disk are left, its limit is 10 %",
		}
	}
	tx.Reconcile(root, root, wrong)
}

// settleDisk lets one more disk fail, and returns when that is an alarm.
func settleDisk(ctx context.Context, s *store.Store, m *fault.Manager, host int) error {
	_, err := s.Update(ctx, func(tx *store.Tx) error {
		settleHost(tx, host, perHost+1)
		return nil
	})
	if err != nil {
		return err
	}
	return m.Advance(ctx)
}

// slowest returns how long f took at most, but for one time in a hundred.
func slowest(times int, f func(n int) error) (time.Duration, error) {
	took := make([]time.Duration, times)
	for n := range took {
		begun := time.Now()
		if err := f(n); err != nil {
			return 0, err
		}
		took[n] = time.Since(begun)
	}
	slices.Sort(took)
	return took[(times-1)*99/100], nil
}

// idling returns which part of a core the manager takes in percent while nothing changes. In ten seconds a controller
// calls Advance ten times and Ensure once; this does it a hundred times, without the pauses.
func idling(ctx context.Context, m *fault.Manager) (float64, error) {
	const times = 100
	before, err := spent(os.Getpid())
	for range times {
		if err == nil {
			err = m.Ensure(ctx)
		}
		for range 10 {
			if err == nil {
				err = m.Advance(ctx)
			}
		}
	}
	if err != nil {
		return 0, err
	}
	after, err := spent(os.Getpid())
	return 100 * (after - before).Seconds() / (times * 10), err
}
