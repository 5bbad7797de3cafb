package sleep_test

import (
	"math"
	"testing"
	"time"

	"roost/images/sleep"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	backoff := sleep.Backoff{First: time.Second, Max: 5 * time.Second}
	for retries, seconds := range map[int]time.Duration{-1: 1, 0: 1, 1: 2, 2: 4, 3: 5, 40: 5, 64: 5, math.MaxInt: 5} {
		if got := backoff.Delay(retries); got != seconds*time.Second {
			t.Errorf("after %d retries: got %v, want %d s", retries, got, seconds)
		}
	}
	if got := (sleep.Backoff{Jitter: true}).Delay(3); got != 0 {
		t.Errorf("a backoff without bounds has the delay %v", got)
	}
}

func TestJitterOnlyShortens(t *testing.T) {
	backoff := sleep.Backoff{First: time.Second, Max: 16 * time.Second, Jitter: true}
	for retries, longest := range map[int]time.Duration{0: time.Second, 9: 16 * time.Second} {
		seen := map[time.Duration]bool{}
		for range 100 {
			delay := backoff.Delay(retries)
			if delay < longest/2 || delay > longest {
				t.Fatalf("after %d retries: got %v, want %v to %v", retries, delay, longest/2, longest)
			}
			seen[delay] = true
		}
		if len(seen) == 1 {
			t.Errorf("after %d retries: all delays are equal", retries)
		}
	}
}
