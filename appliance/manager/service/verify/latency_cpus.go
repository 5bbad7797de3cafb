package verify

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"roost/appliance/linux"
)

// latencyCPUs returns the CPUs to measure, and what they are: the isolated CPUs that no workload has, or those of this
// process if none are isolated. The measurement would delay a real-time workload, which would also falsify it.
func latencyCPUs(root string) (cpus []int, label string, err error) {
	isolated := linux.IsolatedCPUs(root)
	if len(isolated) == 0 {
		cpus, err = affinity(0)
		return cpus, "CPUs", err
	}
	var affinities [][]int
	for _, thread := range pinnableThreads(root) {
		if allowed, err := affinity(thread); err == nil { // else the thread has ended
			affinities = append(affinities, allowed)
		}
	}
	return unclaimed(isolated, affinities), "isolated CPUs", nil
}

// unclaimed returns the isolated CPUs without those of each thread that may run only on isolated CPUs.
func unclaimed(isolated []int, affinities [][]int) []int {
	free := slices.Clone(isolated)
	for _, allowed := range affinities {
		if !slices.ContainsFunc(allowed, func(n int) bool { return !slices.Contains(isolated, n) }) {
			free = slices.DeleteFunc(free, func(n int) bool { return slices.Contains(allowed, n) })
		}
	}
	return free
}

// pinnableThreads returns the threads that may have CPUs of their own. It omits the root cgroup, which has the kernel's
// threads, and the QoS classes of pods that always share their CPUs.
func pinnableThreads(root string) (threads []int) {
	top := filepath.Join("/", root, "sys/fs/cgroup")
	_ = filepath.WalkDir(top, func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || dir == top { // a cgroup can vanish at any time
			return nil
		}
		if entry.Name() == "kubepods-burstable.slice" || entry.Name() == "kubepods-besteffort.slice" {
			return fs.SkipDir
		}
		list, _ := os.ReadFile(filepath.Join(dir, "cgroup.threads"))
		for field := range strings.FieldsSeq(string(list)) {
			if id, err := strconv.Atoi(field); err == nil {
				threads = append(threads, id)
			}
		}
		return nil
	})
	return threads
}

// affinity returns the CPUs on which a thread may run; 0 is the calling thread.
func affinity(thread int) (cpus []int, err error) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(thread, &allowed); err != nil {
		return nil, err
	}
	for cpu, count := 0, allowed.Count(); len(cpus) < count; cpu++ {
		if allowed.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus, nil
}
