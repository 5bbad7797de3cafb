package control

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/linux"
)

// TestIdleManagerIsNotStuck: the watchdog lets a manager wait for its next round, but not hang in one.
func TestIdleManagerIsNotStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		watchdog := linux.NewWatchdog(time.Now, log)
		rounds := 0
		m := loop{name: "hourly", every: time.Hour, reconcile: func(ctx context.Context) error {
			rounds++
			if rounds == 2 {
				<-ctx.Done()
			}
			return nil
		}}
		go m.run(t.Context(), nil, watchdog, log) // it follows no records
		time.Sleep(59 * time.Minute)
		if !watchdog.Alive() {
			t.Error("a manager that waits counts as stuck")
		}
		time.Sleep(2*time.Minute + linux.RoundLimit)
		if watchdog.Alive() {
			t.Error("a manager that hangs counts as alive")
		}
	})
}
