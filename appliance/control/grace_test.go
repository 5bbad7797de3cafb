package control

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAStopLingers(t *testing.T) {
	for stops, want := range map[bool]time.Duration{true: gracePeriod, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			unit, stop := context.WithCancel(t.Context())
			defer stop()
			active, lose := context.WithCancel(unit)
			lose()
			if stops {
				stop()
			}
			start := time.Now()
			err := withGracePeriod(unit, func(ctx context.Context) error { <-ctx.Done(); return nil })(active)
			if took := time.Since(start); err != nil || took != want {
				t.Errorf("stopped %t: it ends after %s, want %s: %v", stops, took, want, err)
			}
		})
	}
}
