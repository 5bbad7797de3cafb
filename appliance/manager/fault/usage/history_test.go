package usage

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

var noon = time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)

func newHistory() *history { return &history{subjects: map[string]*rings{}} }

func cpu(v float64) *values { return new(valuesOf(api.HostGauges(), api.Usage{api.GaugeCPU: v})) }

// noise returns a sample with every gauge, whose values need all digits.
func noise(r *rand.Rand) *values {
	return &values{
		r.Float32(), r.Float32(), r.Float32(), 1e9 * r.Float32(), 1e9 * r.Float32(), 1e9 * r.Float32(),
		1e9 * r.Float32(), 100 * r.Float32(), r.Float32(),
	}
}

// fillYear gives a subject every row of every period.
func fillYear(h *history, subject string, m marks) {
	r := rand.New(rand.NewPCG(1, 1))
	for i, p := range periods() {
		for back := range p.steps {
			in := record{subject, i, row{step: p.stepAt(noon) - back}}
			in.add(noise(r))
			in.mark(m)
			h.merge(&in, noon)
		}
	}
}

func text(h *history) string {
	var b strings.Builder
	h.write(&b, 0)
	return b.String()
}

func copyInto(to, from *history, now time.Time) {
	to.read(bufio.NewReader(strings.NewReader(text(from))), now)
}

// TestGraphsSummarizeSamples compares each point with the samples of its step, through gaps and wrapping rings.
func TestGraphsSummarizeSamples(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		h := newHistory()
		now := noon
		samples := map[time.Time]float64{}
		for range 600 {
			now = now.Add(time.Second + time.Duration(r.Int64N(int64(time.Second)<<r.IntN(22))))
			samples[now] = r.Float64()
			h.add("a", now, cpu(samples[now]), marks{})
		}
		for _, period := range api.Periods() {
			g := h.graphs("a", api.HostGauges(), period, now)
			steps := map[int][]float64{}
			for at, v := range samples {
				if !at.Before(g.From) {
					steps[g.StepOf(at)] = append(steps[g.StepOf(at)], v)
				}
			}
			if len(g.Points) != len(steps) || g.StepOf(now) != g.Steps()-1 {
				t.Fatalf("seed %d, %s: %d points for %d steps", seed, g.Period, len(g.Points), len(steps))
			}
			for _, p := range g.Points {
				var mean, peak float64
				for _, v := range steps[g.StepOf(p.Time)] {
					mean += v / float64(len(steps[g.StepOf(p.Time)]))
					peak = max(peak, v)
				}
				if len(p.Mean) != 1 || math.Abs(p.Mean["cpu"]-mean)+math.Abs(p.Peak["cpu"]-peak) > 1e-4 {
					t.Fatalf("seed %d, %s: %+v, want %v and %v", seed, g.Period, p, mean, peak)
				}
			}
		}
	}
}

// TestCopiesConverge lets random controllers be active and copy from each other.
func TestCopiesConverge(t *testing.T) {
	choices := []marks{{}, {}, {api.Major, "a", ""}, {api.Major, "b", "1"}, {api.Minor, "c", ""}, {version: "2"}}
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		now := noon
		all := []*history{newHistory(), newHistory(), newHistory()}
		for range 200 {
			now = now.Add(time.Duration(r.IntN(60)) * time.Second)
			sample := []*values{nil, cpu(r.Float64()), noise(r)}[r.IntN(3)]
			all[r.IntN(3)].add("a", now, sample, choices[r.IntN(len(choices))])
			if r.IntN(10) == 0 {
				copyInto(all[r.IntN(3)], all[r.IntN(3)], now)
			}
		}
		for _, pair := range [][2]int{{0, 1}, {0, 2}, {1, 0}, {2, 0}} {
			copyInto(all[pair[0]], all[pair[1]], now)
		}
		if text(all[0]) != text(all[1]) || text(all[0]) != text(all[2]) {
			t.Fatalf("seed %d: the copies differ", seed)
		}
		before := all[0].revision
		copyInto(all[0], all[1], now)
		if all[0].revision != before {
			t.Fatalf("seed %d: equal copies keep changing each other", seed)
		}
	}
}

func TestWrongClockCostsOnlyItsDuration(t *testing.T) {
	for _, wrong := range []time.Time{{}, time.Unix(0, 0), noon.AddDate(-3, 0, 0), noon.AddDate(40, 0, 0)} {
		h := newHistory()
		standby := newHistory()
		fillYear(h, "a", marks{})
		copyInto(standby, h, wrong) // it starts with the wrong clock
		h.add("a", wrong, cpu(1), marks{})
		h.graphs("a", api.HostGauges(), "year", wrong)
		copyInto(standby, h, noon)
		for i, name := range []string{"hour", "day", "month", "year"} {
			p := periods()[i]
			gauges := api.HostGauges()
			own := h.graphs("a", gauges, name, noon)
			copied := standby.graphs("a", gauges, name, noon)
			if len(own.Points) != int(p.steps)-1 || len(copied.Points) != int(p.steps) {
				t.Errorf("%v, %s: %d and %d points remain", wrong, own.Period, len(own.Points), len(copied.Points))
			}
		}
	}
}

func TestMarksAreRuns(t *testing.T) {
	h := newHistory()
	minute := func(n int) time.Time { return noon.Add(time.Duration(n) * time.Minute) }
	worn := marks{severity: api.Minor, alarm: "disk-worn"}
	down := marks{api.Major, "link-down", "2"}
	for i, m := range []marks{worn, worn, down, down, {}, worn} {
		h.add("a", minute(i), nil, m)
	}
	h.add("a", minute(3), nil, worn)
	want := []api.GraphMark{
		{Kind: "alarm", Name: "disk-worn", Severity: api.Minor, From: minute(0), To: minute(2)},
		{Kind: "alarm", Name: "link-down", Severity: api.Major, From: minute(2), To: minute(4)},
		{Kind: "update", Name: "2", From: minute(2), To: minute(4)},
		{Kind: "alarm", Name: "disk-worn", Severity: api.Minor, From: minute(5), To: minute(6)},
	}
	if g := h.graphs("a", api.HostGauges(), "hour", minute(5)); !reflect.DeepEqual(g.Marks, want) ||
		len(g.Points) > 0 {
		t.Errorf("got %+v", g)
	}
}

// TestRowsWithEightColumns reads a row of release 0.3, and continues it with a gauge that it did not have.
func TestRowsWithEightColumns(t *testing.T) {
	h := newHistory()
	line := fmt.Sprintf("a\t2\t%d\t1\t\t\t\t%s", periods()[month].stepAt(noon), strings.Repeat("0.5\t", 16))
	h.read(bufio.NewReader(bytes.NewReader(appendChecksum([]byte(line), 0))), noon)
	g := h.graphs("a", api.HostGauges(), "week", noon)
	if g.To.Sub(g.From) != 7*24*time.Hour || len(g.Points) != 1 || len(g.Points[0].Mean) != 8 {
		t.Fatalf("got %+v", g)
	}
	h.add("a", noon, new(valuesOf(api.HostGauges(), api.Usage{"cpu": 1, "ioWait": 0.25})), marks{})
	if u := h.graphs("a", api.HostGauges(), "week", noon).Points[0].Mean; u["cpu"] != 0.75 || u["ioWait"] != 0.25 {
		t.Errorf("got %v", u)
	}
}

// FuzzRead checks that any lines, also with a valid checksum, result in graphs that JSON can encode.
func FuzzRead(f *testing.F) {
	h := newHistory()
	h.add("a", noon, cpu(0.5), marks{api.Major, "link-down", "2"})
	for line := range strings.Lines(text(h)) {
		fields := line[:strings.LastIndexByte(line, '\t')+1]
		f.Add(fields)
		f.Add(strings.Replace(fields, "0.5", "Inf", 1))
		f.Add(strings.Replace(fields, "NaN", "1", 1))
		f.Add(strings.Replace(fields, "a\t0", "a\t4", 1))
	}
	f.Fuzz(func(t *testing.T, fields string) {
		h := newHistory()
		again := newHistory()
		h.read(bufio.NewReader(bytes.NewReader(appendChecksum([]byte(fields), 0))), noon)
		h.add("a", noon, cpu(1), marks{})
		for _, period := range api.Periods() {
			if _, err := json.Marshal(h.graphs("a", api.HostGauges(), period, noon)); err != nil {
				t.Fatal(err)
			}
		}
		if damaged, _ := again.read(bufio.NewReader(strings.NewReader(text(h))), noon); damaged > 0 {
			t.Fatalf("cannot read again:\n%s", text(h))
		}
	})
}
