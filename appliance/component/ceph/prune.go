package ceph

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/component/ceph/units"
)

const keptCrashDumps = 10

var (
	// crashDump matches the directory of a crash: its time and a UUID (src/global/signal_handler.cc).
	crashDump = regexp.MustCompile(`^[0-9][0-9TZ:._-]+_[0-9a-f-]{36}$`)
	// formerDatabase matches a monitor's database that was set aside. The name of a host has no dot.
	formerDatabase = regexp.MustCompile(`^ceph-[a-z0-9-]+\.[a-z0-9-]+$`)
)

// limitCrashDumps keeps the newest crash dumps. They share a partition with the monitor and the site's store.
func (rp *repairer) limitCrashDumps(ctx context.Context) error {
	return rp.deleteEntries(ctx, units.DataDir+"/crash", crashDump, keptCrashDumps)
}

// prune deletes all files of Ceph that no daemon uses.
func (rp *repairer) prune(ctx context.Context) error {
	if err := rp.deleteEntries(ctx, units.DataDir+"/crash", crashDump, 0); err != nil {
		return err
	}
	return rp.deleteEntries(ctx, units.DataDir+"/mon", formerDatabase, 0)
}

// deleteEntries deletes the matching entries of a directory, but keeps some of the last by name.
func (rp *repairer) deleteEntries(ctx context.Context, dir string, pattern *regexp.Regexp, keep int) error {
	entries, err := os.ReadDir(rp.Path(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var paths []string
	for _, e := range entries {
		if pattern.MatchString(e.Name()) {
			paths = append(paths, dir+"/"+e.Name())
		}
	}
	for some := range slices.Chunk(paths[:max(len(paths)-keep, 0)], 1000) {
		u := units.Task("ceph-prune", "Delete unused files of Ceph", nil, "rm -rf "+strings.Join(some, " "))
		u.Lines = append(u.Lines, "PrivateTmp=no") // it needs space in /var
		if err := rp.monitor.RunTask(ctx, u); err != nil {
			return err
		}
	}
	return nil
}
