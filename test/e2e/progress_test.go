package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// stallsAfter feeds a watchdog one event a minute, and returns the minute in which it gives up; 0 if it does not.
func stallsAfter(event func(minute int) string) int {
	w := newWatchdog()
	for minute := 1; minute <= 600; minute++ {
		if e := event(minute); e != "" {
			w.observe(withoutNumbers(e))
		}
		if w.advance(time.Minute) != nil {
			return minute
		}
	}
	return 0
}

func TestWatchdog(t *testing.T) {
	for _, test := range []struct {
		name  string
		event func(int) string
		want  int
	}{
		{"silence", func(int) string { return "" }, 5},
		{"ten hours of slow progress", func(n int) string { return strings.Repeat("x", n) }, 0},
		{"a restart loop", func(n int) string { return fmt.Sprintf("[ %d.5] boot %x3a", n, n) }, repeats + 4},
	} {
		if got := stallsAfter(test.event); got != test.want {
			t.Errorf("%s: gave up in minute %d, want %d", test.name, got, test.want)
		}
	}
}

func TestReadMore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "console")
	offsets := map[string]int64{}
	for _, step := range []struct{ content, want string }{
		{"one\ntw", "one\n"},
		{"one\ntwo\n", "two\n"},
		{"one\ntwo\n", ""},
		{"new\n", "new\n"},
	} {
		if err := os.WriteFile(path, []byte(step.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := readMore(path, offsets); got != step.want {
			t.Errorf("of %q it read %q, want %q", step.content, got, step.want)
		}
	}
}
