package cli

import (
	"testing"
	"time"
)

func TestParseSince(t *testing.T) {
	now := time.Date(2026, 12, 20, 10, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"1h30m": "2026-12-20T08:30:00Z", "-5m": "2026-12-20T09:55:00Z", "2026-12-19": "2026-12-19T00:00:00Z",
		"2026-12-19 23:59": "2026-12-19T23:59:00Z", "08:15": "2026-12-20T08:15:00Z",
		"2026-12-19T10:00:00+01:00": "2026-12-19T09:00:00Z",
		"2d":                        "2026-12-18T10:00:00Z", "1d12h": "2026-12-18T22:00:00Z",
	} {
		if got, err := ParseSince(text, now); err != nil || got.UTC().Format(time.RFC3339) != want {
			t.Errorf("%s is %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"yesterday", "d", "-1d5", "1d1d"} {
		if got, err := ParseSince(text, now); err == nil {
			t.Errorf("%s is %s", text, got)
		}
	}
}
