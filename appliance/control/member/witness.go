package member

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// WitnessFile marks the identity directory of a witness, so that systemd starts the control plane's unit there.
const WitnessFile = "witness"

// CheckInterval is the interval at which a running member checks its host's state. A check reads a few small files.
const CheckInterval = 2 * time.Second

// ErrCommitted means that the release on trial was committed. The store, which was held in the previous release's
// format, must be reopened so that it can be upgraded.
var ErrCommitted = errors.New("the update is committed")

// IsWitness reports whether this host is or was a witness.
func (n *Node) IsWitness() bool {
	return n.configuredAsWitness() || linux.Exists(filepath.Join(n.Root, linux.IdentityDir, WitnessFile))
}

// configuredAsWitness reports whether the committed configuration makes this host a witness.
func (n *Node) configuredAsWitness() bool {
	return n.Identity.Assignment.Personality.IsWitness(n.committed())
}

// committed returns this host's configuration, or nil.
func (n *Node) committed() *spec.Config {
	state := linux.ReadOnly(filepath.Join(n.Root, linux.StateDir))
	c, _ := config.Committed(state.Read) // the daemon reports the error
	return c
}

// RunWitness runs a witness: a voter that cannot decrypt the store, and has no managers, API or boot server. It calls
// check at every [CheckInterval].
func (n *Node) RunWitness(ctx context.Context, check func()) error {
	m, err := n.Join(ctx)
	if err != nil || m == nil {
		return err
	}
	config := store.Config{
		Dir: n.Dir, Name: m.Member, Peer: m.Peer(n.Dir), Existing: true, Witness: true, Trial: n.Trial(), Log: n.Log,
		OnFatal: n.Report,
	}
	config.Peer.Remote = n.RemoteVoters(m)
	var s *store.Store
	err = n.OpenStore(ctx, func(ctx context.Context) (err error) {
		s, err = store.Open(ctx, config)
		return err
	})
	if errors.Is(err, store.ErrNotMember) {
		return errors.Join(n.Rejoin(ctx, err), err)
	}
	if err != nil {
		return err
	}
	defer s.Close()
	if err := n.machine().Notify(true, "witness of site "+n.Identity.Assignment.Site); err != nil {
		n.Log.Warn("cannot notify systemd", "error", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { s.YieldLeadership(ctx); return nil })
	group.Go(func() error { return n.WatchRemoval(ctx, s) })
	group.Go(func() error { return n.monitorWitness(ctx, s, m, check) })
	return group.Wait()
}

// monitorWitness returns the reason why the witness must reopen its store, or nil when ctx ends.
func (n *Node) monitorWitness(ctx context.Context, s *store.Store, m *Membership, check func()) error {
	tick := time.NewTicker(CheckInterval)
	defer tick.Stop()
	n.Report(nil)
	for address := n.WatchAddress(s, m); ; {
		check()
		if s.Held() && !n.Trial() {
			return ErrCommitted
		}
		if err := address.Check(ctx); err != nil {
			return err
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
