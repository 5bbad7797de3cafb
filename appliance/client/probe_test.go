package client

import (
	"crypto/tls"
	"testing"
	"time"
)

// TestWithoutProbes: net/http does not stop the timer of a closed connection, which stays in memory until it fires.
func TestWithoutProbes(t *testing.T) {
	for pingAfter, probed := range map[time.Duration]bool{time.Second: true, -1: false} {
		pools := newHTTP2Transport(&controllers{}, &Retired{}, &tls.Config{}, pingAfter).pools.Load()
		if (pools.single.HTTP2.SendPingTimeout > 0) != probed || (pools.multiple.HTTP2.SendPingTimeout > 0) != probed {
			t.Errorf("with %v: got %+v and %+v", pingAfter, pools.single.HTTP2, pools.multiple.HTTP2)
		}
	}
}
