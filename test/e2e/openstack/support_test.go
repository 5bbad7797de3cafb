package openstack

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"roost/test/e2e"
)

// observedPods has a pod that mounts the claim "files", and one that keeps crashing and has the word hunter2 in each
// place for secrets.
const observedPods = `
apiVersion: v1
kind: Pod
metadata: {name: mounts, labels: {app: observed}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: app, image: "roost.local/pause:1.0", volumeMounts: [{name: files, mountPath: /files}]}]
  volumes: [{name: files, persistentVolumeClaim: {claimName: files}}]
---
apiVersion: v1
kind: Pod
metadata: {name: crashes, labels: {app: observed}, annotations: {note: hunter2}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - {name: app, image: "roost.local/coredns:1.14.6", args: [-conf, /hunter2], env: [{name: PGPASS, value: hunter2}]}
`

// supportSteps check the views of a site that has Ceph, the claim "files", and the running VM "stored".
func (s *site) supportSteps() {
	s.T.Helper()
	s.Step("a pod that keeps crashing is listed with its restarts", func(ctx context.Context) error {
		if _, err := s.Kubectl(ctx, observedPods, "apply", "-f", "-"); err != nil {
			return err
		}
		return s.awaitPrinted(ctx, "workload list --kind pod", `crashes +(Error|CrashLoopBackOff) +[1-9]\d* \(`)
	})
	s.Step("the metrics cover Ceph, pods, claims and VMs", func(ctx context.Context) error {
		const some = `[^}]*\} [1-9]`
		return s.awaitPrinted(ctx, "site metrics",
			`roost_ceph_health\{status="(ok|warn)"\} 1`, `roost_ceph_osds_up 3`, `roost_ceph_raw_size_bytes [1-9]`,
			`roost_pods\{namespace="default",phase="Running",workload="web"\} 2`,
			`roost_pod_restarts\{namespace="default",workload="crashes"`+some,
			`roost_claim_available_bytes\{claim="files"`+some,
			`roost_vm_info\{host="controller-0",[^}]*vm="stored"\} 1`, `roost_vm_cpu_seconds_total\{`+some,
			`roost_vm_memory_used_bytes\{`+some, `roost_vm_disk_read_bytes_total\{`+some,
			`roost_vm_network_transmit_packets_total\{`+some)
	})
	s.Step("so does the support bundle, without the secrets of pods", func(ctx context.Context) error {
		if err := s.checkBundle(ctx); err != nil {
			return err
		}
		_, err := s.Kubectl(ctx, "", "delete", "pods", "--selector", "app=observed", e2e.KubectlTimeout)
		return err
	})
}

// awaitPrinted waits until the output of a command matches all patterns.
func (s *site) awaitPrinted(ctx context.Context, line string, patterns ...string) error {
	return s.Poll(ctx, 2*time.Second, func() error {
		text, err := s.printed(ctx, line)
		for _, pattern := range patterns {
			if err == nil && !regexp.MustCompile(pattern).MatchString(text) {
				err = fmt.Errorf("roost %s prints nothing that matches %s", line, pattern)
			}
		}
		return err
	})
}

func (s *site) checkBundle(ctx context.Context) error {
	path := s.Path("support.tar.gz")
	if err := s.Roost(ctx, "support", path); err != nil {
		return err
	}
	files, err := unpackBundle(path)
	if err != nil {
		return err
	}
	for name, want := range map[string]string{
		"ceph/status.txt": "osd: 3 osds", "ceph/health-detail.txt": "HEALTH_", "ceph/df.txt": "kubernetes",
		"ceph/osd-tree.txt": "osd.2", "ceph/osd-df.txt": "TOTAL",
		"kubernetes/pods.json": "PGPASS", "kubernetes/events.json": "crashes",
		"openstack/vms.json": `"interface": "tap`, "workloads.json": "stored",
	} {
		text := files["support/"+name]
		if !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
			return fmt.Errorf("want %q and no secret in %s:\n%.2000s\n%s", want, name, text,
				files["support/errors.txt"])
		}
	}
	return nil
}

// unpackBundle returns the files of a support bundle by name.
func unpackBundle(path string) (map[string]string, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	plain, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			return nil, err
		}
		files[header.Name] = string(text)
	}
}
