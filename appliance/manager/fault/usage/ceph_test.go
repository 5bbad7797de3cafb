package usage

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"roost/appliance/api"
)

// forecastOf returns the days until a cluster of size 1000 is full, whose size was recorded for some days until now.
func forecastOf(days int, stored func(day float64) float64) (left float64, ok bool) {
	h := newHistory()
	var current api.Usage
	for i := -4 * days; i <= 0; i++ {
		current = api.Usage{api.GaugeStored: stored(float64(i) / 4), api.GaugeCapacity: 1000}
		h.add(cephSubject, noon.Add(time.Duration(i)*6*time.Hour), new(valuesOf(api.CephGauges(), current)), marks{})
	}
	full := forecast(h.graphs(cephSubject, api.CephGauges(), "year", noon).Points, current, noon)
	return full.Sub(noon).Hours() / 24, !full.IsZero()
}

func TestForecastOfSteadyGrowth(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		days := 7 + r.IntN(390)
		rate := (200 + 300*r.Float64()) / float64(days)
		want := 350 / rate
		exact := func(day float64) float64 { return 600 + rate*day }
		if got, ok := forecastOf(days, exact); !ok || math.Abs(got-want) > want/10 {
			t.Errorf("seed %d: full in %.1f days, want %.1f", seed, got, want)
		}
		rounded := func(day float64) float64 { return 30 * math.Ceil(exact(day)/30) } // as with three replicas
		if got, ok := forecastOf(days, rounded); !ok || got < want/2 || got > 2*want {
			t.Errorf("seed %d: with rounded sizes, full in %.1f days, want %.1f", seed, got, want)
		}
	}
}

func TestForecastNeedsATrend(t *testing.T) {
	for name, stored := range map[string]func(float64) float64{
		"constant":   func(float64) float64 { return 500 },
		"shrinking":  func(day float64) float64 { return 500 - day },
		"one import": func(day float64) float64 { return 500 + math.Copysign(200, day+5) },
		"centuries":  func(day float64) float64 { return 500 + day/100 },
	} {
		if left, ok := forecastOf(200, stored); ok {
			t.Errorf("%s: full in %.0f days", name, left)
		}
	}
	if _, ok := forecastOf(1, func(day float64) float64 { return 500 + 100*day }); ok {
		t.Error("one day is a trend")
	}
	if left, ok := forecastOf(0, func(float64) float64 { return 960 }); !ok || left != 0 {
		t.Errorf("a full cluster is full in %.0f days", left)
	}
}

func TestCephUsage(t *testing.T) {
	host := func(name string, availability api.State, data api.DataStatus) *api.Host {
		h := &api.Host{Name: name}
		h.Availability = availability
		h.Data = &data
		return h
	}
	hosts := []*api.Host{
		host("former", api.Offline, api.DataStatus{Capacity: 400, Replicas: 3, Stored: 1, Hosts: []string{"former"}}),
		host("draining", api.Available, api.DataStatus{Capacity: 5000}),
		{Name: "worker"},
		host("now", api.Degraded, api.DataStatus{Capacity: 600, Replicas: 2, Stored: 70,
			Hosts: []string{"former", "now"}}),
	}
	if u := cephUsage(hosts); u[api.GaugeStored] != 70 || u[api.GaugeCapacity] != 500 {
		t.Errorf("got %v", u)
	}
	if u := cephUsage(hosts[:3]); u != nil {
		t.Errorf("without a coordinator: %v", u)
	}
}

func TestCapacityOfUnequalHosts(t *testing.T) {
	for _, c := range []struct {
		replicas, perHost int
		sizes             []int64
		want              int64
	}{
		{3, 1, []int64{100, 100, 100}, 100},
		{3, 1, []int64{100, 1000, 100}, 100},
		{3, 1, []int64{100, 1000, 100, 100}, 150},
		{3, 1, []int64{100, 100}, 100}, // the OSDs of the third host are out
		{4, 2, []int64{400, 100}, 50},
		{2, 2, []int64{400, 100}, 250},
		{2, 0, []int64{400, 100}, 250},
	} {
		if got := capacity(&api.DataStatus{Replicas: c.replicas, ReplicasPerHost: c.perHost}, c.sizes); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
