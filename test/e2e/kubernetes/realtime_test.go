package kubernetes

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestRealtimePods installs Kubernetes with the real-time kernel in a virtual machine, and gives a pod a CPU and huge
// pages of its own.
func TestRealtimePods(t *testing.T) {
	s := start(t, "kubernetes-realtime")
	s.Virtual = true
	s.Build("1", "kubernetes-realtime-debug")
	s.MakeSingle(lab.Spec{CPUs: 3, Memory: 5 << 30}, "--kubernetes", "--platform-cpus", "0", "--huge-pages", "2Mi=64")
	s.BringUp("kubernetes")
	s.Step("a service answers by its name", s.CheckService)
	s.Step("a pod has a CPU and huge pages of its own", s.ownProcessor)
	s.Step("a task in it wakes on time", s.wakeInPod)
}

const allowedProcessors = `sed -n 's/^Cpus_allowed_list:\s*//p' /proc/self/status`

// ownProcessor demands that one pod has a processor that neither the platform nor another pod may use.
func (s *site) ownProcessor(ctx context.Context) error {
	if err := s.Apply(ctx, "control.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "wait", "--for=condition=Ready", "pod/control", e2e.KubectlTimeout); err != nil {
		return err
	}
	own, err := s.control(ctx, allowedProcessors)
	if err != nil {
		return err
	}
	others, err := s.friend(ctx, allowedProcessors)
	if err != nil {
		return err
	}
	if want := map[string]string{"1": "0,2", "2": "0-1"}[own]; others != want || want == "" {
		// others may use the platform's too
		return fmt.Errorf("the pod runs on processors %s, other pods on %s: want 1 or 2 for it alone", own, others)
	}
	s.Figure("processors of the platform, the real-time pod, and other pods",
		strings.Join([]string{"0", own, others}, "; "))
	// A file there takes its pages from what the machine has set aside.
	const free = `sed -n 's/^HugePages_Free:\s*//p' /proc/meminfo`
	pages, err := s.control(ctx, free+"; fallocate --length 8MiB /huge/file; "+free)
	if err == nil && pages != "64\n60" {
		err = fmt.Errorf("free huge pages before and after a file of four: %q, want 64 and 60", pages)
	}
	return err
}

// wakeInPod measures in the pod. It has to run to its end; how late the task wakes on an emulated processor proves
// nothing.
func (s *site) wakeInPod(ctx context.Context) error {
	out, err := s.control(ctx, "cyclictest --mlockall --quiet --threads=1 --priority=80 --interval=10000 --loops=2000")
	if err != nil {
		return err
	}
	report := regexp.MustCompile(`C:\s+2000 Min:\s*(\d+) Act:\s*\d+ Avg:\s*(\d+) Max:\s*(\d+)`).FindStringSubmatch(out)
	if report == nil {
		return fmt.Errorf("cyclictest reported no latency: %s", out)
	}
	s.Figure("cyclictest in the pod: least, average, worst wake-up latency", strings.Join(report[1:], ", ")+" µs")
	return nil
}

// control runs a shell command in the real-time pod.
func (s *site) control(ctx context.Context, script string) (string, error) {
	return s.Kubectl(ctx, "", "exec", "control", "--", "/usr/bin/bash", "-ec", script)
}
