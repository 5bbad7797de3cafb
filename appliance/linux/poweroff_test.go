package linux

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedFlushDoesNotDelayPowerOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		flushed := make(chan time.Duration)
		cut := time.Duration(0)
		err := cutAfter(t.Context(), time.Minute, func() { flushed <- time.Since(start) },
			func() error { cut = time.Since(start); return nil })
		if flush := <-flushed; err != nil || flush >= cut || cut != time.Minute {
			t.Errorf("flushed after %v, and cut after %v: %v", flush, cut, err)
		}
	})
}
