package cli

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

// TestReport checks that every failure is printed, including that of a subprocess. Only roost lab exec passes on its
// program's exit status.
func TestReport(t *testing.T) {
	failed := exec.Command("/bin/sh", "-c", "exit 7").Run()
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	for _, c := range []struct {
		ctx    context.Context
		err    error
		status int
		said   string
	}{
		{t.Context(), fmt.Errorf("cannot build: %w", failed), 1, "roost: cannot build: exit status 7\n"},
		{t.Context(), &ExitError{Status: 7}, 7, ""},
		{t.Context(), fmt.Errorf("cannot push: %w", context.Canceled), 1, "roost: cannot push: context canceled\n"},
		{t.Context(), errors.New("it answers \x1b[2J550 no"), 1, "roost: it answers \\x1b[2J550 no\n"},
		{t.Context(), fmt.Errorf("cannot use %q: not %q; correct it", `a"`, strings.Repeat("ä ", 10000)), 1,
			`roost: cannot use "a\"": not "` + strings.Repeat("ä ", 39) + "ä...\"; correct it\n"},
		{interrupted, context.Canceled, 130, "roost: interrupted\n"},
		{interrupted, errors.New("canceled"), 130, "roost: canceled\n"},
	} {
		var said strings.Builder
		if status := Report(c.ctx, c.err, &said); status != c.status || said.String() != c.said {
			t.Errorf("%v gives status %d and %q, want %d and %q", c.err, status, &said, c.status, c.said)
		}
	}
}
