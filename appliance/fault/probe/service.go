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

// services looks at the units of systemd.
type services struct {
	probes *Probes
	groups map[string]uint64 // inode of each service's control group
}

const (
	restartsWithin  = 10 * time.Minute
	restartsTooMany = 3

	systemd = "sys/fs/cgroup/system.slice"
)

func (l *services) find(ctx context.Context, f *finds) {
	if l.probes.Units == nil {
		return
	}
	failed, err := l.probes.Units.FailedUnits(ctx)
	var waiting []string // these have no control group, and one that crashes at its start hardly ever has
	if err == nil {
		waiting, err = l.probes.Units.RestartingUnits(ctx)
	}
	if err != nil {
		f.blind = true
		l.probes.Log.Debug("cannot look for failed services", "error", err)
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

// restarted notes how often a service was restarted since somebody started it. Most never are, and many live for a
// moment only: of these nothing is kept. What happened before the first look may be long ago.
func (f *finds) restarted(unit string, n uint64, first bool) {
	before, known := f.Counts[unit]
	if n > before && (known || !first) {
		f.count(unit, n-before, restartsWithin)
	}
	if n == 0 {
		delete(f.Counts, unit)
	} else {
		f.Counts[unit] = n
	}
	f.changed = f.changed || n != before
}

// changed returns the services that have another control group than at the last look, or none: systemd makes a new
// one for each start. Asking it for each service each time would cost far more.
func (l *services) changed(t tree) (units []string) {
	now := map[string]uint64{}
	entries, _ := os.ReadDir(t.path(systemd))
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

// restarts finds services that restarted too often lately.
func (f *finds) restarts() {
	for unit := range f.Events {
		if n, since := f.count(unit, 0, restartsWithin); n >= restartsTooMany {
			f.add("service-restarts", part("service/"+unit),
				fmt.Sprintf("%s restarted at least %d times within 10 minutes", unit, restartsTooMany)).Since = since
		}
	}
}

// openFiles finds services one of whose programs has nearly as many files open as it may have.
func openFiles(t tree) func(context.Context, *finds) {
	return func(_ context.Context, f *finds) {
		for _, group := range t.names(systemd + "/*.service/cgroup.procs") {
			unit, worst := path.Base(path.Dir(group)), 0.0
			for _, process := range strings.Fields(t.text(group)) {
				worst = max(worst, t.filesOf(process))
			}
			f.measure("service-files-short", part("service/"+unit), worst, 5, func(shown float64) string {
				return fmt.Sprintf("%s has %.0f %% of the files open that it may have", unit, shown)
			})
		}
	}
}

// few files are enough to run into no limit: systemd's own is 1024.
const fewFiles = 512

// filesOf returns the share of files in percent that a process has open of those that it may have. The kernel tells
// their number as the size of the directory (since Linux 6.2).
func (t tree) filesOf(process string) float64 {
	info, err := os.Stat(t.path("proc", process, "fd"))
	if err != nil || info.Size() < fewFiles {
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
