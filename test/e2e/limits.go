package e2e

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/lab"
)

// violation matches what the kernel, systemd and programs log when a memory limit or a sandbox stops something.
// systemd's exit codes from 200 on are failures to set up the sandbox.
const violation = `out of memory|oom-kill|status=31/sys|status=2[0-9][0-9]/[a-z]|` +
	`operation not permitted|permission denied|read-only file system`

// harmless matches the messages of probes that are expected to fail.
var harmless = regexp.MustCompile(strings.Join([]string{
	`status=255/EXCEPTION`,                   // an exit code of the program itself
	`mkdir /opt/containerd`,                  // for plugins that are installed at run time
	`mkdir /usr/libexec/kubernetes`,          // for FlexVolume drivers
	`unable to set udev receive buffer size`, // OVN's plugin for SmartNICs keeps the default
	`os_brick.privileged.nvmeof`,             // nova describes the host to cinder; RBD needs no NVMe identity
}, "|"))

// CheckLimits checks that no unit of a VM has hit its memory limit or its sandbox, in any boot that its journal has.
// It records the memory of the units with a limit. Page cache does not count: the kernel reclaims it at the limit.
func (s *Site) CheckLimits(ctx context.Context, m *lab.Machine) error {
	usage, err := s.Exec(ctx, m, `cd /sys/fs/cgroup/system.slice
		for file in $(grep -Lx max */memory.max); do
			unit=${file%/*}
			awk -v unit=$unit 'NR == 1 {limit = $1} $1 == "anon" || $1 == "shmem" {used += $2}
				END {printf "%s %d of %d MiB\n", unit, used / 2^20, limit / 2^20}' $file $unit/memory.stat
		done`)
	if err != nil {
		return err
	}
	if !strings.Contains(usage, "roostd.service") {
		return fmt.Errorf("the kernel enforces no memory limit on roostd: %q", usage)
	}
	s.Figure("memory of units with a limit", strings.ReplaceAll(usage, "\n", ", "))
	log, err := s.Exec(ctx, m, "journalctl -q --no-hostname --case-sensitive=no --grep '"+violation+"' 2>&1 || true")
	if found := slices.DeleteFunc(slices.Collect(strings.Lines(log)), harmless.MatchString); len(found) > 0 {
		return fmt.Errorf("a memory limit or a sandbox was hit %d times:\n%.8000s", len(found), strings.Join(found, ""))
	}
	return err
}
