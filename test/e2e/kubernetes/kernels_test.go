package kubernetes

import (
	"context"
	"fmt"
	"testing"
	"time"

	"roost/appliance/lab"
)

// TestKernels takes a virtual machine with Kubernetes to a release with another kernel and back. Its workload answers
// on both, and state that is declared to be restored is.
func TestKernels(t *testing.T) {
	s := start(t, "kubernetes-kernels")
	s.Virtual = true
	s.Build("1", "kubernetes")
	s.Build("2", "kubernetes-kernel")
	s.MakeSingle(lab.Spec{Memory: 4 << 30}, "--kubernetes")
	s.BringUp("kubernetes")
	s.StartWorkload()
	s.Step("all of it comes back on release 2, which has another kernel", s.updateKernel("", "kubernetes"))
	s.Step("all of it comes back on release 1, with the state of before", s.rollbackKernel("", "kubernetes"))
}

// friend runs a shell command in the workload's client that has a directory of the host.
func (s *site) friend(ctx context.Context, script string) (string, error) {
	return s.Kubectl(ctx, "", "exec", "friend-0", "--", "/usr/bin/bash", "-ec", script)
}

// updateKernel takes release 2, by network and trial boot, and demands components, the workload, and the lines that a
// pod wrote to its volume, if it has one.
func (s *site) updateKernel(lines string, components ...string) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		if s.kernel, err = s.friend(ctx, "echo release 1 >/judge/log; sync; uname -r"); err != nil {
			return err
		}
		if err := s.Publish(ctx, "2"); err != nil {
			return err
		}
		start := time.Now()
		if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--wait"); err != nil {
			return err
		}
		if err := s.backOn(ctx, "2", start, lines, components); err != nil {
			return err
		}
		kernel, err := s.friend(ctx, "echo release 2 >>/judge/log; sync; uname -r")
		if err == nil && kernel == s.kernel {
			err = fmt.Errorf("both releases have the kernel %s: this proves nothing", kernel)
		}
		s.Figure("kernels of releases 1 and 2", s.kernel+", "+kernel)
		return err
	}
}

// rollbackKernel returns to release 1 and demands the same, and the directory that release 2 declared as it was before.
func (s *site) rollbackKernel(lines string, components ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		log, err := s.friend(ctx, "cat /judge/log")
		if err == nil && log != "release 1\nrelease 2" {
			err = fmt.Errorf("release 2 has %q", log)
		}
		if err != nil {
			return err
		}
		start := time.Now()
		if err := s.Roost(ctx, "host", "rollback", "controller-0"); err != nil {
			return err
		}
		if err := s.backOn(ctx, "1", start, lines, components); err != nil {
			return err
		}
		log, err = s.friend(ctx, "cat /judge/log; uname -r")
		if want := "release 1\n" + s.kernel; err == nil && log != want {
			err = fmt.Errorf("release 1 has %q, want %q", log, want)
		}
		return err
	}
}

// backOn demands that the machine runs release n, with components ready since a time and pods that answer as before.
func (s *site) backOn(ctx context.Context, n string, start time.Time, lines string, components []string) error {
	if err := s.AwaitComponents(ctx, n, start, components); err != nil {
		return err
	}
	if lines != "" {
		if err := s.holdsVolume(ctx, start, lines); err != nil {
			return err
		}
	}
	return s.CheckWorkload(ctx)
}
