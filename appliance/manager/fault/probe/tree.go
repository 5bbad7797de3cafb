package probe

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// tree is the root directory of a machine, for reading /proc and /sys.
type tree string

func (t tree) path(elem ...string) string {
	return filepath.Join(append([]string{"/", string(t)}, elem...)...)
}

// text returns the trimmed content of a small file, or "" if it cannot be read.
func (t tree) text(elem ...string) string {
	b, err := os.ReadFile(t.path(elem...))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// number parses a file as an unsigned integer with Go's base prefixes. It returns false if that fails.
func (t tree) number(elem ...string) (uint64, bool) {
	n, err := strconv.ParseUint(t.text(elem...), 0, 64)
	return n, err == nil
}

// glob returns the paths that match a pattern, relative to the root.
func (t tree) glob(pattern string) []string {
	found, err := filepath.Glob(t.path(pattern))
	if err != nil {
		return nil
	}
	for i, name := range found {
		found[i] = strings.TrimPrefix(strings.TrimPrefix(name, t.path()), "/")
	}
	return found
}

// pairs parses a file of "name number" lines, such as "oom_kill 3".
func (t tree) pairs(elem ...string) map[string]uint64 {
	out := map[string]uint64{}
	for line := range strings.Lines(t.text(elem...)) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		if n, err := strconv.ParseUint(fields[1], 10, 64); err == nil {
			out[strings.TrimSuffix(fields[0], ":")] = n
		}
	}
	return out
}

// routes returns the IPv4 routing table, or nil if it cannot be read.
func (t tree) routes() []procfs.NetRouteLine {
	proc, err := procfs.NewFS(t.path("proc"))
	if err != nil {
		return nil
	}
	routes, _ := proc.NetRoute()
	return routes
}

func (t tree) exists(elem ...string) bool {
	_, err := os.Lstat(t.path(elem...))
	return err == nil
}
