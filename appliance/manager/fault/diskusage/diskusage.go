// Package diskusage measures what uses the state partition of a host, and names the workloads and the parts of the
// platform that its files belong to.
//
// Promises: the items add up to the space in use; a file with several links counts once; other file systems are not
// entered or even examined, because a lost server would block that; a measurement that runs out of time returns what
// it has.
//
// Rejected: the kubelet's statistics (only for running pods, and only while the kubelet works); du (it names
// directories, not workloads).
package diskusage

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

// TimeLimit is the time after which a measurement should be canceled.
const TimeLimit = 3 * time.Minute

// Numbers of entries in a result.
const (
	itemsBySize  = 15
	itemsByFiles = 3
	largestFiles = 5
)

// Host is the host to measure.
type Host struct {
	Var    string   // the directory /var
	Mounts []string // mount points below it, as absolute paths
	// Snapshots returns the table of ctr snapshots usage -b. It is called only if the host has containers.
	Snapshots func(context.Context) (string, error)
}

// amount is the space and the number of files of an owner.
type amount struct{ bytes, files int64 }

// measurement is a measurement in progress.
type measurement struct {
	Host
	names   names
	amounts map[owner]amount
	linked  map[uint64]bool // inodes with several links that were counted
	files   []api.DiskFile  // the largest files so far, in descending order
}

// Measure walks the state partition until it is done or ctx ends.
func Measure(ctx context.Context, h Host) (*api.DiskUsage, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(h.Var, &fs); err != nil {
		return nil, fmt.Errorf("cannot read the size of %s: %w", h.Var, err)
	}
	out := &api.DiskUsage{
		Size: int64(fs.Blocks) * fs.Frsize, Used: int64(fs.Blocks-fs.Bfree) * fs.Frsize,
		Available: int64(fs.Bavail) * fs.Frsize,
	}
	m := &measurement{Host: h, names: readNames(h.Var), amounts: map[owner]amount{}, linked: map[uint64]bool{}}
	m.walk(ctx, ".", owner{kindOther, "/var"})
	if ctx.Err() != nil {
		out.Notes = append(out.Notes, "The measurement ran out of time, so the files that it missed are unaccounted.")
	} else if err := m.separateLayers(ctx); err != nil {
		out.Notes = append(out.Notes, "The container images include what pods have written: "+err.Error())
	}
	out.Items = summarize(m.amounts, out.Used)
	out.Files = m.files
	return out, nil
}

// walk adds the files below a directory. It skips those that it cannot read, which pods can remove at any time.
func (m *measurement) walk(ctx context.Context, dir string, parent owner) {
	file, err := os.OpenFile(filepath.Join(m.Var, dir), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return
	}
	defer file.Close()
	for {
		entries, err := file.Readdirnames(1024) // a directory can have millions
		if err != nil || ctx.Err() != nil {
			return
		}
		for _, entry := range entries {
			name := path.Join(dir, entry)
			var stat unix.Stat_t
			if slices.Contains(m.Mounts, "/var/"+name) ||
				unix.Fstatat(int(file.Fd()), entry, &stat, unix.AT_SYMLINK_NOFOLLOW) != nil {
				continue
			}
			own := m.names.ownerOf(name, parent)
			m.count(name, own, &stat)
			if stat.Mode&unix.S_IFMT == unix.S_IFDIR {
				m.walk(ctx, name, own)
			}
		}
	}
}

func (m *measurement) count(name string, own owner, stat *unix.Stat_t) {
	isDir := stat.Mode&unix.S_IFMT == unix.S_IFDIR
	if !isDir && stat.Nlink > 1 {
		if m.linked[stat.Ino] {
			return
		}
		m.linked[stat.Ino] = true
	}
	bytes := stat.Blocks * 512
	m.add(own, amount{bytes, 1})
	if isDir || len(m.files) == largestFiles && bytes <= m.files[largestFiles-1].Bytes {
		return
	}
	m.files = append(m.files, api.DiskFile{Path: "/var/" + name, Bytes: bytes})
	slices.SortStableFunc(m.files, func(a, b api.DiskFile) int { return cmp.Compare(b.Bytes, a.Bytes) })
	m.files = m.files[:min(len(m.files), largestFiles)]
}

func (m *measurement) add(own owner, more amount) {
	have := m.amounts[own]
	m.amounts[own] = amount{have.bytes + more.bytes, have.files + more.files}
}

// separateLayers moves the writable layers of containers from the container images to their pods.
func (m *measurement) separateLayers(ctx context.Context) error {
	if len(m.names.containers) == 0 {
		return nil
	}
	table, err := m.Snapshots(ctx)
	if err != nil {
		return err
	}
	for line := range strings.Lines(table) {
		var key string
		var layer amount
		if _, err := fmt.Sscan(line, &key, &layer.bytes, &layer.files); err != nil || m.names.containers[key] == "" {
			continue // the heading, or a layer of an image
		}
		images := m.amounts[containerImages()]
		layer = amount{min(layer.bytes, images.bytes), min(layer.files, images.files)} // it may have grown since
		m.add(containerImages(), amount{-layer.bytes, -layer.files})
		m.add(owner{kindPod, m.names.containers[key]}, layer)
	}
	return nil
}

// summarize returns the largest owners, those with the most files, the sum of the others, and the unaccounted space.
func summarize(amounts map[owner]amount, used int64) (items []api.DiskUser) {
	var all []api.DiskUser
	for own, a := range amounts {
		all = append(all, api.DiskUser{Kind: own.kind, Name: own.name, Bytes: a.bytes, Files: a.files})
		used -= a.bytes
	}
	slices.SortFunc(all, func(a, b api.DiskUser) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Name, b.Name))
	})
	byFiles := slices.SortedStableFunc(slices.Values(all), func(a, b api.DiskUser) int {
		return cmp.Compare(b.Files, a.Files)
	})
	rest := api.DiskUser{Kind: kindOther, Name: "all smaller ones"}
	for i, item := range all {
		isLarge := i < itemsBySize && item.Bytes >= all[0].Bytes/1000
		if isLarge || slices.Contains(byFiles[:min(len(all), itemsByFiles)], item) {
			items = append(items, item)
		} else {
			rest.Bytes += item.Bytes
			rest.Files += item.Files
		}
	}
	if rest.Files > 0 {
		items = append(items, rest)
	}
	if used > 0 {
		items = append(items, api.DiskUser{Kind: kindUnaccounted, Name: "metadata and deleted open files", Bytes: used})
	}
	return items
}
