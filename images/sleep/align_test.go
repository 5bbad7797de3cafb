package sleep

import (
	"testing"
	"time"
)

func TestGather(t *testing.T) {
	const ms = time.Millisecond
	second := time.Date(2026, 12, 26, 3, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct{ late, d, want time.Duration }{
		"on time":        {0, 5000 * ms, 5000 * ms},
		"late":           {30 * ms, 5000 * ms, 4970 * ms},
		"out of step":    {800 * ms, 5000 * ms, 4200 * ms},
		"a moment early": {-2 * ms, 5000 * ms, 5002 * ms},
		"one second":     {-2 * ms, 1000 * ms, 1002 * ms},
		"short":          {30 * ms, 100 * ms, 100 * ms},
	} {
		if got := AlignToSecond(second.Add(c.late), c.d); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
