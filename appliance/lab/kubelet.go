package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A kubelet that finds the cgroups of its QoS classes at its start resets memory.low and cpu.weight there, and exits if
// the files are missing. When it creates the cgroups it only logs that error, and creating one that exists is harmless.
// No setting avoids the reset (Kubernetes 1.37, qosContainerManagerImpl.Start). The kubelet takes a cgroup for absent
// if it cannot read its list of controllers, so the lists are covered with a socket, which nobody can open.
func kubeletDropIn() string {
	text := "[Service]\n"
	for _, class := range []string{"burstable", "besteffort"} {
		text += fmt.Sprintf("ExecStartPre=-/bin/sh -c 'test ! -f %s || mount --bind %s %[1]s'\n",
			"/sys/fs/cgroup/kubepods.slice/kubepods-"+class+".slice/cgroup.controllers",
			"/run/systemd/inaccessible/sock")
	}
	return text
}

// letKubeletRestart adds that drop-in to the kubelet of a container without the controller for memory or CPU.
func (g *guest) letKubeletRestart() error {
	text, err := os.ReadFile(g.in("sys/fs/cgroup/cgroup.controllers"))
	if have := strings.Fields(string(text)); slices.Contains(have, "memory") && slices.Contains(have, "cpu") {
		return nil
	}
	dir := g.in("run/systemd/system/kubelet.service.d")
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "lab.conf"), []byte(kubeletDropIn()), 0o644)
	}
	if err != nil {
		return fmt.Errorf("cannot adapt the kubelet to the container: %v", err)
	}
	return nil
}
