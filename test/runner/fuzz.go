package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path"
	"regexp"
	"syscall"
	"time"
)

var fuzzFunction = regexp.MustCompile(`(?m)^(.+):func (Fuzz\w*)\(`)

// fuzzTimeExpired matches a false failure: before Go 1.27, go test sometimes reports the end of -fuzztime as an error.
// See https://go.dev/issue/75804.
var fuzzTimeExpired = regexp.MustCompile(`(?m)^--- FAIL: .*\n +context deadline exceeded\nFAIL$`)

// fuzz runs each fuzz target whose "PACKAGE/NAME" matches pattern for a limited time, one after the other, because
// go test fuzzes only one at a time. It continues after a failure.
func (r *run) fuzz(ctx context.Context, pattern, each string) error {
	selected, err := regexp.Compile(pattern)
	if err != nil {
		return fmt.Errorf("cannot use NAME: %w", err)
	}
	if d, err := time.ParseDuration(each); err != nil || d <= 0 {
		return fmt.Errorf("cannot fuzz for %q: want a duration, such as FUZZTIME=30s", each)
	}
	found, err := git(".", "grep", "--untracked", "--no-line-number", "--no-color", "^func Fuzz", "--", "*_test.go")
	if err != nil {
		return err
	}
	var targets []string
	for _, match := range fuzzFunction.FindAllStringSubmatch(found, -1) {
		if target := path.Join(path.Dir(match[1]), match[2]); selected.MatchString(target) {
			targets = append(targets, target)
		}
	}
	if targets == nil {
		return fmt.Errorf("no fuzz target matches %q; NAME is a regular expression for PACKAGE/FUNCTION", pattern)
	}
	var failures []error
	for i, target := range targets {
		fmt.Fprintf(r.out, "%d/%d %s\n", i+1, len(targets), target)
		cmd := exec.CommandContext(ctx, "go", "test", "-vet=off", "-run=^$", "-fuzz=^"+path.Base(target)+"$",
			"-fuzztime="+each, "./"+path.Dir(target))
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
		out, err := cmd.CombinedOutput()
		if ctx.Err() != nil {
			return errors.Join(append(failures, errors.New("interrupted"))...)
		}
		if err != nil && !fuzzTimeExpired.Match(out) {
			r.print("", string(out))
			failures = append(failures, fmt.Errorf("%s failed", target))
		}
	}
	return errors.Join(failures...)
}
