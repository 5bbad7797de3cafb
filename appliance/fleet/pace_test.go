package fleet

import (
	"io"
	"testing"
	"time"
)

func TestPace(t *testing.T) {
	now := time.Unix(1e9, 0)
	p := pace{least: 10 * time.Second, down: now.Add(-time.Hour)}
	if got := p.backoff(now); got != maxRedial {
		t.Errorf("the backoff after an hour is %s", got)
	}
	for i, link := range []struct {
		heartbeat, lasts time.Duration // seconds
		cause            error
	}{
		{60, 50, io.EOF}, {60, 3600, io.EOF}, {60, 5, errRedial}, // restarts of the hub, and a new charter
		{60, 50, io.EOF}, {60, 50, io.EOF}, // a proxy closes idle connections
		{25, 24 * 3600, errRedial},
		{60, 90, io.EOF}, {60, 90, io.EOF}, {30, 60, io.EOF}, {15, 45, io.EOF}, {10, 3600, io.EOF}, // a NAT drops them
		{10, 3600, io.EOF},
	} {
		if got := p.heartbeat(time.Minute); got != link.heartbeat*time.Second {
			t.Fatalf("link %d has a heartbeat of %s, want %d s", i, got, link.heartbeat)
		}
		began := now
		now = now.Add(link.lasts * time.Second)
		p.served(began, now, link.cause)
		if p.backoff(now) != p.least {
			t.Fatalf("the backoff after link %d is %s", i, p.backoff(now))
		}
	}
}
