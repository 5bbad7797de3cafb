package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/store"
)

// forsaken is how long a controller knows no leader before it asks whether the site goes on without it.
const forsaken = 30 * time.Second

// openAmong opens the control plane. One of several waits for the others.
func (u *Unit) openAmong(ctx context.Context, config Config) (control *Control, err error) {
	if config.place == nil {
		return openOrRepair(ctx, config)
	}
	err = u.among(ctx, config.Dir, func(ctx context.Context) (err error) {
		control, err = openOrRepair(ctx, config)
		return err
	})
	return control, err
}

// among opens the store of one member of several, unless the others go on without it.
func (u *Unit) among(ctx context.Context, dir string, open func(context.Context) error) error {
	opening, end := context.WithCancelCause(ctx)
	asked := make(chan struct{})
	go func() {
		defer close(asked)
		if err := u.belongs(opening, dir, func(context.Context) bool { return false }); err != nil {
			end(err)
		}
	}()
	err := open(opening)
	if cause := context.Cause(opening); err != nil && errors.Is(cause, store.ErrLeft) {
		err = cause
	}
	end(nil)
	<-asked
	return err
}

// belongs returns [store.ErrLeft] when the site goes on without this controller's store, and nil when ctx ends. Members
// tell one that they removed. But where the site was restored while this one was off, the others are those of another
// store now, and it would wait for their votes for ever.
func (u *Unit) belongs(ctx context.Context, dir string, led func(context.Context) bool) error {
	for linux.Sleep(ctx, u.forsaken) {
		if led(ctx) {
			continue
		}
		if err := u.inquire(ctx, dir); api.Gone.In(err) {
			return fmt.Errorf("%w: %w", store.ErrLeft, err)
		}
	}
	return nil
}

// inquire asks the active controller for this one's place as who has it already. The error is of kind gone when it has
// none.
func (u *Unit) inquire(ctx context.Context, dir string) error {
	member, _, err := store.MemberIn(dir)
	if err != nil || member == "" {
		return err
	}
	_, _, err = u.petition(ctx, member)
	return err
}

// led reports whether the store has a leader.
func (c *Control) led(ctx context.Context) bool { return led(ctx, c.store) }

func led(ctx context.Context, s *store.Store) bool {
	return slices.ContainsFunc(s.Members(ctx), func(m store.Member) bool { return m.Leads })
}
