package probe

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

// units is a systemd that is made up.
type units struct {
	failed   []string
	waiting  []string
	restarts map[string]int
	asked    int
}

func (u *units) FailedUnits(context.Context) ([]string, error) { return u.failed, nil }

func (u *units) RestartingUnits(context.Context) ([]string, error) { return u.waiting, nil }

func (u *units) Restarts(_ context.Context, unit string) (int, error) {
	u.asked++
	n, known := u.restarts[unit]
	if !known {
		return 0, errors.New("no such unit")
	}
	return n, nil
}

func TestServices(t *testing.T) {
	h := newHost(t, map[string]string{systemSlice + "/a.service/x": "", systemSlice + "/b.service/x": "",
		systemSlice + "/c.scope/x": ""})
	u := &units{restarts: map[string]int{"a.service": 2, "b.service": 0}}
	h.Units = u
	l := &serviceProbe{probes: h.Probes}
	restart := func(n int) {
		u.restarts["a.service"] = n
		path := tree(h.Root).path(systemSlice, "a.service")
		if err := errors.Join(
			os.Rename(path, path+".old"), os.Mkdir(path, 0o755), os.RemoveAll(path+".old"),
		); err != nil {
			t.Fatal(err)
		}
	}
	h.want("at first", h.after(0, l.check))
	before := u.asked
	h.want("at rest", h.after(time.Minute, l.check))
	if u.asked != before {
		t.Errorf("systemd was asked %d times although nothing restarted", u.asked-before)
	}
	u.failed = []string{"b.service"}
	restart(4)
	failed := "major service-failed service/b.service: worker-0: b.service failed"
	h.want("two restarts", h.after(time.Minute, l.check), failed)
	restart(5)
	h.want("three", h.after(time.Minute, l.check), failed,
		"minor service-restarts service/a.service: worker-0: a.service restarted at least 3 times within 10 minutes")
	u.failed = nil
	h.want("later", h.after(10*time.Minute, l.check))
	restart(0)
	h.want("an operator restarted it", h.after(time.Minute, l.check))
	restart(3)
	h.want("it restarts again", h.after(time.Minute, l.check),
		"minor service-restarts service/a.service: worker-0: a.service restarted at least 3 times within 10 minutes")
	if len(h.past.Counts) != 1 {
		t.Errorf("services that never restarted are remembered: %v", h.past.Counts)
	}
}

// TestServiceThatNeverRuns: one that crashes at its start has no control group at any look.
func TestServiceThatNeverRuns(t *testing.T) {
	h := newHost(t, nil)
	u := &units{}
	h.Units = u
	l := &serviceProbe{probes: h.Probes}
	h.want("at first", h.after(0, l.check))
	u.waiting = []string{"a.service"}
	u.restarts = map[string]int{"a.service": 4}
	h.want("between two starts", h.after(10*time.Second, l.check),
		"minor service-restarts service/a.service: worker-0: a.service restarted at least 3 times within 10 minutes")
}

// TestOpenFiles: a made-up process shows the number of its open files as the size of a file.
func TestOpenFiles(t *testing.T) {
	const limits = "Limit                     Soft Limit           Hard Limit           Units\n" +
		"Max processes             96000                96000                processes\n" +
		"Max open files            1000                 524288               files\n"
	h := newHost(t, map[string]string{
		systemSlice + "/a.service/cgroup.procs": "7\n8\n9\n", "proc/7/fd": "few", "proc/8/fd": strings.Repeat("x", 950),
		"proc/8/limits": limits,
	})
	find := openFiles(tree(h.Root))
	h.want("nearly all", h.after(0, find),
		"minor service-files-short service/a.service: worker-0: a.service uses 95 % of its open file limit")
	h.set(map[string]string{"proc/8/fd": strings.Repeat("x", 700)})
	h.want("enough are left", h.after(0, find))
}
