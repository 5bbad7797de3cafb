package coordinator

import (
	"context"
	"fmt"
	"math"
	"strconv"

	"roost/appliance/component/ceph/client"
)

// fullRatioKeeper raises the full ratio at an operator's request, and restores it.
type fullRatioKeeper struct {
	*Term
	fullRatio *fullRatioState // the state that was last reconciled
}

const (
	// fullRatioKey has the normal full ratio while that is raised, so that any coordinator can restore it.
	fullRatioKey = "roost/full-ratio" // frozen: stored in the cluster

	fullRatioStep ratio = 200
	// maxFullRatio is Ceph's osd_failsafe_full_ratio. Beyond it, an OSD can run out of space and fail to start.
	maxFullRatio ratio = 9700
)

// ratio is a share of an OSD's space in ten-thousandths. Ceph's own 32-bit floats do not compare equal to decimals.
type ratio int

func ratioOf(share float64) ratio { return ratio(math.Round(share * 1e4)) }

func (r ratio) String() string { return strconv.FormatFloat(float64(r)/1e4, 'f', -1, 64) }

func (r ratio) raised() ratio { return max(r, min(r+fullRatioStep, maxFullRatio)) }

// fullRatioState is whether the full ratio should be raised, and its observed value.
type fullRatioState struct {
	raise bool
	ratio ratio
}

// passFullRatio reconciles the full ratio if the request or the ratio has changed since it last did.
func (fk *fullRatioKeeper) passFullRatio(ctx context.Context) error {
	c := fk.Cache.Last()
	if c == nil {
		return nil
	}
	state := fullRatioState{fk.Placement.FullRatio.InForce(fk.Now()), ratioOf(c.FullRatio)}
	if state == *fk.fullRatio {
		return nil
	}
	*fk.fullRatio = fullRatioState{}
	if err := fk.reconcileFullRatio(ctx, state.raise); err != nil {
		return err
	}
	*fk.fullRatio = state
	return nil
}

// reconcileFullRatio raises or restores the full ratio. It keeps one that an administrator has set meanwhile.
func (fk *fullRatioKeeper) reconcileFullRatio(ctx context.Context, raise bool) error {
	text, recorded, err := fk.Client.ReadKey(ctx, fullRatioKey)
	if err != nil {
		return err
	}
	if !recorded && !raise {
		return nil
	}
	if err := fk.checkCoordinator(ctx); err != nil {
		return err
	}
	c, err := fk.Cache.Recent(ctx, 0)
	if err != nil {
		return err
	}
	current := ratioOf(c.FullRatio)
	if !recorded {
		text = current.String()
		if err := fk.Client.Do(ctx, client.SetKey(fullRatioKey, text)); err != nil {
			return err
		}
	}
	share, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return fmt.Errorf("cannot read the key %s of Ceph: %w", fullRatioKey, err)
	}
	from := ratioOf(share)
	to := ratioOf(share).raised()
	if !raise {
		from, to = to, from
	}
	if current == from && from != to {
		err = fk.Cache.Change(ctx, client.SetFullRatio(to.String()))
	}
	if err == nil && !raise {
		err = fk.Client.Do(ctx, client.RemoveKey(fullRatioKey))
	}
	return err
}
