package guarded

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/linux"
)

// A fence deletes all pods of a host, also those that are not registered. They are therefore frozen too, unless they
// are known to be exempt: the kubelet may start a pod that the daemon never sees. They do not count as workloads, so
// they get no host armed or fenced.
const exemptFile = ".exempt"

// Exempt sets the UIDs of the pods that keep running in a freeze, unless they are registered.
func (r Registry) Exempt(uids []string) error {
	if slices.Equal(uids, r.exempt()) {
		return nil
	}
	if err := os.MkdirAll(r.path(), 0o700); err != nil {
		return err
	}
	return linux.Replace(r.path(exemptFile), []byte(strings.Join(uids, "\n")), 0o600)
}

func (r Registry) exempt() []string {
	text, _ := os.ReadFile(r.path(exemptFile)) // without it, no pod is exempt
	return strings.Fields(string(text))
}

// pods returns the cgroups of all pods but some, as the kubelet's cgroup driver systemd names them.
func (r Registry) pods(except []string) (cgroups []string) {
	for _, class := range []string{"", "kubepods-burstable.slice", "kubepods-besteffort.slice"} {
		dir := filepath.Join(r.Root, "/sys/fs/cgroup/kubepods.slice", class)
		entries, _ := os.ReadDir(dir) // it exists only on a node
		for _, e := range entries {
			_, uid, isPod := strings.Cut(strings.TrimSuffix(e.Name(), ".slice"), "-pod")
			if isPod && !slices.Contains(except, strings.ReplaceAll(uid, "_", "-")) {
				cgroups = append(cgroups, filepath.Join(dir, e.Name()))
			}
		}
	}
	return cgroups
}
