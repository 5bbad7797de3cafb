package lab

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// kubeletDropIn lets a kubelet restart without the memory or cpu controller. If the cgroups of its QoS classes exist
// at its start, it resets memory.low and cpu.weight there, and exits if those files are missing. If it creates the
// cgroups, it only logs that error, and creating an existing one is harmless. No setting avoids the reset (Kubernetes
// 1.37, qosContainerManagerImpl.Start). The kubelet considers a cgroup absent if it cannot read cgroup.controllers, so
// the drop-in masks that file with a socket, which cannot be opened.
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
	if err == nil {
		err = g.writeFile("run/systemd/system/kubelet.service.d/lab.conf", kubeletDropIn())
	}
	if err != nil {
		return fmt.Errorf("cannot adapt the kubelet to the container: %v", err)
	}
	return nil
}
