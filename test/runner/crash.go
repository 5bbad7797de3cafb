package main

import (
	"fmt"
	"path"
	"regexp"
	"strings"
)

var (
	crash        = regexp.MustCompile(`(?ms)^((?:panic|fatal error): .*?)\n\ngoroutine (.*?)(?:\n\n|\z)`)
	runningTests = regexp.MustCompile(`panic: test timed out after .*(\n\t.*)*`)
	stackFrame   = regexp.MustCompile(`(?m)^(.+)\(.*\)\n\t(.+:\d+)`)
	// waitsForTests matches the stack of a test that only waits for other tests.
	waitsForTests = regexp.MustCompile(`^.*\ntesting\.(\(\*T\)\.|\(\*testState\)\.|tRunner)`)
)

// crashSummary returns the cause and the relevant stacks if output is that of a package that crashed or timed out. It
// is short, because CI shows only the end of a run's output.
func crashSummary(output string) string {
	if running := runningTests.FindString(output); running != "" {
		return fmt.Sprintf(":\n%.400s%.1000s", running, testStacks(output))
	}
	if match := crash.FindStringSubmatch(output); match != nil {
		return fmt.Sprintf(":\n%.400s\ngoroutine %.1500s", match[1], match[2])
	}
	return ""
}

// testStacks returns the stacks of the running tests in a dump of all goroutines.
func testStacks(output string) string {
	var stacks strings.Builder
	for goroutine := range strings.SplitSeq(output, "\n\ngoroutine ") {
		if strings.Contains(goroutine, "\ncreated by testing.(*T).Run") && !waitsForTests.MatchString(goroutine) {
			stacks.WriteString(shortStack(goroutine))
		}
	}
	return stacks.String()
}

// shortStack returns a goroutine's state, its frames in this module, and the calls that they make.
func shortStack(goroutine string) string {
	state, _, _ := strings.Cut(goroutine, "\n")
	out := "\ngoroutine " + state
	frames := stackFrame.FindAllStringSubmatch(goroutine, -1)
	own := func(i int) bool { return i < len(frames) && strings.HasPrefix(frames[i][1], "roost/") }
	for i, frame := range frames {
		if own(i) || own(i+1) {
			out += "\n\t" + path.Base(frame[1]) + " " + path.Base(frame[2])
		}
	}
	return out
}
