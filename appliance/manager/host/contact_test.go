package host

import (
	"testing"
	"time"

	"roost/appliance/api"
)

// TestClocks has a host with a clock that is 3 s ahead report over a network that now and then needs a second.
func TestClocks(t *testing.T) {
	now := noon
	m := New(Config{Now: func() time.Time { return now }})
	ends := noon.Add(30 * 24 * time.Hour)
	for n := range clockSamples {
		if c, known := m.Contacts()["h"]; c.ClockOffset != nil || known != (n > 0) {
			t.Fatalf("after %d reports %+v is known", n, c)
		}
		sent := now.Add(3 * time.Second)
		now = now.Add([]time.Duration{time.Second, 5 * time.Millisecond, 900 * time.Millisecond}[n%3])
		m.RecordContact("h", ends, &api.Report{Time: sent})
	}
	c := m.Contacts()["h"]
	if c.ClockOffset == nil || (*c.ClockOffset-3*time.Second).Abs() > 10*time.Millisecond || !c.Expires.Equal(ends) {
		t.Errorf("known is %+v, %v; want a clock 3 s ahead", c, c.ClockOffset)
	}
	m.RecordContact("h", ends, &api.Report{})
	if c := m.Contacts()["h"]; c.ClockOffset != nil {
		t.Errorf("a host that does not tell its time is %v ahead", *c.ClockOffset)
	}
	m.TakeOver()
	if len(m.Contacts()) != 0 {
		t.Error("what another controller may have learned since is still believed")
	}
}
