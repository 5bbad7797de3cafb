package control

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/config"
	"roost/appliance/linux"
	"roost/appliance/store"
)

// WitnessFile is in the directory of a witness's identity, so that systemd starts the control plane's unit there.
const WitnessFile = "witness"

// witnesses reports whether this host is a witness, or was one.
func (u *Unit) witnesses() bool {
	return u.offersVote() || linux.Exists(filepath.Join(u.root, linux.IdentityDir, WitnessFile))
}

// offersVote reports whether this host is to be a witness now.
func (u *Unit) offersVote() bool {
	c, _ := config.Committed(u.state.Read) // the daemon reports why there is none
	return u.Identity.Assignment.Personality.Witnesses(c)
}

// witness is the control plane of a witness: the store, which it cannot read, and no manager, API or boot server.
func (u *Unit) witness(ctx context.Context) error {
	if err := u.room.open(); err != nil {
		return err
	}
	dir := filepath.Join(u.root, linux.ControlDir)
	p, err := u.place(ctx, dir)
	if err != nil || p == nil {
		return err
	}
	config := store.Config{
		Dir: dir, Name: p.Member, Peer: p.peer(dir), Existing: true, Witness: true, Trial: u.onTrial(), Log: u.log,
		Ends: func(err error) { u.status.tell(u.log, err) },
	}
	var s *store.Store
	err = u.among(ctx, dir, func(ctx context.Context) (err error) {
		s, err = store.Open(ctx, config)
		return err
	})
	if errors.Is(err, store.ErrLeft) {
		return errors.Join(u.rejoin(ctx, dir, err), err)
	}
	if err != nil {
		return err
	}
	defer s.Close()
	if err := u.machine.Notify(true, "votes on changes of site "+u.Identity.Assignment.Site); err != nil {
		u.log.Warn("cannot tell systemd", "error", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { s.Yield(ctx); return nil })
	group.Go(func() error {
		return u.belongs(ctx, dir, func(ctx context.Context) bool { return led(ctx, s) })
	})
	group.Go(func() error { return u.mindWitness(ctx, s, dir, p) })
	return group.Wait()
}

// mindWitness returns why the store of a witness has to be opened anew; nil when ctx ends first.
func (u *Unit) mindWitness(ctx context.Context, s *store.Store, dir string, p *place) error {
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	u.status.tell(u.log, nil)
	for placed := time.Now(); ; {
		u.status.find(u.log, u.diskConditions())
		if s.Held() && !u.onTrial() {
			return errCommitted
		}
		if !u.displaced(dir, p) {
			placed = time.Now()
		} else if time.Since(placed) > u.settled {
			done, err := u.resettle(ctx, s, dir)
			if done {
				return errMoved
			}
			u.log.Warn("this witness has lost its address, and has no other place yet", "error", err)
		}
		select {
		case err := <-s.Failed():
			return fmt.Errorf("store stopped: %w", err)
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
