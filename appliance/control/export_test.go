package control

import (
	"context"
	"errors"
	"net"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/trust"
)

// ServeMember runs a member of a cluster as its [Unit] does, but without a host: it serves without quorum from its
// start, and restarts for a recovery. It returns when ctx ends.
func ServeMember(ctx context.Context, config Config, listen func() (net.Listener, error)) error {
	node := member.NewNode(config.Dir, &trust.Identity{Assignment: &api.Assignment{Host: config.Self.ID}}, config.Log)
	node.Dir = config.Dir
	config.existing = true
	config.listen = listen
	err := repeat(ctx, func(ctx context.Context) error {
		if err := node.ResumeRecovery(ctx, nil); err != nil {
			return err
		}
		serving, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		config.stop = stop
		err := openAndRun(serving, config)
		if cause := context.Cause(serving); errors.Is(cause, errRecovers) {
			return cause
		}
		return err
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func openAndRun(ctx context.Context, config Config) error {
	c, err := Open(ctx, config)
	if err != nil {
		return err
	}
	listener, err := config.listen()
	if err != nil {
		c.Close()
		return err
	}
	return c.Run(ctx, listener)
}
