package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"roost/images/sleep"
)

func TestFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		if !sleep.For(ctx, time.Second) || time.Since(start) != time.Second {
			t.Errorf("a complete sleep ended after %v, or returned false", time.Since(start))
		}
		if sleep.For(ctx, time.Hour) || time.Since(start) != time.Minute {
			t.Errorf("an interrupted sleep ended after %v, or returned true", time.Since(start))
		}
	})
}
