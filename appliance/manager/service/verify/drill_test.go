package verify

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestStep(t *testing.T) {
	armed := &api.Guard{Lease: &api.Lease{WatchdogSeconds: 10}}
	after := func(d time.Duration) func(*facts) { return func(f *facts) { f.now = f.now.Add(d) } }
	reset := func(seconds float64, err string) func(*facts) {
		return func(f *facts) { f.reset = &outcome{Value: seconds, Limit: 10 * time.Second, Error: err} }
	}
	fence := func(state api.State) func(*facts) {
		return func(f *facts) { f.fence = &api.Fence{BootID: "1", State: state} }
	}
	blocked := func(f *facts) {
		f.blockers = []api.Blocker{{Reason: "no quorum"}}
		f.guard = &api.Guard{Unarmed: "x"}
	}
	restarted := func(f *facts) { f.host.BootID = "2" }
	for i, c := range []struct {
		stage api.DrillStage
		edit  func(*facts)
		want  string
	}{
		{api.DrillPreparing, after(0), "running resetting"},
		{api.DrillPreparing, blocked, "running preparing"},
		{api.DrillPreparing, func(f *facts) { f.guard = armed }, "running preparing"},
		{api.DrillPreparing, after(time.Hour), "failed preparing"},
		{api.DrillResetting, func(f *facts) { f.host.Lock = nil }, "failed resetting"},
		{api.DrillResetting, func(f *facts) { f.host = nil }, "failed resetting"},
		{api.DrillResetting, reset(9.8, ""), "running booting drill-watchdog=passed"},
		{api.DrillResetting, reset(1, ""), "running booting drill-watchdog=failed"},
		{api.DrillResetting, reset(20, ""), "running booting drill-watchdog=failed"},
		{api.DrillResetting, reset(40, "no reset"), "running recovering drill-watchdog=failed"},
		{api.DrillResetting, after(time.Hour), "done resetting drill-boot=failed"},
		{api.DrillBooting, after(0), "running booting"},
		{api.DrillBooting, restarted, "running recovering drill-boot=passed"},
		{api.DrillRecovering, blocked, "running recovering"},
		{api.DrillRecovering, after(0), "running arming"},
		{api.DrillArming, after(0), "running arming"},
		{api.DrillArming, blocked, "running arming"},
		{api.DrillArming, func(f *facts) { f.guard = armed }, "running arming fence"},
		{api.DrillArming, func(f *facts) { restarted(f); f.guard = armed }, "done arming drill-fence=failed"},
		{api.DrillArming, func(f *facts) { f.active = true }, "done arming drill-fence=skipped"},
		{api.DrillArming, func(f *facts) { after(time.Hour)(f); f.refusal = errors.New("no BMC") },
			"done arming drill-fence=failed"},
		{api.DrillArming, fence(api.FenceProving), "running fencing"},
		{api.DrillFencing, fence(api.FenceProven), "running fencing"},
		{api.DrillFencing, fence(api.FenceCleared), "running returning drill-fence=passed"},
		{api.DrillFencing, after(0), "done fencing drill-fence=failed"},
		{api.DrillReturning, func(f *facts) { restarted(f); fence(api.FenceReturning)(f) }, "running returning"},
		{api.DrillReturning, restarted, "done returning drill-return=passed"},
		{api.DrillReturning, after(time.Hour), "done returning drill-return=failed"},
	} {
		f := facts{now: time.Unix(1, 0), host: &api.Host{}, guard: &api.Guard{}, bootTime: 20 * time.Minute}
		f.host.HostStatus = api.HostStatus{
			BootID: "1", Lock: &api.Lock{}, Administrative: api.Locked, Operational: api.Enabled,
		}
		v := api.Verification{State: api.Running, Drill: &api.Drill{BootID: "1", Stage: c.stage, Since: f.now}}
		c.edit(&f)
		p := step(v, f)
		got := []string{string(p.State), string(p.Drill.Stage)}
		for _, r := range p.results {
			got = append(got, fmt.Sprint(r.Check, "=", r.Status))
		}
		if p.fences {
			got = append(got, "fence")
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("case %d, %s: got %q, want %q", i, c.stage, got, c.want)
		}
	}
}
