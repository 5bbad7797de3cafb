package vm

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"roost/test/lab"
)

// realtimePodPhases install Kubernetes with the real-time kernel on a machine whose processors the site document
// shares out, and give a pod one of them for itself.
func (j *Journey) realtimePodPhases() []phase {
	return []phase{
		{"build the release kubernetes-realtime-debug", j.buildShipped("kubernetes-realtime-debug")},
		{"make a site that wants Kubernetes and gives the platform processor 0, and a lab of one machine", j.makeSingle(lab.Spec{CPUs: 3, Memory: 5 << 30},
			"--kubernetes", "--platform-cpus", "0", "--huge-pages", "2Mi=64")},
		{"discover and install the controller", j.bringUp(machineLimit, "kubernetes")},
		{"a service answers by its name", j.callService},
		{"a pod has a processor and huge pages of its own", j.ownProcessor},
		{"a task in it wakes on time", j.wakeInPod},
	}
}

const allowedProcessors = `sed -n 's/^Cpus_allowed_list:\s*//p' /proc/self/status`

// ownProcessor demands that one pod has a processor that neither the platform nor another pod may use.
func (j *Journey) ownProcessor(ctx context.Context) error {
	if err := j.apply(ctx, "control.yaml"); err != nil {
		return err
	}
	if _, err := j.kubectl(ctx, "", "wait", "--for=condition=Ready", "pod/control", "--timeout="+
		j.patience(90*time.Second).String()); err != nil {
		return err
	}
	own, err := j.control(ctx, allowedProcessors)
	if err != nil {
		return err
	}
	others, err := j.friend(ctx, allowedProcessors)
	if err != nil {
		return err
	}
	if want := map[string]string{"1": "0,2", "2": "0-1"}[own]; others != want || want == "" {
		// others may use the platform's too
		return fmt.Errorf("the pod runs on processors %s, other pods on %s: want 1 or 2 for it alone", own, others)
	}
	j.note("  processors of the platform, the real-time pod, and other pods",
		strings.Join([]string{"0", own, others}, "; "))
	// A file there takes its pages from what the machine has set aside.
	const free = `sed -n 's/^HugePages_Free:\s*//p' /proc/meminfo`
	pages, err := j.control(ctx, free+"; fallocate --length 8MiB /huge/file; "+free)
	if err == nil && pages != "64\n60" {
		err = fmt.Errorf("free huge pages before and after a file of four: %q, want 64 and 60", pages)
	}
	return err
}

// wakeInPod measures in the pod. It has to run to its end; how late the task wakes on an emulated processor proves
// nothing.
func (j *Journey) wakeInPod(ctx context.Context) error {
	out, err := j.control(ctx, "cyclictest --mlockall --quiet --threads=1 --priority=80 --interval=10000 --loops=2000")
	if err != nil {
		return err
	}
	report := regexp.MustCompile(`C:\s+2000 Min:\s*(\d+) Act:\s*\d+ Avg:\s*(\d+) Max:\s*(\d+)`).FindStringSubmatch(out)
	if report == nil {
		return fmt.Errorf("cyclictest reported no latency: %s", out)
	}
	j.note("  cyclictest in the pod: least, average, worst wake-up latency", strings.Join(report[1:], ", ")+" µs")
	return nil
}

// control runs a shell command in the real-time pod.
func (j *Journey) control(ctx context.Context, script string) (string, error) {
	return j.kubectl(ctx, "", "exec", "control", "--", "/usr/bin/bash", "-ec", script)
}
