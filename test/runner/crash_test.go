package main

import (
	"bytes"
	"os/exec"
	"regexp"
	"testing"
)

func TestTimeoutSummary(t *testing.T) {
	checkout(t, map[string]string{"p/a_test.go": `package p; import ("sync"; "testing")
		func TestPaused(t *testing.T) { t.Parallel() }
		func TestA(t *testing.T) { t.Run("b", hang) }
		func hang(*testing.T) { var group sync.WaitGroup; group.Add(1); group.Wait() }`})
	events, _ := exec.Command("go", "test", "-json", "-timeout=2s", "./p").Output()
	report := newReport(nil, Scenario{}, func(string) {})
	if err := report.read(bytes.NewReader(events)); err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`package roost/p failed:
panic: test timed out after 2s
	running tests:
		TestA \(\w+\)
		TestA/b \(\w+\)
goroutine \d+ \[.*\]:
	sync.\(\*WaitGroup\).Wait waitgroup.go:\d+
	p.hang a_test.go:4$`)
	if err := report.verdict(); err == nil || !want.MatchString(err.Error()) {
		t.Errorf("the verdict is %v\nwant %s", err, want)
	}
}

func TestCrashSummary(t *testing.T) {
	checkout(t, map[string]string{"p/a_test.go": `package p; import "testing"
		func TestA(t *testing.T) { go crash(); select {} }
		func crash() { panic("the cause") }`})
	events, _ := exec.Command("go", "test", "-json", "./p").Output()
	report := newReport(nil, Scenario{}, func(string) {})
	if err := report.read(bytes.NewReader(events)); err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`package roost/p failed:
panic: the cause
goroutine \d+ \[running\]:
roost/p.crash\(\)
	.*a_test.go:3`)
	if err := report.verdict(); err == nil || !want.MatchString(err.Error()) {
		t.Errorf("the verdict is %v\nwant %s", err, want)
	}
}
