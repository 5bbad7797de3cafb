package statedir

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"roost/appliance/linux"
	"roost/images/durable"
	"roost/images/sleep"
)

const cgroups = "/sys/fs/cgroup"

// Systemd freezes and stops the services of this host that use a directory.
type Systemd struct {
	Dir string // directory for the record of what it holds, so that another process can release that
}

// holding is what must be released.
type holding struct {
	Frozen  []string // cgroups
	Stopped []string // units
}

func (s Systemd) record() string { return filepath.Join(s.Dir, "held.json") }

func (s Systemd) hold(h holding) error {
	text, _ := json.Marshal(h) // strings always encode
	return linux.Replace(s.record(), text, 0o600)
}

// Freeze uses the cgroups directly, because systemd would also thaw a unit that the guard has frozen meanwhile.
func (s Systemd) Freeze(ctx context.Context, dir string) error {
	users, err := usersOf(dir)
	if err != nil {
		return err
	}
	users = slices.DeleteFunc(users, func(cgroup string) bool { return serviceOf(cgroup) == "" || isFrozen(cgroup) })
	if err := s.hold(holding{Frozen: users}); err != nil {
		return err
	}
	for _, cgroup := range users {
		if err := setFrozen(cgroup, "1"); err != nil {
			return err
		}
	}
	for slices.ContainsFunc(users, func(cgroup string) bool { return !isFrozen(cgroup) }) {
		if !sleep.For(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// isFrozen reports whether a cgroup is frozen, or has vanished.
func isFrozen(cgroup string) bool {
	events, err := os.ReadFile(cgroups + cgroup + "/cgroup.events")
	return errors.Is(err, fs.ErrNotExist) || bytes.Contains(events, []byte("frozen 1"))
}

func setFrozen(cgroup, value string) error {
	if err := os.WriteFile(cgroups+cgroup+"/cgroup.freeze", []byte(value), 0); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Stop implements [Services].
func (s Systemd) Stop(ctx context.Context, dir string, spare []string) error {
	users, err := usersOf(dir)
	if err != nil || len(users) == 0 {
		return err
	}
	var units []string
	for _, cgroup := range users {
		switch unit := serviceOf(cgroup); {
		case unit == "":
			return fmt.Errorf("a process in %s uses %s; end it, and repeat the restore", path.Base(cgroup), dir)
		case slices.Contains(spare, unit):
			return fmt.Errorf("%s uses %s; first stop its group with roost service stop", unit, dir)
		default:
			units = append(units, unit)
		}
	}
	if err := s.hold(holding{Stopped: units}); err != nil {
		return err
	}
	_, err = linux.Machine{}.Run(ctx, nil, "systemctl", append([]string{"stop", "--"}, units...)...)
	return err
}

// Release thaws and starts what Freeze and Stop have held, also in another process.
func (s Systemd) Release() error {
	var h holding
	found, err := durable.ReadJSON(os.ReadFile, s.record(), &h)
	if !found {
		return err
	}
	for _, cgroup := range h.Frozen {
		err = errors.Join(err, setFrozen(cgroup, "0"))
	}
	if len(h.Stopped) > 0 {
		args := append([]string{"start", "--no-block", "--"}, h.Stopped...)
		_, failure := linux.Machine{}.Run(context.Background(), nil, "systemctl", args...)
		err = errors.Join(err, failure)
	}
	if err != nil {
		return err
	}
	return os.Remove(s.record())
}

// serviceOf returns the system service of a cgroup, or "" for any other, such as that of a login or a pod.
func serviceOf(cgroup string) string {
	for name := range strings.SplitSeq(cgroup, "/") {
		if strings.HasSuffix(name, ".service") && strings.HasPrefix(cgroup, "/system.slice/") {
			return name
		}
	}
	return ""
}

// usersOf returns the cgroups that use a directory, except Roost's own. A process does if it has a file in it open. A
// service that opens files only briefly does if it runs as the directory's owner, or has its path in an argument.
func usersOf(dir string) (users []string, err error) {
	info, err := os.Stat(dir)
	if err != nil {
		return nil, err
	}
	owner := uint64(info.Sys().(*syscall.Stat_t).Uid)
	processes, err := procfs.AllProcs()
	for _, p := range processes {
		text, _ := os.ReadFile("/proc/" + strconv.Itoa(p.PID) + "/cgroup") // it may have ended
		_, cgroup, _ := strings.Cut(strings.TrimSpace(string(text)), "0::")
		unit := serviceOf(cgroup)
		isOwn := p.PID == 1 || unit == "roostd.service" || strings.HasPrefix(unit, "roost-")
		if cgroup != "" && !isOwn && !slices.Contains(users, cgroup) &&
			(hasOpen(p, dir) || unit != "" && isConfiguredFor(p, dir, owner)) {
			users = append(users, cgroup)
		}
	}
	return users, err
}

// The next two functions ignore errors: a process that has ended uses nothing.

func hasOpen(p procfs.Proc, dir string) bool {
	paths, _ := p.FileDescriptorTargets()
	current, _ := p.Cwd()
	mappings, _ := p.ProcMaps()
	for _, m := range mappings {
		paths = append(paths, m.Pathname)
	}
	return slices.ContainsFunc(append(paths, current), func(path string) bool { return isWithin(path, dir) })
}

func isConfiguredFor(p procfs.Proc, dir string, owner uint64) bool {
	status, _ := p.NewStatus()
	args, _ := p.CmdLine()
	isSeparator := func(r rune) bool { return strings.ContainsRune(" \n=:;<>'\"", r) }
	words := strings.FieldsFunc(strings.Join(args, " "), isSeparator)
	return owner != 0 && status.UIDs[1] == owner ||
		slices.ContainsFunc(words, func(word string) bool { return isWithin(word, dir) })
}
