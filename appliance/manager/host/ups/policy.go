package ups

import (
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const (
	tick = time.Second // interval of [state.step], which counts instead of reading a clock

	// The site shuts down at a strain of siteStrain. A host that has no order at aloneStrain begins by itself.
	siteStrain  = 15 * time.Second
	aloneStrain = 35 * time.Second
	// Strain grows urgency times as fast with a battery that is almost empty, and falls at a tenth of the normal rate,
	// as a battery recharges.
	urgency       = 3
	urgentRuntime = 2 * time.Minute
	relief        = tick / 10
	// lostLimit is how long contact may be lost on battery without strain. It spans a restart of the driver.
	lostLimit = 45 * time.Second
	lowCharge = 50 // percent; replaces the reserve if the UPS reports no runtime
	// fullCharge is the percentage beyond which waiting gains no runtime.
	fullCharge = 95

	// powerOffTime is the part of the reserve that follows the shutdown's deadline.
	powerOffTime = 3 * time.Minute
	// cycleLead is how long before its deadline a controller sends the command to cycle, if no stage has ended by then.
	cycleLead = 20 * time.Second
	// offDelay is the time from that command until the UPS cuts its output. Workers and then controllers take up to
	// 110 seconds each to power off. Some models count in minutes, and need an onDelay that is longer.
	offDelay = 5 * time.Minute
	onDelay  = offDelay + time.Minute
	// cycleWait is how long a host that is ready to power off waits for the UPS to accept the command.
	cycleWait = cycleLead + cycleTimeout
	// announceTime is how long a controller stays on after that, so that the other hosts learn of it.
	announceTime = 10 * time.Second
	// WakeDelay is the time after which a host powers itself on, in case the UPS has not cycled.
	WakeDelay = 15 * time.Minute

	stableTime = 30 * time.Second // time on mains before workloads start again
	// forcedLimit is the time on mains after which a server's demand for a shutdown is a leftover.
	forcedLimit = 10 * time.Minute
	// Bounds of the time for which workloads wait without contact.
	minBlindWait = 10 * time.Minute
	maxBlindWait = time.Hour
	// shortBlindWait replaces that time if the site does not wait for the battery. It spans the start of a controller.
	shortBlindWait = 2 * time.Minute
)

// phase is the part of an outage that a host is in.
type phase int

const (
	running    phase = iota
	stopping         // a shutdown for an outage has begun in this boot
	recovering       // that shutdown has ended the previous boot, and workloads wait
)

// state is a host's view of the power.
type state struct {
	phase phase
	last  api.UPSStatus // last reading with contact
	lost  time.Duration // time since that reading
	// strain measures the recent time on a low battery. Short dips add up, so a UPS that flaps causes a shutdown only
	// if that drains its battery.
	strain   time.Duration
	critical bool          // the strain is growing
	steady   time.Duration // time on mains without an interruption
	unforced bool          // the server's demand for a shutdown was absent while workloads ran, so one is new

	cycling  bool          // the UPS has accepted the command to cycle during this shutdown
	announce time.Duration // remainder of announceTime, if this host has sent the command

	recovery recovery // remaining waits, while the host is recovering
}

// recovery has the waits that a shutdown passes to the next boot.
type recovery struct {
	// Cycle is the time in which the UPS may still cut its output.
	Cycle time.Duration `json:"cycle,omitempty"`
	// Blind is the time without contact after which the mains are presumably back, because the battery would be empty.
	// A large one outlasts maxBlindWait, but a broken cable must not keep the site down.
	Blind time.Duration `json:"blind,omitempty"`
}

// step returns the state after one more tick, with the current reading.
func (s state) step(now api.UPSStatus, c *spec.UPS) state {
	s.lost += tick
	if now.Source != api.PowerUnknown {
		s.last = now
		s.lost = 0
		s.unforced = s.unforced || !now.Forced
	}
	switch now.Source {
	case api.OnMains:
		s.steady += tick
	case api.OnBattery:
		s.steady = 0
	}
	switch s.phase {
	case running:
		return s.stepRunning(c)
	case recovering:
		return s.stepRecovering(c)
	}
	s.cycling = s.cycling || now.Cycling
	s.announce = max(s.announce-tick, 0)
	return s
}

func (s state) stepRunning(c *spec.UPS) state {
	onBattery := s.last.Source == api.OnBattery
	s.critical = true
	switch {
	case s.last.Cycling || s.last.Forced && s.unforced: // the power will be cut, even on mains
		s.strain = max(s.strain+urgency*tick, siteStrain)
	case onBattery && isAlmostEmpty(s.last):
		s.strain += urgency * tick
	case onBattery && (isLow(s.last, c) || s.lost > lostLimit):
		s.strain += tick
	default:
		s.critical = false
		s.strain = max(min(s.strain, aloneStrain)-relief, 0)
	}
	return s
}

func (s state) stepRecovering(c *spec.UPS) state {
	s.recovery.Cycle = max(s.recovery.Cycle-tick, 0)
	if s.lost == 0 && s.last.Cycling {
		s.recovery.Cycle = onDelay
	}
	if s.waitReason(c) == "" {
		s.phase = running
		s.last = api.UPSStatus{Source: api.PowerUnknown} // an old reading on battery must not cause the next shutdown
		s.unforced = false                               // nor must a demand from this outage
	}
	return s
}

// waitReason returns what the workloads of a recovering host wait for, or "". A recharge time of zero also skips the
// waits that are only precautions.
func (s state) waitReason(c *spec.UPS) string {
	cautious := c.RechargeTime() > 0
	switch {
	case s.recovery.Cycle > 0 && (cautious || s.last.Cycling):
		return "the UPS may still switch its output off"
	case s.lost > s.recovery.Blind || !cautious && s.lost > shortBlindWait:
		return ""
	case s.lost > 0:
		return "the UPS does not respond, and may be on battery"
	case s.steady < stableTime:
		return "the mains are not stable yet"
	case cautious && s.last.Forced && s.steady < forcedLimit:
		return "the NUT server demands a shutdown"
	case isLow(s.last, c) && !isFull(s.last) && s.steady < c.RechargeTime():
		return "the battery is recharging"
	}
	return ""
}

// due reports whether the site must shut down.
func (s state) due() bool { return s.phase == running && s.critical && s.strain >= siteStrain }

// overdue reports whether this host must shut down without an order.
func (s state) overdue() bool { return s.due() && s.strain >= aloneStrain }

// shouldCycle reports whether a controller in a shutdown must now have the UPS cycle its output. It never does on
// mains, where some models ignore the command and a restart is enough.
func (s state) shouldCycle(order api.ShutdownOrder) bool {
	left := time.Duration(order.SecondsLeft) * time.Second
	return s.phase == stopping && !s.cycling && s.mayCycle() && (order.Stage != api.StopWorkloads || left <= cycleLead)
}

// cycled returns the state after the UPS has accepted this host's command.
func (s state) cycled() state {
	s.cycling = true
	s.announce = announceTime
	return s
}

// mayEnd reports whether a host whose turn has come can end its boot. It then powers off if the UPS is cycling, and
// otherwise restarts.
func (s state) mayEnd(waited time.Duration) bool {
	if s.cycling {
		return s.announce == 0
	}
	return !s.mayCycle() || waited >= cycleWait
}

// mayCycle reports whether a controller may be about to send the command.
func (s state) mayCycle() bool { return s.last.Source == api.OnBattery && s.last.CanCycle }

// nextBoot returns the waits of the boot that follows a shutdown. A host that restarts cannot know whether a controller
// sends the command after all.
func (s state) nextBoot() recovery {
	r := recovery{Blind: maxBlindWait}
	if runtime, known := runtimeOf(s.last); known { // it grows when the hosts are idle
		r.Blind = min(max(3*runtime, minBlindWait), maxBlindWait)
	}
	if !s.cycling && (s.last.CanCycle || s.last.Cycling || !hasContact(s.last)) {
		r.Cycle = onDelay
		r.Blind = max(r.Blind, WakeDelay+offDelay) // the controllers may be off until their alarms
	}
	return r
}

// shutdownTimeout returns the time from the start of a shutdown until its deadline.
func shutdownTimeout(c *spec.UPS) time.Duration { return c.ReserveTime() - powerOffTime }

func runtimeOf(u api.UPSStatus) (runtime time.Duration, known bool) {
	if u.RuntimeSeconds == nil {
		return 0, false
	}
	return time.Duration(*u.RuntimeSeconds) * time.Second, true
}

// isLow reports whether the battery is down to the reserve.
func isLow(u api.UPSStatus, c *spec.UPS) bool {
	if runtime, known := runtimeOf(u); known {
		return u.Low || runtime <= c.ReserveTime()
	}
	return u.Low || u.ChargePercent != nil && *u.ChargePercent <= lowCharge
}

func isAlmostEmpty(u api.UPSStatus) bool {
	runtime, known := runtimeOf(u)
	return u.Low || known && runtime <= urgentRuntime
}

func isFull(u api.UPSStatus) bool { return u.ChargePercent != nil && *u.ChargePercent >= fullCharge }
