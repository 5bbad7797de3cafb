package ups

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// The model plays a UPS, the stages of a site's shutdown, and the hosts around the real [state]. Times are in seconds.

const minute = 60

// span is a period of the model's time.
type span struct{ from, to int }

func within(spans []span, now int) bool {
	for _, s := range spans {
		if s.from <= now && now < s.to {
			return true
		}
	}
	return false
}

// upsKind is what a UPS does with the command to cycle.
type upsKind int

const (
	cycles upsKind = iota
	cannotCycle
	refuses
	ignores // it accepts the command, and does nothing
	served  // another server has it, which demands a shutdown from a low battery until it loses its own power
)

type modelHost struct {
	controller, reads bool
	stopTime          int // that its workloads need

	on       bool
	boot     int // number of the boot
	starting int // time until the daemon runs
	ending   int // time until the boot ends; 0: it is not ending
	restarts bool
	wakeAt   int

	state    state
	reading  api.UPSStatus
	cycled   bool
	record   *recovery // on its disk
	work     int       // time until its workloads have stopped; 0: they have
	order    api.ShutdownOrder
	alone    bool
	silence  int
	finished int // time for which it has been ready to end its boot
}

func (h *modelHost) up() bool { return h.on && h.starting == 0 && h.ending == 0 }

type model struct {
	random *rand.Rand
	config *spec.UPS
	hosts  []*modelHost
	now    int

	outages, blind, leaderless []span
	kind                       upsKind
	hasRuntime                 bool
	capacity, energy           float64 // runtime at full load
	output                     bool
	cutAt, restoreAt           int
	demanded                   map[*modelHost]int // boots whose workloads ran when the server began its demand

	active   int // index of the active controller
	shutdown api.ShutdownOrder
	members  map[*modelHost]int // boots that take part
	cause    int                // last time at which a shutdown was justified
	wasOut   bool               // the mains were out at the last contact

	seen map[string]bool
	err  error
}

func (m *model) between(least, most int) int { return least + m.random.IntN(most-least+1) }

func (m *model) failf(format string, args ...any) {
	if m.err == nil {
		m.err = fmt.Errorf("at %d s: %s", m.now, fmt.Sprintf(format, args...))
	}
}

func newModel(seed uint64) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, 0)), config: &spec.UPS{}, output: true, seen: map[string]bool{}}
	m.kind = upsKind(m.between(0, 4))
	m.hasRuntime = m.between(0, 4) > 0
	m.capacity = float64(m.between(8*minute, 25*minute))
	m.energy = m.capacity
	m.cause = -minute
	controllers := 1 + 2*m.between(0, 1)
	network := m.between(0, 1) == 0
	for i := range controllers + m.between(0, 2) {
		h := &modelHost{controller: i < controllers, stopTime: m.between(1, 45), on: true}
		h.reads = i == controllers-1 || network && h.controller
		h.work = h.stopTime
		m.hosts = append(m.hosts, h)
	}
	m.planFaults()
	return m
}

// planFaults leaves out only what no design survives: an outage that begins while contact is lost.
func (m *model) planFaults() {
	at := 10
	if m.between(0, 3) == 0 { // contact is lost on mains
		m.blind = append(m.blind, span{at, at + m.between(1, 5*minute)})
		at = m.blind[0].to + 10
	}
	flap := func() {
		for range m.between(0, 1) * m.between(1, 40) {
			m.outages = append(m.outages, span{at, at + m.between(1, 12)})
			at = m.outages[len(m.outages)-1].to + m.between(1, 20)
		}
	}
	flap()
	first := span{at, at + m.between(10, int(m.capacity)+15*minute)}
	m.outages = append(m.outages, first)
	at = first.to
	if m.between(0, 3) == 0 {
		from := m.between(first.from+10, first.to)
		m.blind = append(m.blind, span{from, from + m.between(1, 20*minute)})
		at = max(at, m.blind[len(m.blind)-1].to+10)
	}
	at += m.between(1, 25*minute)
	if m.between(0, 1) == 0 {
		flap()
		m.outages = append(m.outages, span{at, at + m.between(10, 15*minute)})
	}
	for range m.between(0, 3) { // a failover, or the loss of the quorum
		from := m.between(0, at)
		m.leaderless = append(m.leaderless, span{from, from + []int{12, 30 * minute}[m.between(0, 1)]})
	}
}

func (m *model) load() (load float64) {
	for _, h := range m.hosts {
		switch {
		case h.work > 0:
			load++
		case h.on:
			load += 0.6
		default:
			load += 0.05
		}
	}
	return load / float64(len(m.hosts))
}

// stepUPS returns what the driver reports.
func (m *model) stepUPS() api.UPSStatus {
	out := within(m.outages, m.now)
	u := api.UPSStatus{Source: api.OnMains, CanCycle: m.kind != cannotCycle && m.kind != served}
	if out {
		u.Source = api.OnBattery
	} else {
		m.energy = min(m.energy+1.0/12, m.capacity)
	}
	if out && m.output {
		m.energy = max(m.energy-m.load(), 0)
	}
	switch {
	case m.output && (out && m.energy == 0 || m.now == m.cutAt):
		m.seen["the battery is empty"] = m.seen["the battery is empty"] || m.energy == 0
		m.output = false
		m.restoreAt = m.now + m.between(1, minute)
		m.cutAt = 0
	case !m.output && !out && m.now >= m.restoreAt:
		m.output = true
		for _, h := range m.hosts {
			m.powerOn(h)
		}
	}
	runtime := int(m.energy / m.load())
	u.ChargePercent = new(int(100 * m.energy / m.capacity))
	u.Low = m.energy < 2*minute
	low := runtime <= 6*minute
	if m.hasRuntime {
		u.RuntimeSeconds = &runtime
	} else {
		low = *u.ChargePercent <= 50
	}
	u.Forced = m.stepDemand(out && u.Low)
	lost := within(m.blind, m.now)
	if !lost {
		m.wasOut = out
	}
	if m.wasOut && (low || u.Low || lost) || m.cutAt > 0 {
		m.cause = m.now
	}
	if lost {
		return api.UPSStatus{Source: api.PowerUnknown}
	}
	return u
}

// stepDemand reports whether another server demands a shutdown.
func (m *model) stepDemand(low bool) bool {
	switch {
	case m.kind != served || !m.output:
		m.demanded = nil
	case low && m.demanded == nil:
		m.demanded = map[*modelHost]int{}
		for _, h := range m.hosts {
			if h.work > 0 {
				m.demanded[h] = h.boot
			}
		}
	}
	for _, h := range m.hosts {
		if boot, ran := m.demanded[h]; ran && boot == h.boot {
			m.cause = m.now
		} else if m.demanded != nil && h.work > 0 {
			m.seen["a demand is left over"] = true
		}
	}
	return m.demanded != nil
}

func (m *model) powerOn(h *modelHost) {
	*h = modelHost{
		controller: h.controller, reads: h.reads, stopTime: h.stopTime, record: h.record, boot: h.boot + 1, on: true,
		starting: m.between(20, 2*minute),
	}
	if h.record != nil {
		h.state = state{phase: recovering, recovery: *h.record}
	}
}

func (m *model) begin(how string) {
	m.seen[how] = true
	if m.energy < 2*minute {
		m.seen["a shutdown on an almost empty battery"] = true
	}
	if m.now-m.cause > 10 {
		m.failf("%s begins without a cause", how)
	}
}

// stepSite reports whether the site gives orders.
func (m *model) stepSite() bool {
	var controllers, up, restarted int
	for _, h := range m.hosts {
		if !h.controller {
			continue
		}
		controllers++
		if h.up() {
			up++
		}
		if h.up() && h.boot != m.members[h] {
			restarted++
		}
	}
	if 2*restarted > controllers || m.shutdown.SecondsLeft < -minute {
		m.shutdown = api.ShutdownOrder{}
	}
	if m.shutdown.ID != "" {
		m.shutdown.SecondsLeft--
	}
	if within(m.leaderless, m.now) || 2*up <= controllers || !m.hosts[m.active].up() {
		m.active = m.random.IntN(controllers)
		return false
	}
	if m.shutdown.ID == "" && m.hosts[m.active].state.due() {
		m.begin("an ordered shutdown")
		seconds := int(shutdownTimeout(m.config).Seconds())
		m.shutdown = api.ShutdownOrder{ID: "site", Stage: api.StopWorkloads, SecondsLeft: seconds, Outage: true}
		m.members = map[*modelHost]int{}
		for _, h := range m.hosts {
			m.members[h] = h.boot
		}
	}
	waits := slices.ContainsFunc(m.hosts, func(h *modelHost) bool {
		lags := h.work > 0 || h.order.Stage != m.shutdown.Stage
		return h.on && h.boot == m.members[h] && (lags || m.shutdown.Stage == api.PowerOffWorkers && !h.controller)
	})
	switch left := m.shutdown.SecondsLeft; {
	case m.shutdown.Stage == api.StopWorkloads && (!waits || left <= minute):
		m.shutdown.Stage = api.PowerOffWorkers
	case m.shutdown.Stage == api.PowerOffWorkers && (!waits || left <= 10):
		m.shutdown.Stage = api.PowerOffAll
	}
	return true
}

func (m *model) read(h *modelHost, u api.UPSStatus) {
	if h.reads && u.Source == api.OnBattery && h.state.shouldCycle(h.order) && m.kind != refuses {
		h.cycled = true
		h.state = h.state.cycled()
		if m.kind == cycles {
			m.cutAt = m.now + int(offDelay.Seconds())
		}
		m.cause = m.now
	}
	h.reading = api.UPSStatus{Source: api.PowerUnknown}
	cycling := false
	for _, reader := range m.hosts {
		if reader.reads && reader.up() {
			h.reading = u
			cycling = cycling || reader.cycled
		}
	}
	h.reading.Cycling = cycling
	if cycling || !hasContact(h.reading) && h.state.last.Source == api.OnBattery {
		m.cause = m.now
	}
}

// stepHost mirrors [Agent] and host.SiteShutdowns.
func (m *model) stepHost(h *modelHost, u api.UPSStatus, orders bool) {
	if m.now%4 == 0 || m.now%2 == 0 && (h.controller || h.reading.Source != api.OnMains) {
		m.read(h, u)
	}
	before := h.state.phase
	h.state = h.state.step(h.reading, m.config)
	if before == recovering && h.state.phase == running {
		h.record = nil
		h.work = h.stopTime
	}
	h.silence++
	h.order.SecondsLeft--
	withdrawn := false
	switch {
	case orders && m.shutdown.ID != "" && m.members[h] == h.boot:
		h.order = m.shutdown
		h.alone = false
		h.silence = 0
	case h.order.ID == "" && h.state.overdue():
		m.begin("a shutdown without an order")
		h.order = api.ShutdownOrder{ID: "alone", Stage: api.StopWorkloads}
		h.order.SecondsLeft = int(shutdownTimeout(m.config).Seconds())
		h.alone = true
	case h.order.ID == "":
		return
	default:
		withdrawn = orders && !h.alone
	}
	if h.state.phase != stopping {
		h.state.phase = stopping
		h.record = new(h.state.nextBoot())
	}
	h.work = max(h.work-1, 0)
	early := !h.controller || h.silence > 20
	turn := h.order.Stage == api.PowerOffAll || h.order.Stage == api.PowerOffWorkers && early
	switch {
	case withdrawn && h.finished == 0:
		m.end(h, true)
	case !turn && h.order.SecondsLeft >= 0 && h.finished == 0:
	case h.state.mayEnd(time.Duration(h.finished) * tick):
		h.record = new(h.state.nextBoot())
		m.end(h, !h.state.cycling)
	default:
		h.finished++
	}
}

func (m *model) end(h *modelHost, restarts bool) {
	if h.work > 0 {
		m.failf("a host ends its boot with workloads")
	}
	h.ending = m.between(5, 110)
	h.restarts = restarts
	m.seen["a restart"] = m.seen["a restart"] || restarts
	m.seen["a power-off"] = m.seen["a power-off"] || !restarts
	if !within(m.outages, m.now) {
		m.seen["the mains return during a shutdown"] = true
	}
}

func (m *model) step() {
	scheduled := m.now == m.cutAt
	u := m.stepUPS()
	orders := m.stepSite()
	for _, h := range m.hosts {
		switch {
		case !m.output:
			if h.work > 0 {
				m.failf("workloads lose their power")
			}
			if scheduled && h.on && h.ending > 0 && !h.restarts {
				m.failf("the UPS cycles before a host is off")
			}
			h.on = false
		case !h.on && m.now == h.wakeAt:
			m.seen["a wake alarm"] = true
			m.powerOn(h)
		case !h.on:
		case h.starting > 0:
			h.starting--
		case h.ending > 1:
			h.ending--
		case h.ending == 1 && h.restarts:
			m.powerOn(h)
		case h.ending == 1:
			h.on = false
			if m.kind == ignores { // the other kinds must not depend on the firmware
				h.wakeAt = m.now + int(WakeDelay.Seconds())
			}
		default:
			m.stepHost(h, u, orders)
		}
	}
}

// run ends when all workloads have run for a minute after the last outage.
func (m *model) run() error {
	calm := m.outages[len(m.outages)-1].to
	if len(m.blind) > 0 {
		calm = max(calm, m.blind[len(m.blind)-1].to)
	}
	down := func(h *modelHost) bool { return !h.up() || h.state.phase != running || h.work == 0 }
	settled := calm
	for m.now = 1; m.err == nil && m.now < settled+minute; m.now++ {
		m.step()
		if m.cutAt > 0 || slices.ContainsFunc(m.hosts, down) {
			settled = max(settled, m.now)
		}
		if m.now > calm+45*minute {
			m.failf("workloads have not returned")
		}
	}
	return m.err
}

// TestOutages checks that every workload stops cleanly and returns, and that each shutdown has a cause.
func TestOutages(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(1000) {
		m := newModel(seed)
		if err := m.run(); err != nil {
			t.Errorf("seed %d: %v; UPS of kind %d, no contact %v, no leader %v, outages %v", seed, err, m.kind, m.blind,
				m.leaderless, m.outages)
		}
		m.seen["no shutdown"] = !m.seen["a restart"] && !m.seen["a power-off"] && !m.seen["the battery is empty"]
		for event, seen := range m.seen {
			if seen {
				counts[event]++
			}
		}
	}
	t.Log(counts)
	for _, event := range []string{
		"no shutdown", "an ordered shutdown", "a shutdown without an order", "a restart", "a power-off", "a wake alarm",
		"the mains return during a shutdown", "the battery is empty", "a shutdown on an almost empty battery",
		"a demand is left over",
	} {
		if counts[event] < 10 {
			t.Errorf("only %d outages have %s", counts[event], event)
		}
	}
}
