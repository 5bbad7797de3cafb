package probe

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/linux"
)

// boots looks at how the last boot and the last life of the daemon ended, and at how the next boot will begin.
type boots struct {
	probes *Probes
	began  bool

	next string    // what the firmware would start instead of Roost
	read time.Time // when that was read, which holds up some machines for milliseconds
}

const (
	crashTold = time.Hour // after the boot; only a person ends that alarm

	killsWithin  = time.Hour
	killsTooMany = 2

	running, crashes = "running", "crashes" // names in the history
)

func (l *boots) find(_ context.Context, f *finds) {
	if !l.began {
		l.began = true
		f.started()
		if !l.probes.Contained {
			f.crashed(l.probes.Root)
		}
	}
	if n, since := f.count("killed", 0, killsWithin); n >= killsTooMany {
		f.add("daemon-stuck", "", "roostd hung or crashed at least twice within an hour, and was restarted").
			Since = since
	}
	seconds, _, _ := strings.Cut(tree(l.probes.Root).text("proc/uptime"), " ")
	up, err := strconv.ParseFloat(seconds, 64)
	if why := f.Names["crash"]; why != "" && err == nil && up < crashTold.Seconds() {
		f.add("host-crashed", "", why).Since = f.now.Add(-time.Duration(up) * time.Second).Truncate(time.Minute)
	}
	if since := f.now.Sub(l.read); l.probes.NextBoot != nil && (since >= aDay || since < 0 || l.next != "") {
		if next, err := l.probes.NextBoot(); err == nil {
			l.next, l.read = next, f.now
		}
	}
	if l.next != "" {
		f.add("boot-entry-lost", "", "the firmware would start \""+l.next+"\" next")
	}
}

// started notes that the daemon runs, and whether the one before it in this boot was stopped in order.
func (f *finds) started() {
	if f.Names[running] == f.Boot {
		f.count("killed", 1, killsWithin)
	}
	f.Names[running], f.changed = f.Boot, true
}

// stopped notes that the daemon ends in order.
func (h *history) stopped() { h.Names[running], h.changed = "", true }

// crashed finds out whether the boot before this one ended by a crash: the kernel left a record then, or the watchdog
// remembers.
func (f *finds) crashed(root string) {
	if f.Names["boot"] == f.Boot {
		return // told already
	}
	first := f.Names["boot"] == ""
	f.Names["boot"], f.Names["crash"], f.changed = f.Boot, "", true
	records, err := linux.Machine{Root: root}.Pstore()
	if err != nil {
		return
	}
	known := strings.Split(f.Names[crashes], "\n")
	var all []string
	for path, text := range records {
		all = append(all, path)
		if why := panicOf(text); why != "" && !first && !slices.Contains(known, path) {
			f.Names["crash"] = "it crashed and restarted: " + why
		}
	}
	slices.Sort(all)
	f.Names[crashes] = strings.Join(all, "\n")
	const reset = 0x20 // WDIOF_CARDRESET of linux/watchdog.h
	for _, file := range tree(root).names("sys/class/watchdog/*/bootstatus") {
		if status, known := tree(root).number(file); known && status&reset != 0 && f.Names["crash"] == "" {
			f.Names["crash"] = "it hung until the watchdog restarted it"
		}
	}
}

// panicOf returns why the kernel gave up. After a mere warning or oops it went on.
func panicOf(log string) string {
	_, after, found := strings.Cut(log, "Kernel panic - not syncing: ")
	if !found {
		return ""
	}
	line, _, _ := strings.Cut(after, "\n")
	return "Kernel panic: " + strings.TrimSpace(line)
}
