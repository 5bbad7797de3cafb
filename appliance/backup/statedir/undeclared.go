package statedir

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/images"
)

// UndeclaredFeature is followed by an absolute path in [api.Report.Supports]. That path has data without backups.
const UndeclaredFeature = "undeclared-data"

const (
	searchInterval = time.Minute
	searchWait     = time.Second // wait of a heartbeat for the search that it has started
	maxUndeclared  = 50          // paths in a report
	entryBatch     = 256         // entries of a directory in memory
)

// systemDirectories returns the directories of Roost and of the packages in its recipes that a release may not declare,
// and those for logs, caches and temporary files.
func systemDirectories() []string {
	all := []string{
		"/" + linux.StateDir, "/var/backups", "/var/cache", "/var/crash", "/var/home/admin", "/var/lock", "/var/log",
		"/var/lost+found", "/var/run", "/var/tmp",
	}
	for name := range strings.FieldsSeq(`apache2 chrony dbus dhcp dhcpcd dpkg ebtables haproxy horizon ieee-data iscsi
		lastlog libuuid logrotate misc nfs openstack openvswitch ovn pam polkit-1 python smartmontools sudo systemd tpm
		tpm2-tss ucf uwsgi wtmpdb xfsprogs`) {
		all = append(all, "/var/lib/"+name)
	}
	return all
}

// sharedDirectories returns the directories in which each entry belongs to another program.
func sharedDirectories() []string {
	return []string{"/var/home", "/var/lib", "/var/lib/private", "/var/opt", "/var/spool"}
}

// Undeclared finds the data on a host's own disks that no recipe declares, such as that of an added package, or of a
// pod's hostPath volume. It looks at the files, so sockets, devices and unused directories do not count, and a pod
// need not be running.
type Undeclared struct {
	root     string
	declared []string // also those without backups

	mu        sync.Mutex
	searching bool
	searched  time.Time
	found     []string
}

// NewUndeclared returns the search for a release, on the host whose files are below root.
func NewUndeclared(root string, components []images.Component, groups []images.Service) *Undeclared {
	u := &Undeclared{root: root}
	for _, c := range components {
		for _, dir := range c.State {
			u.declared = append(u.declared, dir.Path)
		}
	}
	for _, g := range groups {
		if g.Data.Path != "" {
			u.declared = append(u.declared, g.Data.Path)
		}
	}
	return u
}

// Report adds the paths to a report, so that the site also knows them after it has lost the host. If the search is
// slow, it adds those of the previous one: a disk that hangs must not make the host silent.
func (u *Undeclared) Report(_ context.Context, report *api.Report) error {
	if done := u.startSearch(); done != nil {
		select {
		case <-done:
		case <-time.After(searchWait):
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, path := range u.found {
		report.Supports = append(report.Supports, UndeclaredFeature+path)
	}
	return nil
}

// startSearch returns a channel that is closed at the end of the search, or nil if none is due.
func (u *Undeclared) startSearch() <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.searching || time.Since(u.searched) < searchInterval {
		return nil
	}
	u.searching = true
	done := make(chan struct{})
	go func() {
		defer close(done)
		found := u.Find(u.mounts())
		u.mu.Lock()
		defer u.mu.Unlock()
		u.found = found
		u.searching = false
		u.searched = time.Now()
	}()
	return done
}

// mounts returns the mounts of the host. A root without /proc has none.
func (u *Undeclared) mounts() []*procfs.MountInfo {
	proc, err := procfs.NewFS(filepath.Join("/", u.root, "proc"))
	if err != nil {
		return nil
	}
	mounts, _ := proc.GetMounts() // the search then covers only /var
	return mounts
}

// Find returns the paths with undeclared data, in /var and on further disks.
func (u *Undeclared) Find(mounts []*procfs.MountInfo) []string {
	s := search{root: filepath.Join("/", u.root), declared: u.declared, skipped: systemDirectories()}
	starts := []string{"/var"}
	for _, m := range mounts {
		_, writable := m.SuperOptions["rw"] // in the daemon's sandbox, the mount itself is read-only
		isDisk := slices.Contains([]string{"ext4", "xfs", "btrfs"}, m.FSType)
		top, _, _ := strings.Cut(strings.TrimPrefix(m.MountPoint, "/"), "/")
		isSystem := slices.Contains([]string{"", "boot", "efi", "etc", "run", "tmp", "usr", "var"}, top)
		switch {
		case !isDisk && strings.HasPrefix(m.MountPoint, "/var/"): // a share could block the search
			s.skipped = append(s.skipped, m.MountPoint)
		case isDisk && writable && m.Root == "/" && !isSystem:
			starts = append(starts, m.MountPoint)
		}
	}
	var found []string
	for _, start := range starts {
		found = append(found, s.undeclaredIn(start)...)
	}
	slices.Sort(found)
	found = slices.Compact(found)
	return found[:min(len(found), maxUndeclared)]
}

// search is one pass over the files of a host. It ignores errors, because files vanish meanwhile.
type search struct {
	root              string
	declared, skipped []string
}

// undeclaredIn returns a path if it has data. For one that several programs share, it returns such entries instead.
func (s search) undeclaredIn(name string) (found []string) {
	isBelow := func(other string) bool { return isWithin(other, name) }
	switch {
	case s.isCovered(name):
		return nil
	case slices.ContainsFunc(sharedDirectories(), isBelow) || slices.ContainsFunc(s.declared, isBelow):
		entries, _ := os.ReadDir(filepath.Join(s.root, name))
		for _, e := range entries {
			if e.IsDir() || !strings.HasPrefix(e.Name(), ".") { // systemd keeps the stamp /var/.updated
				found = append(found, s.undeclaredIn(path.Join(name, e.Name()))...)
			}
		}
		return found
	case s.hasData(name):
		return []string{name}
	}
	return nil
}

// isCovered reports whether a path is declared, needs no backup, or has the files that a restore has replaced.
func (s search) isCovered(name string) bool {
	return slices.Contains(s.skipped, name) || slices.ContainsFunc(s.declared, func(dir string) bool {
		return isWithin(name, dir) || strings.HasPrefix(name, dir+asideSuffix)
	})
}

// hasData reports whether a path is a regular file with content, or has one below it. It follows no link.
// It reads a directory in batches, because one may have millions of files, and the first usually decides.
func (s search) hasData(name string) bool {
	info, err := os.Lstat(filepath.Join(s.root, name))
	if err != nil {
		return false
	}
	if !info.IsDir() {
		return info.Mode().IsRegular() && info.Size() > 0
	}
	dir, err := os.OpenFile(filepath.Join(s.root, name), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer dir.Close()
	for err == nil {
		var entries []string
		entries, err = dir.Readdirnames(entryBatch)
		for _, entry := range entries {
			if below := path.Join(name, entry); !s.isCovered(below) && s.hasData(below) {
				return true
			}
		}
	}
	return false
}
