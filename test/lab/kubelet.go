package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A kubelet that finds the cgroup of burstable pods at its start resets memory.low there, and exits if the file is
// missing. When it creates the cgroup it only logs that error, and creating one that exists is harmless. No setting
// avoids the reset (Kubernetes 1.37, qosContainerManagerImpl.Start). The kubelet takes a cgroup for absent if it
// cannot read its list of controllers, so the list is covered with a socket, which nobody can open.
const (
	burstableControllers = "/sys/fs/cgroup/kubepods.slice/kubepods-burstable.slice/cgroup.controllers"
	kubeletDropIn        = "[Service]\n" +
		"ExecStartPre=-/bin/sh -c 'test ! -f " + burstableControllers +
		" || mount --bind /run/systemd/inaccessible/sock " + burstableControllers + "'\n"
)

// letKubeletRestart adds that drop-in to the kubelet of a container without the memory controller.
func (g *guest) letKubeletRestart() error {
	controllers, err := os.ReadFile(g.in("sys/fs/cgroup/cgroup.controllers"))
	if err == nil && slices.Contains(strings.Fields(string(controllers)), "memory") {
		return nil
	}
	dir := g.in("run/systemd/system/kubelet.service.d")
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "lab.conf"), []byte(kubeletDropIn), 0o644)
	}
	if err != nil {
		return fmt.Errorf("cannot adapt the kubelet to the container: %v", err)
	}
	return nil
}
