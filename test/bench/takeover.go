package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// rounds of each kind. The 99th percentile of so few is the worst one.
const rounds = 20

// takeover compares how long a site's address and its API are away when the machine that serves them is lost, and when
// it hands over in order.
func (b *bench) takeover(ctx context.Context) ([]Row, error) {
	own, failure := b.roostTakeover(ctx)
	const note = "three controllers, each a process in a network namespace"
	changes := []side{{ours, own.refused, note, failure}}
	address := []side{{ours, own.crashed, note, failure}}
	orderly := []side{{ours, own.moved, note, failure}}
	for _, m := range []mover{keepalived(), pacemaker()} {
		if ctx.Err() != nil {
			break
		}
		crashed, moved, err := b.move(ctx, m)
		address = append(address, side{m.who, crashed, m.note, err})
		if m.orderly {
			orderly = append(orderly, side{m.who, moved, m.note, err})
		} else {
			changes = append(changes, side{m.who, crashed, m.note, err})
		}
	}
	return slices.Concat(
		spread("controller killed: API takes changes again", 2, 3, changes...),
		spread("holder killed: floating address answers again", 1.5, 2.5, address...),
		spread("planned: floating address answers again", 0.3, 0.3, orderly...),
		spread("planned handover: changes are refused", 0.3, 0.3, side{ours, own.paused, note, failure}),
	), failure
}

// side is what one contender reached in all rounds.
type side struct {
	who  string
	took []time.Duration
	note string
	err  error
}

// spread makes the rows of the median and the 99th percentile, with a limit for each in seconds.
func spread(what string, median, worst float64, sides ...side) []Row {
	rows := []Row{
		{What: what + ", median", Unit: Seconds, Target: Target{Limit: median}},
		{What: what + ", p99", Unit: Seconds, Target: Target{Limit: worst}},
	}
	for _, s := range sides {
		if s.err == nil && len(s.took) == 0 {
			s.err = errors.New("no round was measured")
		}
		for i, part := range []float64{0.5, 0.99} {
			rows[i].Results = append(rows[i].Results, sideOf(s.who, percentile(s.took, part).Seconds(), s.note, s.err))
		}
	}
	return rows
}

// percentile returns the smallest value that so large a part of all does not exceed (nearest rank).
func percentile(all []time.Duration, part float64) time.Duration {
	if len(all) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(all))
	rank := int(part * float64(len(sorted)))
	if float64(rank) < part*float64(len(sorted)) {
		rank++
	}
	return sorted[max(rank, 1)-1]
}

// takeovers is what was measured of a site.
type takeovers struct {
	crashed, refused []time.Duration // times after a crash: the address, the API
	moved, paused    []time.Duration // the same for an orderly move
}

func (b *bench) roostTakeover(ctx context.Context) (out takeovers, err error) {
	b.say("a site of three controllers")
	h, err := layHub(ctx)
	if err != nil {
		return out, err
	}
	defer h.cut()
	s, err := b.foundSite(ctx, h)
	if err != nil {
		return out, err
	}
	defer s.close()
	if err := s.grow(ctx); err != nil {
		return out, err
	}
	echoes, err := h.echo(ctx)
	if err != nil {
		return out, err
	}
	defer echoes.stop()
	client, err := h.ask(ctx)
	if err != nil {
		return out, err
	}
	defer client.close()
	for n := range 2 * rounds {
		active, err := s.whole(ctx)
		if err != nil {
			return out, err
		}
		if err := client.await(ctx, active); err != nil {
			return out, err
		}
		crash := n%2 == 0
		refused, err := s.interrupt(ctx, func() error {
			if !crash {
				return s.handOver(ctx)
			}
			halt(s.running[active], echoes[active])
			return nil
		})
		if err != nil {
			return out, err
		}
		_, gap, err := client.moved(ctx, active)
		if err != nil {
			return out, err
		}
		if !crash {
			out.moved = append(out.moved, gap)
			out.paused = append(out.paused, refused)
			b.say("handed over: address %v, changes %v", gap.Round(time.Millisecond), refused.Round(time.Millisecond))
			continue
		}
		out.crashed = append(out.crashed, gap)
		out.refused = append(out.refused, refused)
		b.say("killed: address %v, changes %v", gap.Round(time.Millisecond), refused.Round(time.Millisecond))
		if err := errors.Join(s.start(ctx, active), echoes.start(ctx, h, active)); err != nil {
			return out, err
		}
	}
	return out, nil
}

// handOver hands over, and tries again where the next one does not keep up, as an operator is told to.
func (s *site) handOver(ctx context.Context) error {
	for {
		_, err := s.admin.Handover(ctx, api.Handover{})
		if !api.Busy.In(err) {
			return err
		}
		s.bench.say("tries again: %v", err)
	}
}

// interrupt changes the site without a pause while act runs, and returns the longest time between two changes that
// were accepted.
func (s *site) interrupt(ctx context.Context, act func() error) (longest time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	acted := make(chan error, 1)
	over := false
	var last time.Time
	for n := 0; ; n++ {
		before := over
		_, err := s.admin.SetCurrent(ctx, s.releases[n%len(s.releases)])
		switch now := time.Now(); {
		case ctx.Err() != nil:
			return 0, fmt.Errorf("no change was accepted any more: %w", errors.Join(ctx.Err(), err))
		case err != nil:
			time.Sleep(5 * time.Millisecond)
		case last.IsZero():
			last = now
			go func() { acted <- act() }()
		default:
			longest = max(longest, now.Sub(last))
			last = now
			if before {
				return longest, nil
			}
		}
		select {
		case err := <-acted:
			if err != nil {
				return 0, err
			}
			over = true
		default:
		}
	}
}

// echoes are the programs that tell, on each side, who has the address.
type echoes map[string]*service

func (h *hub) echo(ctx context.Context) (echoes, error) {
	e := echoes{}
	for _, side := range holders {
		if err := e.start(ctx, h, side); err != nil {
			e.stop()
			return nil, err
		}
	}
	return e, nil
}

func (e echoes) start(ctx context.Context, h *hub, side string) error {
	arguments, err := roleArguments(role{Echo: &echoing{Name: side}})
	if err != nil {
		return err
	}
	e[side], err = start(ctx, nil, h.in(side, arguments...)...)
	if err != nil {
		return err
	}
	return e[side].await(ctx, time.Minute, func() bool { return strings.Contains(e[side].words.all(), echoReady) })
}

func (e echoes) stop() {
	for _, s := range e {
		s.stop()
	}
}

// halt kills services at one time, and waits for them.
func halt(all ...*service) {
	for _, s := range all {
		s.cancel()
	}
	for _, s := range all {
		s.stop()
	}
}
