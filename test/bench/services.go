package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// serviceTimes is what a service manager reached, with one entry for each round.
type serviceTimes struct {
	noticed []time.Duration // times from the loss of a host until another one reports it
	moved   []time.Duration // times without a response at the service's address, in a planned move
	lost    []time.Duration // the same, after the loss of its host
}

// errNeedsLab is in Roost's column: the bench's hosts are bare processes.
var errNeedsLab = errors.New("not measured here: service groups need systemd; see the scenarios services and fencing")

// services measures how fast Pacemaker notices a silent host, and how long a service's address is away when it moves.
func (b *bench) services(ctx context.Context) ([]Row, error) {
	times, err := b.pacemakerServices(ctx)
	note := pacemaker().note + "; a host is noticed when corosync's token times out"
	rows := func(what string, limit float64, took []time.Duration) []Row {
		return spread(what, limit, limit, side{who: ours, err: errNeedsLab}, side{"pacemaker", took, note, err})
	}
	return slices.Concat(
		rows("a silent host is noticed", 3, times.noticed),
		rows("planned move: a service's address answers again", 1, times.moved),
		rows("host lost: a service's address answers again", 5, times.lost),
	), nil
}

func (b *bench) pacemakerServices(ctx context.Context) (out serviceTimes, err error) {
	err = b.withMover(ctx, pacemaker(), func(m *moving, client *asker, echoes echoes) error {
		for range rounds {
			moved, err := m.moveResource(ctx, client)
			if err != nil {
				return err
			}
			var noticed time.Duration
			lost, err := m.crash(ctx, client, echoes, func(former string, at time.Time) error {
				err := m.awaitTokenLoss(ctx, former)
				noticed = time.Since(at)
				return err
			})
			if err != nil {
				return err
			}
			out = serviceTimes{append(out.noticed, noticed), append(out.moved, moved), append(out.lost, lost)}
			b.say("%s: moved: %.2f s; killed: %.2f s, noticed after %.2f s",
				m.who, moved.Seconds(), lost.Seconds(), noticed.Seconds())
		}
		return nil
	})
	return out, err
}

// awaitTokenLoss waits for corosync's first report of a failure. The new membership, which names the host, comes later.
func (m *moving) awaitTokenLoss(ctx context.Context, lost string) error {
	var survivors []*service
	for side, s := range m.running {
		if side != lost {
			s.words.reset()
			survivors = append(survivors, s)
		}
	}
	return survivors[0].await(ctx, time.Minute, func() bool {
		return slices.ContainsFunc(survivors, func(s *service) bool {
			return strings.Contains(s.words.all(), "failed, forming new configuration")
		})
	})
}

// moveResource moves Pacemaker's resource as an operator does, and removes the constraint that this leaves.
func (m *moving) moveResource(ctx context.Context, client *asker) (time.Duration, error) {
	const script = `crm_resource --wait
crm_resource --resource address --move
crm_resource --wait
crm_resource --resource address --clear
crm_resource --wait`
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	former, _, err := client.moved(ctx, "")
	if err != nil {
		return 0, err
	}
	pid, err := programOf(m.running[former])
	if err != nil {
		return 0, err
	}
	if _, err := output(ctx, "nsenter", "--target", strconv.Itoa(pid), "--mount", "--pid", "--net", "--root", "--wd",
		"/usr/bin/env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-euc", script); err != nil {
		return 0, err
	}
	_, gap, err := client.moved(ctx, former)
	return gap, err
}
