package control

import (
	"context"
	"errors"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/manager/service/recovery"
	"roost/appliance/server"
	"roost/appliance/store"
)

// errRecovers stops a control plane whose next start makes it the only one.
var errRecovers = errors.New("this controller becomes the only one")

// recoveryModule lets the holder of the root key recover a lost quorum.
func (c *Control) recoveryModule() module {
	config := recovery.Config{
		Host: c.config.Self.ID, Name: c.config.Self.Name, Root: c.config.Authority.Root(),
		Others: c.otherMembers, Power: c.bmcs.ReadPower, Link: c.hub.manager.LinkState,
		Precheck: func(ctx context.Context) error { return c.store.CheckNewCluster(ctx, c.config.store()) },
		Begin:    c.beginRecovery, Failure: c.config.recoveryFailure, Now: c.config.Now,
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	c.recovery = recovery.New(config)
	return module{routes: server.QuorumRecoveryRoutes(c.recovery, c.store)}
}

// otherMembers returns the other members of the store, with the names from this controller's copy of the records.
func (c *Control) otherMembers(ctx context.Context) (others []api.OtherMember, err error) {
	err = c.store.LocalView(ctx, func(tx *store.Tx) error {
		votes := store.Votes().Scan(tx)
		for _, m := range c.store.KnownMembers() {
			if m.Self {
				continue
			}
			other := api.OtherMember{Host: m.Name, Name: m.URL, URL: member.APIURL(m.URL)}
			if i := slices.IndexFunc(votes, func(v *api.Member) bool { return v.Peer == m.URL }); i >= 0 {
				other.Host = votes[i].Host
				if votes[i].Witness {
					other.URL = ""
				}
			}
			if h := store.Hosts().Peek(tx, other.Host); h != nil {
				other.Name = h.Name
			}
			others = append(others, other)
		}
		return nil
	})
	return others, err
}

func (c *Control) beginRecovery(by store.Actor, detail string) error {
	if c.config.stop == nil {
		return errors.New("this control plane cannot restart")
	}
	if err := (member.Recovery{By: by, Detail: detail}).Save(c.config.Dir); err != nil {
		return err
	}
	c.config.Log.Warn("this controller becomes the only one", "source", by.Source, "detail", detail)
	c.config.stop(errRecovers)
	return nil
}

// recoverAndServe performs a recovery that was accepted before, and then serves the site until ctx ends or another
// recovery is accepted.
func (u *Unit) recoverAndServe(ctx context.Context) error {
	u.recoveryFailure = ""
	if err := u.node().ResumeRecovery(ctx, unlock(u.Identity.Node)); err != nil {
		u.log.Error("cannot recover the quorum", "error", err)
		u.recoveryFailure = err.Error()
	}
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	u.stop = stop
	err := u.serve(serving)
	if cause := context.Cause(serving); errors.Is(cause, errRecovers) {
		return cause
	}
	return err
}
