package probe

import (
	"context"
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// serviceProbe checks for failed and restarting systemd units.
type serviceProbe struct {
	probes *Probes
	groups map[string]uint64 // inode of each service's control group
}

const (
	restartWindow    = 10 * time.Minute
	restartThreshold = 3

	systemSlice = "sys/fs/cgroup/system.slice"
)

func (l *serviceProbe) check(ctx context.Context, f *result) {
	if l.probes.Units == nil {
		return
	}
	failed, err := l.probes.Units.FailedUnits(ctx)
	var waiting []string // these have no control group; a service that crashes at startup rarely has one
	if err == nil {
		waiting, err = l.probes.Units.RestartingUnits(ctx)
	}
	if err != nil {
		f.inconclusive = true
		l.probes.Log.Debug("cannot list failed services", "error", err)
		return
	}
	for _, unit := range failed {
		f.add("service-failed", part("service/"+unit), unit+" failed")
	}
	first := l.groups == nil
	for _, unit := range append(l.changed(tree(l.probes.Root)), waiting...) {
		if n, err := l.probes.Units.Restarts(ctx, unit); err == nil {
			f.restarted(unit, uint64(n), first)
		}
	}
	f.restarts()
}

// restarted records the restart count of a service. Nothing is stored for a count of 0, which covers most services and
// all short-lived ones. Restarts before the first run may be old, so they are not counted.
func (f *result) restarted(unit string, n uint64, first bool) {
	before, known := f.Counts[unit]
	if n > before && (known || !first) {
		f.count(unit, n-before, restartWindow)
	}
	if n == 0 {
		delete(f.Counts, unit)
	} else {
		f.Counts[unit] = n
	}
	f.changed = f.changed || n != before
}

// changed returns the services whose control group was replaced or removed since the last run; systemd creates a new
// one for each start. This is much cheaper than querying every service on every run.
func (l *serviceProbe) changed(t tree) (units []string) {
	now := map[string]uint64{}
	entries, _ := os.ReadDir(t.path(systemSlice))
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".service") {
			continue
		}
		if info, err := e.Info(); err == nil {
			if s, ok := info.Sys().(*syscall.Stat_t); ok {
				now[e.Name()] = s.Ino
			}
		}
	}
	for unit, group := range now {
		if l.groups[unit] != group {
			units = append(units, unit)
		}
	}
	for unit := range l.groups {
		if now[unit] == 0 {
			units = append(units, unit)
		}
	}
	l.groups = now
	return units
}

// restarts reports services that have restarted too often recently.
func (f *result) restarts() {
	for unit := range f.Events {
		if n, since := f.count(unit, 0, restartWindow); n >= restartThreshold {
			f.add("service-restarts", part("service/"+unit),
				fmt.Sprintf("%s restarted at least %d times within 10 minutes", unit, restartThreshold)).Since = since
		}
	}
}

// openFiles returns a check for services with a process that is close to its open file limit.
func openFiles(t tree) func(context.Context, *result) {
	return func(_ context.Context, f *result) {
		for _, group := range t.glob(systemSlice + "/*.service/cgroup.procs") {
			unit := path.Base(path.Dir(group))
			worst := 0.0
			for _, process := range strings.Fields(t.text(group)) {
				worst = max(worst, t.filesOf(process))
			}
			f.measure("service-files-short", part("service/"+unit), worst, 5, func(shown float64) string {
				return fmt.Sprintf("%s uses %.0f %% of its open file limit", unit, shown)
			})
		}
	}
}

// minFiles is the number of open files below which the limit is not read. systemd's default limit is 1024.
const minFiles = 512

// filesOf returns the open files of a process as a percentage of its limit. Since Linux 6.2, the size of the fd
// directory is their number.
func (t tree) filesOf(process string) float64 {
	info, err := os.Stat(t.path("proc", process, "fd"))
	if err != nil || info.Size() < minFiles {
		return 0
	}
	for line := range strings.Lines(t.text("proc", process, "limits")) {
		rest, is := strings.CutPrefix(line, "Max open files")
		fields := strings.Fields(rest)
		if !is || len(fields) < 2 {
			continue
		}
		if most, err := strconv.ParseFloat(fields[0], 64); err == nil && most > 0 {
			return 100 * float64(info.Size()) / most
		}
	}
	return 0
}
