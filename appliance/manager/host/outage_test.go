package host

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestFindOutage(t *testing.T) {
	for name, test := range map[string]struct {
		seconds []int // of each last report
		all     int
		want    int
	}{
		"two of two":                     {[]int{0, 1}, 2, 0},
		"three of five":                  {[]int{0, 10, 20}, 5, 3},
		"half":                           {[]int{0, 1, 2}, 6, 0},
		"one after the other":            {[]int{0, 100, 200, 300}, 5, 0},
		"one was off before":             {[]int{0, 1000, 1001, 1030}, 5, 3},
		"the greatest of several groups": {[]int{0, 1, 2, 500, 501, 502, 503, 504}, 9, 5},
	} {
		var silent []silence
		for i, s := range test.seconds {
			silent = append(silent, silence{fmt.Sprint(i), noon.Add(time.Duration(s) * time.Second)})
		}
		got := 0
		if o := findOutage(silent, test.all, 30*time.Second); o != nil {
			got = len(o.hosts)
		}
		if got != test.want {
			t.Errorf("%s: %d hosts, want %d", name, got, test.want)
		}
	}
}

// TestNetworkFault cuts three of four hosts off one after the other, within a silence limit, and joins them again.
func TestNetworkFault(t *testing.T) {
	w := newWatchtower(t, 4)
	for i := range 4 {
		w.report(fmt.Sprintf("h%03d", i))
		w.pass(time.Second)
	}
	since := w.wall.Add(-4 * time.Second).Format(time.RFC3339)
	for range 40 {
		w.pass(time.Second)
		w.report("h003")
		w.ensure()
	}
	want := "silent with 2 others since " + since + ": a network fault is more likely than 3 broken hosts"
	for i := range 3 {
		if h := w.host(fmt.Sprintf("h%03d", i)); h.Availability != api.Offline || h.Reason != want {
			t.Errorf("%s: %s %q, want %q", h.ID, h.Availability, h.Reason, want)
		}
	}
	w.report("h000")
	w.ensure()
	if h := w.host("h000"); h.Availability != api.Available || h.Reason != "" {
		t.Errorf("a host that returned: %s %q", h.Availability, h.Reason)
	}
	if h := w.host("h001"); !strings.HasPrefix(h.Reason, "silent with 2 others") {
		t.Errorf("a host that is still silent: %q", h.Reason)
	}
}
