package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// The path of runc in a release, and its path while the lab's wrapper replaces it.
const (
	runtimePath = "usr/sbin/runc"
	runtimeReal = "run/roost/lab/runc"
)

// wrapRuntime mounts this program over runc, if the release has one. A lab container has no cpu, memory and pids
// controllers if the host uses them in cgroup v1, and may not raise its own limits. runc fails on requests for those,
// and the kubelet cannot be configured to omit them. The wrapper removes them, so pods run without those limits.
func (g *guest) wrapRuntime() error {
	if !exists(g.in(runtimePath)) {
		return nil
	}
	self, err := os.Executable()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(g.in(runtimeReal)), 0o755)
	}
	if err == nil {
		err = os.WriteFile(g.in(runtimeReal), nil, 0o755)
	}
	if err == nil {
		err = unix.Mount(g.in(runtimePath), g.in(runtimeReal), "", unix.MS_BIND, "")
	}
	if err == nil {
		err = unix.Mount(self, g.in(runtimePath), "", unix.MS_BIND, "")
	}
	if err != nil {
		return fmt.Errorf("cannot wrap runc: %v", err)
	}
	return nil
}

// isRuntime reports whether this process was called as the container's runc.
func isRuntime(args []string) bool {
	return filepath.Base(args[0]) == "runc" && exists("/"+runtimeReal)
}

// runRuntime removes unsupported settings from the bundle of a new container, and executes the real runc.
func runRuntime(args []string) error {
	if bundle := bundleOf(args); bundle != "" {
		if err := relaxLimits(filepath.Join(bundle, "config.json")); err != nil {
			return err
		}
	}
	err := unix.Exec("/"+runtimeReal, append([]string{"runc"}, args[1:]...), os.Environ())
	return fmt.Errorf("cannot start runc: %v", err)
}

// bundleOf finds the bundle of "runc … create|run --bundle DIR …"; empty for other commands.
func bundleOf(args []string) string {
	if !slices.Contains(args, "create") && !slices.Contains(args, "run") {
		return ""
	}
	for i, arg := range args {
		if (arg == "--bundle" || arg == "-b") && i+1 < len(args) {
			return args[i+1]
		}
	}
	return "."
}

// relaxLimits rewrites a container's configuration; see [without].
func relaxLimits(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("cannot read container: %v", err)
	}
	controllers, err := os.ReadFile("/sys/fs/cgroup/cgroup.controllers")
	if err != nil {
		return fmt.Errorf("cannot read the cgroup controllers: %v", err)
	}
	score, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		return fmt.Errorf("cannot read the OOM score: %v", err)
	}
	least, err := strconv.Atoi(strings.TrimSpace(string(score)))
	if err != nil {
		return fmt.Errorf("cannot parse the OOM score: %v", err)
	}
	if b, err = without(b, strings.Fields(string(controllers)), least); err != nil {
		return err
	}
	return os.WriteFile(path, b, 0o644)
}

// without returns an OCI config.json without rlimits and without the limits of missing controllers. Its OOM score is
// raised to least.
func without(config []byte, controllers []string, least int) ([]byte, error) {
	spec := map[string]any{}
	if err := json.Unmarshal(config, &spec); err != nil {
		return nil, errors.Join(errors.New("cannot read container"), err)
	}
	linux, _ := spec["linux"].(map[string]any)
	resources, _ := linux["resources"].(map[string]any)
	for resource, controller := range map[string]string{"cpu": "cpu", "memory": "memory", "pids": "pids",
		"blockIO": "io", "hugepageLimits": "hugetlb"} {
		if !slices.Contains(controllers, controller) {
			delete(resources, resource)
		}
	}
	delete(resources, "unified")
	if process, ok := spec["process"].(map[string]any); ok {
		delete(process, "rlimits")
		if wanted, ok := process["oomScoreAdj"].(float64); ok && int(wanted) < least {
			process["oomScoreAdj"] = least
		}
	}
	return json.Marshal(spec)
}
