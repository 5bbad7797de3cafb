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

// runtimes are the paths of the OCI runtimes in a release.
var runtimes = []string{"usr/sbin/runc", "usr/bin/crun"}

// realRuntime returns the path of a runtime while the lab's wrapper replaces it.
func realRuntime(path string) string { return "run/roost/lab/" + filepath.Base(path) }

// wrapRuntimes mounts this program over the runtimes of the release. A lab container has no cpu, memory and pids
// controllers if the host uses them in cgroup v1, and may not raise its own limits. A runtime fails on requests for
// those, and the kubelet cannot be configured to omit them. The wrapper removes them, so pods run without those limits.
func (g *guest) wrapRuntimes() error {
	for _, path := range runtimes {
		if !exists(g.in(path)) {
			continue
		}
		if err := wrapRuntime(g.in(path), g.in(realRuntime(path))); err != nil {
			return fmt.Errorf("cannot wrap %s: %v", filepath.Base(path), err)
		}
	}
	return nil
}

func wrapRuntime(path, moved string) error {
	self, err := os.Executable()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(moved), 0o755)
	}
	if err == nil {
		err = os.WriteFile(moved, nil, 0o755)
	}
	if err == nil {
		err = unix.Mount(path, moved, "", unix.MS_BIND, "")
	}
	if err == nil {
		err = unix.Mount(self, path, "", unix.MS_BIND, "")
	}
	return err
}

// isRuntime reports whether this process was called as one of the container's runtimes.
func isRuntime(args []string) bool {
	return slices.ContainsFunc(runtimes, func(path string) bool { return realRuntime(path) == realRuntime(args[0]) }) &&
		exists("/"+realRuntime(args[0]))
}

// runRuntime removes unsupported settings from the bundle of a new container, and executes the real runtime.
func runRuntime(args []string) error {
	if bundle := bundleOf(args); bundle != "" {
		if err := relaxLimits(filepath.Join(bundle, "config.json")); err != nil {
			return err
		}
	}
	name := filepath.Base(args[0])
	err := unix.Exec("/"+realRuntime(name), append([]string{name}, args[1:]...), os.Environ())
	return fmt.Errorf("cannot start %s: %v", name, err)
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
	b, err = without(b, strings.Fields(string(controllers)), least)
	if err != nil {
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
