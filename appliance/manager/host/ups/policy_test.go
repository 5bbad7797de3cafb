package ups

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// reading returns the status for a text such as "OB LB 90", with the runtime in seconds last.
func reading(text string) api.UPSStatus {
	words := strings.Fields(text)
	return statusOf(map[string]string{"ups.status": text, "battery.runtime": words[len(words)-1]})
}

// play steps through a script such as "10s OL 900, 1m lost". It returns the first time at which done is true, or 0.
func play(t *testing.T, s state, c *spec.UPS, script string, done func(state) bool) (at time.Duration) {
	t.Helper()
	for part := range strings.SplitSeq(strings.TrimSuffix(script, ", "), ", ") {
		length, text, _ := strings.Cut(part, " ")
		d, err := time.ParseDuration(length)
		if err != nil {
			t.Fatal(err)
		}
		for u, end := reading(text), at+d; at < end; {
			at += tick
			s = s.step(u, c)
			if done(s) {
				return at
			}
		}
	}
	return 0
}

func TestShutdownIsDue(t *testing.T) {
	for name, test := range map[string]struct {
		script string
		want   time.Duration
	}{
		"above the reserve":            {"1h OB 361", 0},
		"at the reserve":               {"1h OB 360", 15 * time.Second},
		"almost empty":                 {"1h OB LB 900", 5 * time.Second},
		"empty on mains":               {"1h OL LB CHRG 5", 0},
		"contact is lost on mains":     {"1s OL LB 5, 24h lost", 0},
		"there never was contact":      {"24h lost", 0},
		"the driver restarts":          {"1s OB 900, 50s lost, 1h OB 900", 0},
		"contact is lost on battery":   {"1s OB 900, 1h lost", 61 * time.Second},
		"a calibration":                {"1h OB CAL LB 60", 0},
		"flapping with a full battery": {strings.Repeat("5s OB 900, 1s OL 900, ", 100), 0},
		"dips with a weak battery":     {strings.Repeat("10s OB 300, 2m OL 300, ", 100), 0},
		"flapping drains the battery":  {strings.Repeat("10s OB 300, 10s OL 300, ", 100), 26 * time.Second},
		"the server demands it":        {"1s OL 900, 1h FSD OL 900", 2 * time.Second},
		"a demand is left over":        {"1h FSD OL 900", 0},
	} {
		if got := play(t, state{}, &spec.UPS{}, test.script, state.due); got != test.want {
			t.Errorf("%s: due after %v, want %v", name, got, test.want)
		}
	}
}

func isRunning(s state) bool { return s.phase == running }

func TestWorkloadsStartAgain(t *testing.T) {
	for name, test := range map[string]struct {
		cycle  time.Duration
		script string
		want   time.Duration
	}{
		"a charged battery":       {0, "1h OL 900", 30 * time.Second},
		"still on battery":        {0, "1h OB 900", 0},
		"the mains flap":          {0, "20s OL 900, 1s OB 900, 1h OL 900", 51 * time.Second},
		"the battery recharges":   {0, "5m OL LB 60, 1h OL 400", 301 * time.Second},
		"the battery stays empty": {0, "1h OL LB 60", 15 * time.Minute},
		"no contact":              {0, "1h lost", 601 * time.Second},
		"the UPS may cycle":       {onDelay, "1h OL 900", onDelay},
		"a demand is left over":   {0, "1h FSD OL 900", 10 * time.Minute},
		"a late one is left over": {0, "1m OB 300, 1m FSD OB LB 60, 1h FSD OL 900", 12 * time.Minute},
		"it is seen only later":   {0, "1m OB 300, 20m lost, 1h FSD OL 900", 661 * time.Second},
	} {
		s := state{phase: recovering, recovery: recovery{Cycle: test.cycle, Blind: minBlindWait}}
		if got := play(t, s, &spec.UPS{}, test.script, isRunning); got != test.want {
			t.Errorf("%s: workloads start after %v, want %v", name, got, test.want)
		}
		if got := play(t, s, &spec.UPS{}, test.script, state.due); got != 0 {
			t.Errorf("%s: the site shuts down again after %v", name, got)
		}
	}
}

// TestWaitsAreSkipped applies the remedy of the alarm ups-recovering.
func TestWaitsAreSkipped(t *testing.T) {
	c := &spec.UPS{Recharge: "0s"}
	s := state{phase: recovering, recovery: recovery{Cycle: onDelay, Blind: maxBlindWait}}
	for script, want := range map[string]time.Duration{
		"2h OL LB 60":   stableTime,
		"2h FSD OL 900": stableTime,
		"2h lost":       121 * time.Second,
		"2h OB 900":     0,
	} {
		if got := play(t, s, c, script, isRunning); got != want {
			t.Errorf("%s: workloads start after %v, want %v", script, got, want)
		}
	}
	s = s.step(api.UPSStatus{Source: api.OnMains, Cycling: true}, c)
	if got := play(t, s, c, "2h lost", isRunning); got != onDelay {
		t.Errorf("the UPS has accepted the command, and workloads start after %v", got)
	}
}
