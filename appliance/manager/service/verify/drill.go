package verify

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/sleep"
)

const (
	drillInterval   = 250 * time.Millisecond
	armTimeout      = time.Minute
	fenceTimeout    = 6 * time.Minute // a forced fence expires sooner
	recoveryTimeout = 30 * time.Minute
	// Bounds of a watchdog's reset: below the first it had another cause, and the second is added to its limit.
	earliestReset, resetTolerance = 4 * time.Second, 2 * time.Second
)

// Checks of a drill.
const (
	checkReset  = "drill-watchdog"
	checkBoot   = "drill-boot"
	checkFence  = "drill-fence"
	checkReturn = "drill-return"
)

// Drilled returns the ID of the host that needs a lease for its drill, or "".
func Drilled(tx *store.Tx) string {
	for _, v := range runs().Scan(tx) {
		d := v.Drill
		if v.State == api.Running && d != nil && (d.Stage == api.DrillArming || d.Stage == api.DrillFencing) {
			return d.Host
		}
	}
	return ""
}

// precheck returns a new drill and its blockers.
func (m *Manager) precheck(tx *store.Tx, want *api.VerificationRequest) (*api.Drill, []api.Blocker, error) {
	h, err := store.FindHost(tx, want.Drill)
	if err != nil {
		return nil, nil, err
	}
	final := ""
	switch {
	case h.Phase != api.InService || h.Availability == api.Offline:
		final = "it is not running in service"
	case h.Software.Updating() || h.Software.Trial || h.NetworkTrial || h.Restart != nil:
		final = "it is updating, restarting or changing its network"
	case !want.DryRun && !isDrained(h):
		final = "it is not locked; run roost host lock " + h.Name + " --wait"
	}
	blockers := m.blockers(tx, h)
	if final != "" {
		blockers = []api.Blocker{{Reason: final, Final: true}}
	}
	if !want.DryRun {
		err = api.Refusal("drill", h.Name, blockers, want.Force)
	}
	return &api.Drill{
		Host: h.ID, Name: h.Name, Force: want.Force, BootID: h.BootID, Stage: api.DrillPreparing, Since: tx.Now(),
	}, blockers, err
}

func isDrained(h *api.Host) bool { return h != nil && h.Lock != nil && h.Administrative == api.Locked }

func (m *Manager) blockers(tx *store.Tx, h *api.Host) []api.Blocker {
	list := m.config.Blockers(tx, h)
	if h.ID == m.config.Host && len(list) == 0 {
		list = []api.Blocker{{Reason: "it is the active controller; run roost site handover first"}}
	}
	return list
}

// facts is the input of a step of a drill.
type facts struct {
	now      time.Time
	host     *api.Host  // nil if it is forgotten
	guard    *api.Guard // may be nil
	fence    *api.Fence // may be nil
	active   bool       // the host is the active controller
	blockers []api.Blocker
	bootTime time.Duration
	reset    *outcome // outcome of the drill's task; nil until it arrives
	refusal  error    // error of the last order to fence the host
}

// drill advances a drill until it has ended. Each order follows the commit of its stage.
func (m *Manager) drill(ctx context.Context, v *api.Verification) error {
	host := v.Drill.Host
	by := store.Actor{Name: v.By}
	var refusal error
	for v.State == api.Running && sleep.For(ctx, drillInterval) {
		var p progress
		_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
			f := m.readFacts(tx, v)
			f.refusal = refusal
			p = step(*v, f)
			if !reflect.DeepEqual(p.Verification, *v) {
				m.recordStep(tx, p.Verification)
			}
			if len(p.results) > 0 {
				added := stamp(tx, f.host, p.results)
				editResults(tx, host, func(r *hostResults) { r.Drill = append(r.Drill, added...) })
			}
			return nil
		})
		if err != nil {
			return err
		}
		v = &p.Verification
		if v.State != api.Running || v.Drill.Stage != api.DrillResetting {
			m.release(host)
		} else {
			_ = m.polls.Publish(host, &task{ID: v.ID, Kind: kindReset, BootID: v.Drill.BootID}) // a plain struct
		}
		if p.fences {
			_, refusal = m.config.Fence(ctx, by, host, &api.FenceRequest{Force: true})
		}
	}
	return ctx.Err()
}

// recordStep stores the next state of a drill, which may be its end.
func (m *Manager) recordStep(tx *store.Tx, next api.Verification) {
	r := runs().Get(tx, lastRun)
	if r == nil || r.ID != next.ID {
		return
	}
	r.Drill = next.Drill
	r.Step = next.Step
	runs().PutAs(tx, lastRun, r)
	switch next.State {
	case api.Done:
		m.runner.End(tx, next.ID, nil)
	case api.Failed:
		m.runner.End(tx, next.ID, errors.New(next.Step))
	}
}

func (m *Manager) readFacts(tx *store.Tx, v *api.Verification) facts {
	id := v.Drill.Host
	var fencing *spec.Fencing
	if last := store.SiteRevisions().Last(tx); last != nil {
		fencing = last.Config.Fencing
	}
	f := facts{
		now: tx.Now(), host: store.Hosts().Peek(tx, id), guard: store.Guards().Peek(tx, id),
		fence: store.Fences().Peek(tx, id), active: id == m.config.Host, bootTime: fencing.BootLimit(),
	}
	if f.host != nil && !v.Drill.Force {
		f.blockers = m.blockers(tx, f.host)
	}
	if out := m.polls.Statuses()[id].Status; out != nil && out.ID == v.ID {
		f.reset = out
	}
	return f
}

// progress is the result of a step.
type progress struct {
	api.Verification
	facts   facts
	results []api.CheckResult
	fences  bool // the site orders the fence now
}

// step returns the next state of a drill.
func step(v api.Verification, f facts) progress {
	v.Drill = new(*v.Drill)
	p := progress{Verification: v, facts: f}
	switch stage := v.Drill.Stage; {
	case !isDrained(f.host):
		p.end(api.Failed, "the host was unlocked or forgotten")
	case stage == api.DrillPreparing, stage == api.DrillRecovering:
		p.prepare()
	case stage == api.DrillResetting:
		p.awaitReset()
	case stage == api.DrillArming:
		p.arm()
	case stage == api.DrillFencing:
		p.awaitProof()
	default:
		p.awaitReturn()
	}
	return p
}

func (p *progress) elapsed() time.Duration { return p.facts.now.Sub(p.Drill.Since) }

func (p *progress) enter(stage api.DrillStage, step string) {
	p.Drill.Stage = stage
	p.Drill.Since = p.facts.now
	p.Step = step
}

func (p *progress) end(state api.State, step string, results ...api.CheckResult) {
	p.State = state
	p.Step = step
	p.Ended = p.facts.now
	p.results = append(p.results, results...)
}

// prepare waits until the site can do without the host, before the reset and again before the fence.
func (p *progress) prepare() {
	f := p.facts
	first := p.Drill.Stage == api.DrillPreparing
	reason := api.Reasons(f.blockers)
	if f.fence != nil || first && f.guard != nil && f.guard.Lease != nil {
		reason = "it still has a lease or a fence"
	}
	switch {
	case p.elapsed() > recoveryTimeout:
		p.end(api.Failed, "the drill could not continue in time: "+p.Step)
	case reason != "":
		p.Step = "waiting, because " + reason
	case first:
		p.enter(api.DrillResetting, "waiting for the watchdog to reset the host")
	default:
		p.enter(api.DrillArming, "arming the host")
	}
	p.Drill.BootID = f.host.BootID
}

func (p *progress) awaitReset() {
	out := p.facts.reset
	if out == nil {
		p.checkBootTime(checkBoot)
		return
	}
	took := time.Duration(out.Value * float64(time.Second))
	m := measurement{
		check: checkReset, unit: "s", detail: fmt.Sprintf("until the reset; a lease allows %s", out.Limit),
		remedy: "Enable the watchdog timer in the firmware. Until it passes, set fencing.lease to false: " +
			"a lease is no proof without it.",
		fails: took < earliestReset || took > out.Limit+resetTolerance,
	}
	p.results = append(p.results, m.judge(*out))
	if out.Error != "" {
		p.enter(api.DrillRecovering, "preparing the fence")
		return
	}
	p.Drill.Stage = api.DrillBooting
	p.Drill.Since = p.Drill.Since.Add(took)
	p.Step = "waiting for the host's health"
}

// awaitReturn waits for a healthy new boot, after the reset and after the fence.
func (p *progress) awaitReturn() {
	f := p.facts
	m := measurement{check: checkReturn, unit: "s", detail: "from the fence until it is healthy"}
	if p.Drill.Stage == api.DrillBooting {
		m.check = checkBoot
		m.detail = "from the reset until it is healthy"
	}
	if f.host.BootID == p.Drill.BootID || f.host.Operational != api.Enabled || f.fence != nil {
		p.checkBootTime(m.check)
		return
	}
	p.results = append(p.results, m.judge(outcome{Value: p.elapsed().Seconds()}))
	if m.check == checkBoot {
		p.enter(api.DrillRecovering, "preparing the fence")
	} else {
		p.end(api.Done, "")
	}
}

func (p *progress) checkBootTime(check string) {
	if limit := p.facts.bootTime; p.elapsed() > limit {
		p.end(api.Done, "", failed(check, fmt.Sprintf("it is not back and healthy after %s", limit),
			"Check its console, its boot order and roost host health. For a slow server, raise fencing.bootTime."))
	}
}

const fenceRemedy = "Register a BMC, and give the site three voters: roost host fence HOST shows what is missing."

// arm orders the fence once the host has a lease, or cannot get one.
func (p *progress) arm() {
	switch f := p.facts; {
	case f.fence != nil && f.fence.BootID == p.Drill.BootID:
		p.enter(api.DrillFencing, "waiting for a proof")
		p.Drill.Since = p.Drill.Since.Add(-drillInterval) // the previous step has ordered it
	case f.active:
		p.end(api.Done, "", skipped(checkFence, "the active controller cannot fence itself"))
	case p.elapsed() > armTimeout || f.host.BootID != p.Drill.BootID:
		detail := "it was not armed in time"
		if f.refusal != nil {
			detail = f.refusal.Error()
		}
		p.end(api.Done, "", failed(checkFence, detail, fenceRemedy))
	default:
		p.fences = len(f.blockers) == 0 && (f.guard.IsArmed() || f.guard != nil && f.guard.Unarmed != "")
	}
}

func (p *progress) awaitProof() {
	switch f := p.facts; {
	case f.fence.IsCleared():
		m := measurement{
			check: checkFence, unit: "s", detail: "until workloads may move, with the proof " + string(f.fence.Proof),
		}
		p.results = append(p.results, m.judge(outcome{Value: p.elapsed().Seconds()}))
		p.enter(api.DrillReturning, "waiting for the host to return")
	case f.fence == nil || p.elapsed() > fenceTimeout:
		p.end(api.Done, "", failed(checkFence, "the fence was not completed: "+p.Step, fenceRemedy))
	default:
		p.Step = "the fence is " + string(f.fence.State) + ": " + f.fence.Reason
	}
}
