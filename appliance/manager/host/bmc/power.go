package bmc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

const (
	connectTimeout = time.Minute
	sendWindow     = time.Minute                  // time for repeating a command; then its precheck is out of date
	switchTimeout  = commandTimeout + time.Minute // leaves time to read the result of the slowest command
	maxReadBacks   = 60
	resendAfter    = 5 // readings; a BMC may refuse or ignore a command during a transition
)

// action is one use of a host's power switch.
type action struct {
	power   api.Power
	by      store.Actor
	manual  bool // an operator requested it
	network bool // the next boot has yet to be set to the network
	// commit runs in the transaction that precedes the command, and returns the overridden blockers. It may be nil.
	commit func(*store.Tx, *api.Host) ([]api.Blocker, error)
	off    func() // called once the host is off; may be nil
}

func verb(p api.Power) string {
	if p == api.PowerReset {
		return "reset"
	}
	return "power " + string(p)
}

// PowerOff cuts the power of the host with the given ID. It returns nil only after the BMC, whose identity it checks
// first, has reported "off" twice in a row, a second apart. The error wraps [api.ErrPowerUntouched] if no command was
// sent.
func (m *Manager) PowerOff(ctx context.Context, host string) error {
	return m.perform(ctx, host, automatic(api.PowerOff))
}

// PowerOn is like [Manager.PowerOff], and returns nil once the BMC reports "on".
func (m *Manager) PowerOn(ctx context.Context, host string) error {
	return m.perform(ctx, host, automatic(api.PowerOn))
}

// Reset powers a host off and on. Once it has sent a command, it continues for up to four minutes even if ctx ends.
func (m *Manager) Reset(ctx context.Context, host string) error {
	return m.perform(ctx, host, automatic(api.PowerReset))
}

// automatic returns an action of the site, which cuts the power only of a host that is still silent, or whose current
// boot is being fenced for a partial failure or by an order. A BMC that shares the host's cable or switch responds just
// when the host has returned.
func automatic(p api.Power) action {
	spare := func(tx *store.Tx, h *api.Host) ([]api.Blocker, error) {
		g := store.Guards().Get(tx, h.ID)
		f := store.Fences().Get(tx, h.ID)
		if p == api.PowerOn || g == nil || g.Silent {
			return nil, nil
		}
		if f == nil || !f.PowerOff || f.BootID != h.BootID || !f.Forced && g.Failed == "" {
			return nil, errors.New("it is no longer silent")
		}
		return nil, nil
	}
	return action{power: p, by: store.Actor{Name: "manager/fence"}, commit: spare}
}

func (m *Manager) perform(ctx context.Context, host string, a action) error {
	untouched := func(name string, err error) error {
		if _, refusal := errors.AsType[*api.Problem](err); refusal && a.manual {
			return err
		}
		return fmt.Errorf("cannot %s host %s: %s; %w", verb(a.power), name, describe(err), api.ErrPowerUntouched)
	}
	release, err := m.acquire(ctx, host)
	if err != nil {
		return untouched(host, err)
	}
	defer release()
	t, err := m.find(ctx, host)
	if err != nil {
		return untouched(host, err)
	}
	d, err := m.connectFor(ctx, t, a)
	if err != nil {
		return untouched(t.host.Name, err)
	}
	defer d.close()
	if err := m.prepare(ctx, t, d, &a); err != nil {
		return untouched(t.host.Name, err)
	}
	if a.power == api.PowerReset { // never leave it half done
		ctx = context.WithoutCancel(ctx)
	}
	power, err := m.execute(ctx, d, a)
	if err != nil {
		err = fmt.Errorf("cannot %s host %s: %w", verb(a.power), t.host.Name, err)
	}
	m.recordAction(ctx, t, power, err, describe(err))
	return err
}

// connectFor connects for an action, unless the last check forbids that.
func (m *Manager) connectFor(ctx context.Context, t *target, a action) (device, error) {
	switch {
	case t.bmc == nil:
		return nil, errors.New(unregistered(t.host))
	case t.bmc.State == api.BMCInconsistent, !a.manual && !m.state(t.host.ID).admit(t, a.power):
		return nil, errors.New(t.bmc.Problem)
	}
	limited, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	d, err := m.connect(limited, t)
	stray := hasStatus(err, http.StatusUnauthorized) && t.bmc.Refusals == 0
	if (stray || isBusy(err)) && sleep.For(limited, m.readBack) {
		d, err = m.connect(limited, t)
	}
	if err != nil {
		m.recordAction(ctx, t, "", err, t.bmc.Failure)
	}
	return d, err
}

// prepare commits the intent. The commit carries the epoch, so a controller that was replaced switches nothing.
func (m *Manager) prepare(ctx context.Context, t *target, d device, a *action) error {
	if a.network {
		err := m.selectNetwork(ctx, d, 1)
		a.network = isBusy(err)
		if err != nil && !a.network { // iLO refuses it during POST, but not while off
			return err
		}
	}
	return m.update(ctx, func(tx *store.Tx) error {
		h, b := t.current(tx)
		if b == nil {
			return errors.New("its BMC was changed meanwhile")
		}
		detail := "name " + h.Name
		if a.commit != nil {
			overridden, err := a.commit(tx, h)
			if err != nil {
				return err
			}
			if len(overridden) > 0 {
				detail += ", although " + api.Reasons(overridden)
			}
		}
		if a.manual && a.power == api.PowerOff {
			b.OffBy = a.by.Name
			b.OffBoot = h.BootID
			b.OffSince = time.Time{}
			records().PutAs(tx, h.ID, b)
		}
		tx.Audit(a.by, verb(a.power)+" host", "host/"+h.ID, detail)
		return nil
	})
}

// execute returns the last power state that it read.
func (m *Manager) execute(ctx context.Context, d device, a action) (api.Power, error) {
	if a.power != api.PowerOn {
		if power, err := m.switchTo(ctx, d, api.PowerOff, 2); err != nil || a.power == api.PowerOff {
			return power, err
		}
	}
	if a.off != nil {
		a.off()
	}
	var refused error
	if a.network {
		refused = m.selectNetwork(ctx, d, 20)
	}
	power, err := m.switchTo(ctx, d, api.PowerOn, 1)
	return power, errors.Join(refused, err)
}

// selectNetwork sets the next boot, with further attempts while the BMC is busy.
func (m *Manager) selectNetwork(ctx context.Context, d device, attempts int) error {
	ctx, cancel := context.WithTimeout(ctx, switchTimeout)
	defer cancel()
	for {
		err := d.bootFromNetwork(ctx)
		if err == nil {
			return nil
		}
		attempts--
		if attempts == 0 || !isBusy(err) || !sleep.For(ctx, m.readBack) {
			return fmt.Errorf("cannot select the network for the next boot: %w", err)
		}
	}
}

// switchTo sends a command until the given number of consecutive readings confirm it. The command's own result does not
// count: BMCs refuse one that changes nothing, and accept one that they cannot carry out.
func (m *Manager) switchTo(ctx context.Context, d device, want api.Power, readings int) (last api.Power, _ error) {
	ctx, cancel := context.WithTimeout(ctx, switchTimeout)
	defer cancel()
	var refused, unread error
	start := time.Now()
	for n, confirmed := 0, 0; n < maxReadBacks; n++ {
		if n%resendAfter == 0 && confirmed == 0 && time.Since(start) < sendWindow {
			refused = d.setPower(ctx, want)
		}
		power, err := d.power(ctx)
		_, permanent := errors.AsType[*stateError](err)
		if permanent || stateOf(err) == api.BMCDenied && stateOf(unread) == api.BMCDenied {
			return "", err
		}
		if err == nil || ctx.Err() == nil {
			last = power
			unread = err
		}
		confirmed++
		if power != want {
			confirmed = 0
		}
		if confirmed == readings {
			return power, nil
		}
		if !sleep.For(ctx, m.readBack) {
			break
		}
	}
	if last == want { // a single reading proves nothing
		last = ""
	}
	cause := cmp.Or(describe(unread), describe(refused), "it accepted the command")
	return last, fmt.Errorf("the BMC did not confirm the state %q in time (%s)", want, cause)
}

// recordAction stores the outcome of an action. It only logs an error, because the outcome does not depend on that.
func (m *Manager) recordAction(ctx context.Context, t *target, power api.Power, problem error, failed string) {
	if errors.Is(ctx.Err(), context.Canceled) { // no fault of the BMC
		return
	}
	if power != "" {
		problem = nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	err := m.update(ctx, func(tx *store.Tx) error {
		if h, b := t.current(tx); b != nil {
			b.Failure = failed
			save(tx, h, observe(*b, h, power, problem, tx.Now()))
		}
		return nil
	})
	if err != nil {
		m.config.Log.Warn("cannot record the result of a power action", "host", t.host.Name, "error", err)
	}
}
