package probe

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// tree is a machine's file system, of which /proc and /sys are read.
type tree string

func (t tree) path(elem ...string) string {
	return filepath.Join(append([]string{"/", string(t)}, elem...)...)
}

// text returns a small file without the blanks around it; empty when it cannot be read.
func (t tree) text(elem ...string) string {
	b, err := os.ReadFile(t.path(elem...))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// number returns the number that a file holds, in any base of Go's; false when there is none.
func (t tree) number(elem ...string) (uint64, bool) {
	n, err := strconv.ParseUint(t.text(elem...), 0, 64)
	return n, err == nil
}

// names lists what matches a pattern, without the root.
func (t tree) names(pattern string) []string {
	found, err := filepath.Glob(t.path(pattern))
	if err != nil {
		return nil
	}
	for i, name := range found {
		found[i] = strings.TrimPrefix(strings.TrimPrefix(name, t.path()), "/")
	}
	return found
}

// pairs reads lines of a name and a number, as "oom_kill 3" or "MemTotal: 42 kB".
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

func (t tree) exists(elem ...string) bool {
	_, err := os.Lstat(t.path(elem...))
	return err == nil
}
